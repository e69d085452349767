//! Whether the image that a file names can run an overlay. A rendered config has no canary to find that out.

use otelconfig::add::overlay::Overlay;
use primitives::selector::Version;

use super::workloads;
use crate::config_file::{ConfigFile, Form};
use crate::patch::text;

/// In the names of the images whose tag is the collector's version, also behind a mirror.
const UPSTREAM: [&str; 2] = [
    "/otel/opentelemetry-collector",
    "/opentelemetry-collector-releases/",
];

/// The images that have the `opamp` extension, and all that counting needs.
const REPORTING: [&str; 4] = [
    "opentelemetry-collector-contrib",
    "opentelemetry-collector-k8s",
    "otelcol-muster",
    "muster-collector",
];

/// The images that have Muster's processor.
const NATIVE: [&str; 2] = ["otelcol-muster", "muster-collector"];

/// Whether the file names the config's images, and each has Muster's processor.
pub(super) fn has_processor(file: &ConfigFile) -> bool {
    let images = images(file);
    !images.is_empty() && images.iter().all(|it| NATIVE.contains(&base_name(it)))
}

/// The last part of an image's name, which a mirror keeps.
pub fn base_name(image: &str) -> &str {
    let last = image.rsplit('/').next().unwrap_or_default();
    last.split([':', '@']).next().unwrap_or_default()
}

/// Why the config's image may be unable to run the result. Other programs, such as Jaeger, have configs of the same form.
pub(super) fn why_unknown(file: &ConfigFile, must_report: bool) -> Option<String> {
    let is_collector = |name: &str| {
        let is_of_otel = name.contains("otel") || name.contains("opentelemetry");
        name.contains("otelcol") || is_of_otel && name.contains("collector")
    };

    for image in images(file) {
        match base_name(&image) {
            name if REPORTING.contains(&name) => {}
            "" if must_report => {
                return Some(
                    "it names no image, and the default may lack the opamp extension".to_owned(),
                );
            }
            "" => {}
            _ if must_report => {
                return Some(format!("the image {image} may lack the opamp extension"));
            }
            name if is_collector(name) => {}
            _ => {
                return Some(format!(
                    "the image {image} may lack the processors that overlays need"
                ));
            }
        }
    }
    None
}

/// Refuses an image of upstream that is too old. Another image can have its own versions, so it gets a note.
pub(super) fn check(file: &ConfigFile, overlay: &Overlay) -> Result<Option<String>, String> {
    let (name, images) = (&overlay.name, images(file));
    let is_upstream = |image: &&String| UPSTREAM.iter().any(|it| format!("/{image}").contains(it));
    if overlay.sensitive.as_ref().is_some_and(|it| it.is_native())
        && let Some(image) = images.iter().find(is_upstream)
    {
        return Err(format!(
            "overlay {name} would use Muster's processor, which the image {image} lacks: change the image"
        ));
    }
    let Some(needed) = &overlay.min_version else {
        return Ok(None);
    };
    let needs = format!("overlay {name} needs collector {needed} or newer");
    let is_older = |image: &&String| version(image).is_some_and(|it| it < *needed);
    let mut older = images.iter().filter(is_older);
    if let Some(image) = older.clone().find(is_upstream) {
        return Err(format!(
            "{needs}, but the image is {image}: upgrade it first"
        ));
    }
    let fits = !images.is_empty()
        && images
            .iter()
            .all(|it| is_upstream(&it) && version(it).is_some());
    Ok(match older.next() {
        Some(image) => Some(format!(
            "{needs}, and the image is {image}: check which collector it has"
        )),
        None => (!fits).then_some(needs),
    })
}

pub(super) fn images(file: &ConfigFile) -> Vec<String> {
    let beside = file.siblings();
    match (file.form(), text(beside, &["image"])) {
        (Form::Plain | Form::ConfigMap, _) => {
            let all = workloads::of(file);
            all.iter()
                .flat_map(|it| it.images())
                .map(str::to_owned)
                .collect()
        }
        // The chart ignores the tag then.
        _ if !text(beside, &["image", "digest"]).is_empty() => vec![],
        (_, "") => vec![
            ["repository", "tag"]
                .map(|it| text(beside, &["image", it]))
                .join(":"),
        ],
        (_, image) => vec![image.to_owned()],
    }
}

/// The version in an image's tag. A suffix, as in `0.156.0-amd64`, is no pre-release.
pub fn version(image: &str) -> Option<Version> {
    let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
    Version::parse(tag.split('-').next().filter(|it| it.contains('.'))?)
}
