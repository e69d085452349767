//! `muster add --sample`: the records that the user's own lines would become.

use std::path::Path;

use leaktest::{Lines, Trial};
use otelconfig::family::ConfigFile;
use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::change::{self, ChangeArgs};
use crate::operator::client::{Authoring, Client};
use crate::operator::content;
use crate::output::{Output, notice, spinner};
use crate::render::samples;
use crate::render::text::clean;

/// Well within what a sample may have, and as much as anyone reads.
const LINES_MAX: usize = 200;

pub async fn run(
    file: &Path,
    args: &ChangeArgs,
    rendered: api::RenderRecipeResponse,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let lines = content::read(file, LINES_MAX)?;
    match lines[..] {
        [0xff, 0xfe, ..] => {
            notice("the file is UTF-16, so its source needs `--set encoding=utf-16le`")
        }
        [0xfe, 0xff, ..] => {
            notice("the file is UTF-16, so its source needs `--set encoding=utf-16be`")
        }
        _ => {}
    }

    // OTLP JSON has records already, so only their changes are shown.
    if !leaktest::is_otlp_json(&String::from_utf8_lossy(&lines)) {
        show_records(
            lines.clone(),
            args.otelcol.as_deref(),
            rendered.clone(),
            client,
            out,
        )
        .await?;
    }
    let name = file.display().to_string();
    change::print_content(
        &rendered,
        vec![api::SampleFile {
            name,
            content: lines,
        }],
        args,
        client,
        out,
    )
    .await
}

async fn show_records(
    lines: Vec<u8>,
    otelcol: Option<&Path>,
    rendered: api::RenderRecipeResponse,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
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

    let collector = content::open(binary).await?;

    let failed = |error: leaktest::SampleError| {
        Failure::new(
            Code::Failed,
            clean(&format!("cannot run the sample: {error}")),
        )
    };
    let trial = Trial::new(&config, &rendered.name, Lines::File(lines)).map_err(failed)?;
    trial.run(&collector).await.map_err(failed)
}
