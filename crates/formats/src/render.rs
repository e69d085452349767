//! Writes overlays into the configs that another tool delivers, such as Helm, Kustomize, Argo CD or Flux.

mod choice;
mod composition;
mod earlier;
mod escape;
pub mod image;
mod limits;
mod report;
#[cfg(test)]
pub(crate) mod tests;
pub mod workloads;

use std::collections::BTreeSet;

use itertools::Itertools;
use otelconfig::add::sensitive::{branch, masks, sources};
use otelconfig::read::model::{Config, EXTENSIONS, Kind};
use otelconfig::value::Value;
use proto::api::{OverlayRef, RenderOverlaysRequest, RenderOverlaysResponse};

use crate::config_file::{ConfigFile, Form, Location};
use crate::recipe::family_file::with_endings_of;
pub use choice::Overlays;
use composition::Composition;
use earlier::{Earlier, Options};
pub use escape::for_kubelet;

/// In one file, which is read again for each.
const CONFIGS_MAX: usize = 16;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    File(String),
    /// The server's overlays do not fit the request.
    #[error("{0}")]
    Overlay(String),
    #[error(
        "overlay {0} has a literal secret, which your role may not read: ask its owner to use a reference"
    )]
    Secret(String),
}

impl From<String> for Error {
    fn from(why: String) -> Self {
        Error::File(why)
    }
}

/// Renders the selected config, or else every config of the file that is not excluded. It fails rather than leave one unmasked.
pub fn render(
    request: &RenderOverlaysRequest,
    overlays: &Overlays,
) -> Result<RenderOverlaysResponse, Error> {
    overlays.check_named(request)?;
    let mut response = RenderOverlaysResponse {
        file: request.file.clone(),
        reports: request.report.is_some() && !request.remove,
        ..Default::default()
    };
    response
        .file
        .extend((!request.file.ends_with('\n')).then_some('\n'));
    let selected = ConfigFile::find(&response.file, &request.select)?;
    if selected.len() > CONFIGS_MAX {
        return Err(
            format!("it has more than {CONFIGS_MAX} configs: split it, or pass --select").into(),
        );
    }
    check_excluded(request, &response.file)?;

    let (is_alone, mut parts) = (selected.len() == 1, 0);
    let mut unknown = Vec::new();
    for location in &selected {
        if excluded_configs(request).any(|it| location.is_named(it)) {
            continue;
        }
        let file = ConfigFile::at(&response.file, location)?;
        let named = |text: &str| match is_alone {
            true => text.to_owned(),
            false => format!("{}: {text}", location.name),
        };
        let noted = response.notes.len();
        if file.is_fragment() && parts + 1 < selected.len() {
            parts += 1;
            response
                .notes
                .push("it is left as it is, because it has no pipelines".to_owned());
        } else if let Some(why) = why_left_alone(&file, request, overlays) {
            let name = &location.name;
            unknown.push(format!(
                "{name} is left unmasked, because {why}. To render it, pass --select {name}. To leave it, pass --exclude {name}"
            ));
        } else {
            render_one(&file, location, request, overlays, &mut response).map_err(|error| {
                match error {
                    Error::File(why) => Error::File(named(&why)),
                    Error::Overlay(why) => Error::Overlay(named(&why)),
                    other => other,
                }
            })?;
        }
        response.notes[noted..]
            .iter_mut()
            .for_each(|it| *it = named(it));
    }

    // Helm hides notes, so a result that leaks, or in which nothing was rendered, must be an error.
    let is_untouched = unknown.len() + parts == selected.len();
    if !unknown.is_empty() && (is_untouched || overlays.masking(request).next().is_some()) {
        return Err(unknown.join("; ").into());
    }
    let is_meant =
        request.remove || request.report_only && response.reports || !response.pruned.is_empty();
    if !is_meant {
        overlays.check_any_stable()?;
    }

    response.notes.extend(unknown);
    response
        .notes
        .extend(overlays.awaiting_rollout().filter(|_| !request.remove));
    response.file = match response.changed {
        true => with_endings_of(&request.file, &response.file),
        false => request.file.clone(),
    };
    Ok(response)
}

fn excluded_configs(request: &RenderOverlaysRequest) -> impl Iterator<Item = &str> {
    let all = request.exclude.iter().map(String::as_str);
    all.filter(|it| !it.starts_with(otelconfig::add::overlay::PREFIX))
}

/// Each name must fit one config, because a word such as `ConfigMap` would leave them all unmasked.
fn check_excluded(request: &RenderOverlaysRequest, file: &str) -> Result<(), String> {
    if request.exclude.len() > CONFIGS_MAX {
        return Err(format!("pass --exclude at most {CONFIGS_MAX} times"));
    }
    if request.exclude.is_empty() {
        return Ok(());
    }

    let all = ConfigFile::find(file, "")?;
    for name in excluded_configs(request) {
        let count = all.iter().filter(|it| it.is_named(name)).count();
        if count != 1 {
            let names = all.iter().take(CONFIGS_MAX).map(|it| &it.name).join(", ");
            return Err(format!(
                "--exclude {name} names {count} configs: use one of {names}"
            ));
        }
    }
    Ok(())
}

