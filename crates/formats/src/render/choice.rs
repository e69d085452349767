//! Which overlays a config gets: those for every family, those that the request names, and those that it already has.

use otelconfig::overlay::{self, Overlay};
use proto::api::RenderOverlaysRequest;

use super::Error;
use super::earlier::Earlier;

/// The server's overlays, each with its version.
#[derive(Default)]
pub struct Overlays {
    pub stable: Vec<(u64, Overlay)>,
    /// The names and latest versions of those whose latest version is not stable.
    pub unreleased: Vec<(String, u64)>,
    /// The names of those with a literal secret that the caller may not read.
    pub secret: Vec<String>,
}

fn named(request: &RenderOverlaysRequest) -> impl Iterator<Item = &str> {
    request
        .overlays
        .iter()
        .map(|it| it.trim_start_matches(overlay::PREFIX))
}

impl Overlays {
    fn stable_version(&self, name: &str) -> Option<u64> {
        self.stable
            .iter()
            .find(|(_, it)| it.name == name)
            .map(|it| it.0)
    }

    pub(super) fn check_named(&self, request: &RenderOverlaysRequest) -> Result<(), Error> {
        match named(request).find(|name| self.stable_version(name).is_none()) {
            Some(name) => Err(Error::Overlay(format!(
                "overlay {name} has no stable version: roll it out first"
            ))),
            None => Ok(()),
        }
    }

    pub(super) fn awaiting_rollout(&self) -> impl Iterator<Item = String> {
        self.unreleased.iter().map(|(name, latest)| match self.stable_version(name) {
            Some(stable) => format!("overlay {name} r{latest} has not completed a rollout, so r{stable} is still the one to render"),
            None => format!("overlay {name} is left out, because it awaits its rollout: run `muster rollout start overlay/{name}`"),
        })
    }

    /// In the order of composition, and in the form for the collector's engine.
    pub(super) fn choose(
        &self,
        request: &RenderOverlaysRequest,
        earlier: &Earlier,
        notes: &mut Vec<String>,
    ) -> Result<Vec<(u64, Overlay)>, Error> {
        let mut chosen = vec![];
        for (version, overlay) in &self.stable {
            let name = &overlay.name;
            let is_for_all = overlay.families.iter().any(|it| it == "*")
                && overlay.owners.is_empty()
                && overlay.roles.is_empty();
            if !is_for_all && !earlier.has(name) && named(request).all(|it| it != name) {
                notes.push(format!("overlay {name} is left out, because it selects only some families, teams or roles: add it with --overlay {name}. If `muster compliance` expects it wrongly, give the overlay an exception"));
            } else if self.secret.contains(name) {
                return Err(Error::Secret(name.clone()));
            } else {
                chosen.push((
                    *version,
                    form(overlay, request.native || earlier.is_native)?,
                ));
            }
        }
        chosen.sort_by_key(|(_, it)| it.sensitive.is_some());
        Ok(chosen)
    }
}

/// Only the caller knows whether the build has Muster's processor.
fn form(overlay: &Overlay, has_processor: bool) -> Result<Overlay, Error> {
    let fits =
        |it: &Overlay| has_processor || it.sensitive.as_ref().is_none_or(|it| !it.is_native());
    let found = overlay.forms().into_iter().rfind(fits);
    found.ok_or_else(|| Error::Overlay(format!("overlay {} needs the native engine: pass --native if the collector has Muster's processor", overlay.name)))
}
