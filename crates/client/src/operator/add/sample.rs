//! `muster add --sample`: the records that the user's own lines would become.

use std::path::Path;

use leaktest::{Collector, Lines, Trial};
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
        Some(binary) => run_here(binary, rendered, lines).await,
        None => {
            let request = api::RunSampleRequest {
                manifest: rendered
                    .manifest
                    .map(|it| only_family(it, &rendered.family)),
                role: rendered.role,
                piece: rendered.name,
                log_file: lines,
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

/// The first lines of the file. They are not decoded here, so that the sample shows what the source would make of them.
fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = files::read_start(file, BYTES_MAX)?;
    let unusable = |why: &str| Failure::usage(format!("{} {why}", file.display()));
    match bytes.trim_ascii() {
        [] => return Err(unusable("has no lines")),
        [0x1f, 0x8b, ..] => {
            return Err(unusable("is compressed").hint("pipe it through zcat into `--sample -`"));
        }
        [0xff, 0xfe, ..] => {
            notice("the file is UTF-16, so its source needs `--set encoding=utf-16le`")
        }
        [0xfe, 0xff, ..] => {
            notice("the file is UTF-16, so its source needs `--set encoding=utf-16be`")
        }
        _ => {}
    }

    let breaks = bytes.iter().enumerate().filter(|(_, it)| **it == b'\n');
    let (lines, last) = breaks
        .take(LINES_MAX)
        .fold((0, 0), |(lines, _), (at, _)| (lines + 1, at));
    // In UTF-16LE, a zero completes the line feed.
    let end = last + 1 + usize::from(last % 2 == 0 && bytes.get(last + 1) == Some(&0));

    let is_cut = lines == LINES_MAX || lines > 0 && bytes.len() == BYTES_MAX;
    if is_cut && end < bytes.len() {
        bytes.truncate(end);
        notice(format_args!(
            "using the first {}",
            plural(lines as u64, "line")
        ));
    }
    Ok(bytes)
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
    lines: Vec<u8>,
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
    let trial = Trial::new(&config, &rendered.name, Lines::File(lines)).map_err(failed)?;
    trial.run(&collector).await.map_err(failed)
}