/// An unknown image could fail to start, and a rendered config has no canary. `--select`, `--native` and an earlier
/// rendering all say that the user knows the image.
fn why_left_alone(
    file: &ConfigFile,
    request: &RenderOverlaysRequest,
    overlays: &Overlays,
) -> Option<String> {
    let why = image::why_unknown(file, request.report.is_some())?;
    let is_rendered = !Earlier::of(file, &overlays.stable).components().is_empty();
    let is_chosen = !request.select.is_empty() || request.native || request.remove || is_rendered;
    (!is_chosen).then_some(why)
}

fn render_one(
    file: &ConfigFile,
    location: &Location,
    request: &RenderOverlaysRequest,
    overlays: &Overlays,
    response: &mut RenderOverlaysResponse,
) -> Result<(), Error> {
    let mut reporting = None;
    if let Some(settings) = request.report.as_ref().filter(|_| !request.remove)
        && let Some(text) = report::add(file, settings, &mut response.notes)?
    {
        (response.file, response.changed) = (text, true);
        reporting = Some(ConfigFile::at(&response.file, location)?);
    }
    let file = reporting.as_ref().unwrap_or(file);

    let result = match request.remove {
        true => Composition {
            config: file.without(masks::generated(file.config())),
            ..Default::default()
        },
        false => add_overlays(file, request, overlays, response)?,
    };
    if matches!(file.form(), Form::Helm { .. })
        && result.config.at(&EXTENSIONS) != file.config().at(&EXTENSIONS)
    {
        response.notes.push("service.extensions has changed: print Muster's report-only values again, because their list replaces it".to_owned());
    }
    if ![&result.config, &result.untrimmed].contains(&file.config()) {
        let edited = file.with_marks(result.config.clone(), &result.marks)?;
        let rendered = Some(&result.config).filter(|_| !result.overlays.is_empty());
        response.file = workloads::restart(file, edited, rendered)?;
        response.changed = true;
    }
    response.notes.extend(limits::size_note(&ConfigFile::at(
        &response.file,
        location,
    )?));
    for (version, overlay) in result.overlays {
        let reference = OverlayRef {
            name: overlay.name,
            version,
        };
        if !response.overlays.contains(&reference) {
            response.overlays.push(reference);
        }
    }
    Ok(())
}

fn add_overlays(
    file: &ConfigFile,
    request: &RenderOverlaysRequest,
    overlays: &Overlays,
    RenderOverlaysResponse { notes, pruned, .. }: &mut RenderOverlaysResponse,
) -> Result<Composition, Error> {
    limits::check_used(file)?;
    let earlier = Earlier::of(file, &overlays.stable);
    let own = file.without(earlier.components());
    let is_release = crate::patch::text(file.object(), &["kind"]) == "HelmRelease";
    let has_escapes = own.to_string().contains("$${env:");
    let options = Options {
        counts: request.counts.or(earlier.options.counts),
        flux: request.flux || earlier.options.flux || is_release && has_escapes,
    };
    let chosen = overlays.choose(request, &earlier, image::has_processor(file), notes)?;
    if branch::exporting(&own).next().is_some() || matches!(file.form(), Form::Helm { .. }) {
        overlays.check_masked(request, &chosen)?;
    }
    let result = composition::compose(&own, file.form(), chosen, options, notes)?;
    let orphans = earlier.orphans(&result.overlays);
    if !orphans.is_empty() && !request.prune {
        return Err(Error::Overlay(format!(
            "rendering would take out {}, which no stable overlay replaces, and any masking by it would end: check the server with `muster overlays list`, or pass --prune",
            orphans.join(", ")
        )));
    }
    pruned.extend(orphans);
    for (_, overlay) in &result.overlays {
        notes.extend(image::check(file, overlay)?);
        if (is_release || has_escapes) && !options.flux && !escape::survives_flux(&overlay.config) {
            notes.push(format!("overlay {} has text that Flux's variable substitution would change: if that is on, pass --flux", overlay.name));
        }
    }
    let unreadable = sources::unreadable_sources(&result.config);
    notes.extend(unreadable.into_iter().map(|it| it.message));
    let ended = &masked(file.config()) - &masked(&result.config);
    notes.extend(
        ended
            .iter()
            .map(|it| format!("the result no longer masks {it}")),
    );
    if matches!(file.form(), Form::Helm { .. }) {
        notes.push(limits::VALUES_NOTE.to_owned());
    }
    Ok(result)
}

/// The built-in patterns that some pipeline masks.
fn masked(config: &Value) -> BTreeSet<&str> {
    let config = Config::of(config);
    let uses = config
        .pipelines()
        .flat_map(|it| it.reached(Kind::Processor).map(move |id| (id, it.signal())));
    let uses = BTreeSet::from_iter(uses).into_iter();
    let all = uses.flat_map(|(id, signal)| masks::patterns(config, id, signal));
    all.filter(|it| *it != masks::ANY && masks::is_built_in(it))
        .collect()
}
