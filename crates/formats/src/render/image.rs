//! Whether the image that a file names can run an overlay. A rendered config has no canary to find that out.

use otelconfig::overlay::Overlay;
use primitives::selector::Version;

use super::workloads::{self, text};
use crate::config_file::{ConfigFile, Form};

/// In the names of the images whose tag is the collector's version, also behind a mirror.
const UPSTREAM: [&str; 2] = [
    "/otel/opentelemetry-collector",
    "/opentelemetry-collector-releases/",
];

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

fn images(file: &ConfigFile) -> Vec<String> {
    let beside = file.siblings();
    match (file.form(), text(beside, &["image"])) {
        (Form::Plain | Form::ConfigMap, _) => {
            let all = workloads::of(file).into_iter().flat_map(|it| it.images);
            all.map(str::to_owned).collect()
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

/// A tag's suffix, as in `0.156.0-amd64`, is no pre-release.
fn version(image: &str) -> Option<Version> {
    let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
    Version::parse(tag.split('-').next().filter(|it| it.contains('.'))?)
}
