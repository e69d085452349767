//! Shows what an edit does to records, for `diff`, `edit`, `add` and `remove`.

use std::path::{Path, PathBuf};

use leaktest::{Collector, LOG_LINES_MAX, Review};
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Authoring, Client};
use crate::operator::{files, manifests};
use crate::output::{Output, notice, spinner};
use crate::render::content as render;
use crate::render::text::{clean, plural};

/// One more than OTLP JSON may have, so that a larger file is refused and not cut.
const READ_BYTES_MAX: usize = (1 << 20) + 1;

/// The files to try an edit on.
#[derive(clap::Args, Default)]
pub struct SampleArgs {
    /// Try the edit on this log or OTLP JSON, or on the files of this directory; can be repeated [default: the family's `samples`]
    #[arg(long, value_name = "FILE|DIR")]
    pub sample: Vec<PathBuf>,
    /// Run the samples on this collector, so that they stay on this host [default: the server's collector]
    #[arg(long, value_name = "BINARY")]
    pub otelcol: Option<PathBuf>,
}

/// Reviews one family of a manifest. Only a sample or a collector that cannot be used is an error.
pub async fn review(
    manifest: &api::Manifest,
    family: &str,
    args: &SampleArgs,
    client: &Client,
) -> Result<api::ReviewContentResponse, Failure> {
    let paths = match args.sample.is_empty() {
        true => manifests::samples_of(manifest, family)?,
        false => args.sample.clone(),
    };
    review_samples(
        manifest,
        family,
        read_all(&paths)?,
        args.otelcol.as_deref(),
        client,
    )
    .await
}

pub async fn review_samples(
    manifest: &api::Manifest,
    family: &str,
    samples: Vec<api::SampleFile>,
    otelcol: Option<&Path>,
    client: &Client,
) -> Result<api::ReviewContentResponse, Failure> {
    let unusable = |why: String| Failure::usage(clean(&why));
    Review::new(&[], samples.clone()).map_err(unusable)?;
    let request = api::ReviewContentRequest {
        manifest: Some(manifest.clone()),
        family: family.to_owned(),
        samples: if otelcol.is_some() {
            vec![]
        } else {
            samples.clone()
        },
        only_configs: otelcol.is_some(),
    };

    let spinner = spinner("trying the edit on records");
    let response = client
        .call(
            "try the edit on records",
            Authoring::review_content,
            &request,
        )
        .await;
    let response = match (response, otelcol) {
        (Ok(sent), Some(binary)) => {
            let review = Review::new(&sent.configs, samples).map_err(unusable)?;
            run_here(binary, review).await.map(|mut own| {
                own.not_checked.extend(sent.not_checked);
                own
            })
        }
        (Ok(response), None) => Ok(response),
        (Err(failure), _) => Ok(api::ReviewContentResponse {
            not_checked: vec![failure.to_string()],
            ..Default::default()
        }),
    };
    spinner.finish_and_clear();
    Ok(api::ReviewContentResponse {
        family: family.to_owned(),
        ..response?
    })
}

async fn run_here(binary: &Path, review: Review) -> Result<api::ReviewContentResponse, Failure> {
    match review.needs_collector() {
        true => Ok(review.run(&open(binary).await?).await),
        false => Ok(review.skip("")),
    }
}

pub async fn open(binary: &Path) -> Result<Collector, Failure> {
    let collector = Collector::open(binary).await;
    collector.map_err(|error| Failure::usage(format!("cannot run {}: {error}", binary.display())))
}

/// On stderr, like a preview that precedes a question.
pub fn print(review: &api::ReviewContentResponse, out: Output) {
    let text = out
        .stderr_style()
        .sections([(render::TITLE, render::changes(review))]);
    if !text.is_empty() {
        notice(text);
    }
}

fn read_all(paths: &[PathBuf]) -> Result<Vec<api::SampleFile>, Failure> {
    let mut found = Vec::new();
    for path in paths {
        let before = found.len();
        collect(path, &mut found)?;
        if found.len() == before {
            return Err(Failure::usage(format!(
                "{} has no sample files",
                path.display()
            )));
        }
    }
    let read = |path: &PathBuf| {
        let content = read(path, LOG_LINES_MAX)?;
        Ok(api::SampleFile {
            name: path.display().to_string(),
            content,
        })
    };
    found.iter().map(read).collect()
}

/// Hidden files are left out, and so are links in a directory, which could lead anywhere.
fn collect(path: &Path, found: &mut Vec<PathBuf>) -> Result<(), Failure> {
    if !path.is_dir() {
        found.push(path.to_owned());
        return match found.len() > leaktest::SAMPLES_MAX {
            true => Err(Failure::usage(format!(
                "there are more than {} sample files",
                leaktest::SAMPLES_MAX
            ))),
            false => Ok(()),
        };
    }

    let unreadable = |error| Failure::usage(format!("cannot list {}: {error}", path.display()));
    let entries = std::fs::read_dir(path).map_err(unreadable)?.flatten();
    let mut paths = Vec::from_iter(
        entries
            .filter(|it| !it.file_name().as_encoded_bytes().starts_with(b"."))
            .map(|it| it.path()),
    );
    paths.sort();
    paths
        .iter()
        .filter(|it| !it.is_symlink())
        .try_for_each(|it| collect(it, found))
}

/// OTLP JSON as it is, or the first lines of a log. Those are not decoded here, so that a sample shows what its source would
/// make of them.
pub fn read(file: &Path, lines_max: usize) -> Result<Vec<u8>, Failure> {
    let mut bytes = files::read_start(file, READ_BYTES_MAX)?;
    if leaktest::is_otlp_json(&String::from_utf8_lossy(&bytes)) {
        return Ok(bytes);
    }

    let unusable = |why: &str| Failure::usage(format!("{} {why}", file.display()));
    match bytes.trim_ascii() {
        [] => return Err(unusable("has no lines")),
        [0x1f, 0x8b, ..] => {
            return Err(unusable("is compressed").hint("pipe it through zcat into `--sample -`"));
        }
        _ => {}
    }

    if let Some(lines) = leaktest::keep_first_lines(&mut bytes, lines_max) {
        notice(format_args!(
            "using the first {} of {}",
            plural(lines as u64, "line"),
            file.display()
        ));
    }
    Ok(bytes)
}
