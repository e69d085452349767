//! `muster add --sample`: the records that the user's own lines would become.

use std::path::Path;

use leaktest::{Collector, Trial};
use otelconfig::family::ConfigFile;
use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::client::{Authoring, Client};
use crate::operator::files;
use crate::output::{Output, notice, spinner};
use crate::render::samples;
use crate::render::text::{clean, plural};

/// Well within what a sample may have, and as much as anyone reads.
const LINES_MAX: usize = 200;
const BYTES_MAX: usize = 200 << 10;

pub async fn run(
    file: &Path,
    otelcol: Option<&Path>,
    rendered: api::RenderRecipeResponse,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let lines = read(file)?;

    let spinner = spinner("reading the sample");
    let response = match otelcol {
        Some(binary) => run_here(binary, rendered, &lines).await,
        None => {
            let request = api::RunSampleRequest {
                manifest: rendered
                    .manifest
                    .map(|it| only_family(it, &rendered.family)),
                role: rendered.role,
                piece: rendered.name,
                lines,
                ..Default::default()
            };
            client
                .call("run the sample", Authoring::run_sample, &request)
                .await
        }
    };
    spinner.finish_and_clear();
    out.show(&response?, samples::logs)
}

/// The start of the file. A log can have any bytes, and a collector replaces those that are not UTF-8 too.
fn read(file: &Path) -> Result<String, Failure> {
    let bytes = files::read_start(file, 4 * BYTES_MAX)?;
    let text = files::decode(bytes.clone())
        .unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
    if text.trim().is_empty() {
        return Err(Failure::usage(format!("{} has no lines", file.display())));
    }

    let (mut start, mut lines) = (String::new(), 0);
    for line in text.split_inclusive('\n') {
        if lines == LINES_MAX || lines > 0 && start.len() + line.len() > BYTES_MAX {
            notice(format_args!(
                "using the first {}",
                plural(lines as u64, "line")
            ));
            break;
        }
        start += &line[..line.floor_char_boundary(BYTES_MAX)];
        lines += 1;
    }
    Ok(start)
}

/// A sample takes one family, and the file of `-f` can have other objects too.
fn only_family(file: api::Manifest, family: &str) -> api::Manifest {
    match formats::recipe::family_in(&file, family) {
        Ok(spec) => api::Manifest {
            path: file.path,
            yaml: manifest::inline(&manifest::Manifest::Family(Box::new(spec))),
            ..Default::default()
        },
        Err(_) => file,
    }
}

async fn run_here(
    binary: &Path,
    rendered: api::RenderRecipeResponse,
    lines: &str,
) -> Result<api::RunSampleResponse, Failure> {
    if rendered.config.is_empty() {
        return Err(Failure::new(
            Code::Failed,
            "the server is too old for a sample",
        ));
    }
    let file = |it: api::ConfigFile| {
        let (body, content_type) = (it.body, it.content_type);
        (it.name, ConfigFile { body, content_type })
    };
    let config = rendered.config.into_iter().map(file).collect();

    let collector = Collector::open(binary).await;
    let collector = collector
        .map_err(|error| Failure::usage(format!("cannot run {}: {error}", binary.display())))?;

    let failed = |error: leaktest::SampleError| {
        Failure::new(
            Code::Failed,
            clean(&format!("cannot run the sample: {error}")),
        )
    };
    let trial = Trial::new(&config, &rendered.name, lines).map_err(failed)?;
    trial.run(&collector).await.map_err(failed)
}
