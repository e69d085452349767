//! Which overlays a config gets: those for every family, those that the request names, and those that it already has.

use otelconfig::add::overlay::{self, Overlay};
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

fn is_excluded(request: &RenderOverlaysRequest, overlay: &Overlay) -> bool {
    request.exclude.contains(&overlay::qualified(&overlay.name))
}

/// An overlay that was written by hand shows by its leak tests that it masks.
fn masks(overlay: &Overlay) -> bool {
    match &overlay.sensitive {
        Some(sensitive) => sensitive.masks,
        None => overlay.tests.iter().any(|it| !it.keeps),
    }
}

fn is_for_all(overlay: &Overlay) -> bool {
    overlay.families.iter().any(|it| it == "*")
        && overlay.owners.is_empty()
        && overlay.roles.is_empty()
}

impl Overlays {
    fn stable_version(&self, name: &str) -> Option<u64> {
        self.stable
            .iter()
            .find(|(_, it)| it.name == name)
            .map(|it| it.0)
    }

    pub(super) fn check_named(&self, request: &RenderOverlaysRequest) -> Result<(), Error> {
        if let Some(name) = named(request).find(|name| self.stable_version(name).is_none()) {
            return Err(Error::Overlay(format!(
                "overlay {name} has no stable version: roll it out first"
            )));
        }

        let mut all = self.stable.iter().map(|it| &it.1);
        match all.find(|it| is_for_all(it) && is_excluded(request, it)) {
            Some(overlay) => Err(Error::Overlay(format!(
                "overlay {} selects every family, so it cannot be excluded: exclude a config instead",
                overlay.name
            ))),
            None => Ok(()),
        }
    }

    pub(super) fn check_any_stable(&self) -> Result<(), Error> {
        if !self.stable.is_empty() {
            return Ok(());
        }
        let fix = match self.unreleased.first() {
            Some((name, _)) => format!("run `muster rollout start overlay/{name} --wait` first"),
            None => "apply one and roll it out first".to_owned(),
        };
        Err(Error::Overlay(format!(
            "no overlay is stable, so nothing would be masked: {fix}. To add only the settings of --report-to, pass --report-only"
        )))
    }

    /// The stable overlays that mask, and that the request does not exclude.
    pub(super) fn masking<'a>(
        &'a self,
        request: &'a RenderOverlaysRequest,
    ) -> impl Iterator<Item = &'a Overlay> {
        let all = self.stable.iter().map(|it| &it.1);
        all.filter(|it| masks(it) && !is_excluded(request, it))
    }

    /// Fails if a config gets no masking although some exists. A file does not say which family it would belong to.
    pub(super) fn check_masked(
        &self,
        request: &RenderOverlaysRequest,
        chosen: &[(u64, Overlay)],
    ) -> Result<(), Error> {
        match self.masking(request).next() {
            Some(Overlay { name, .. }) if !chosen.iter().any(|(_, it)| masks(it)) => {
                Err(Error::Overlay(format!(
                    "it would stay unmasked, because overlay {name} selects only some families, teams or roles: pass --overlay {name}, or --exclude overlay/{name} if it is not meant for this file"
                )))
            }
            _ => Ok(()),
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
        image_has_processor: bool,
        notes: &mut Vec<String>,
    ) -> Result<Vec<(u64, Overlay)>, Error> {
        let mut chosen = vec![];
        for (version, overlay) in &self.stable {
            let name = &overlay.name;
            if !is_for_all(overlay) && !earlier.has(name) && named(request).all(|it| it != name) {
                if !is_excluded(request, overlay) {
                    notes.push(format!("overlay {name} is left out, because it selects only some families, teams or roles: add it with --overlay {name}. If `muster compliance` expects it wrongly, give the overlay an exception"));
                }
            } else if self.secret.contains(name) {
                return Err(Error::Secret(name.clone()));
            } else {
                let goes_by_build = (overlay.sensitive.iter()).all(|it| it.goes_by_build());
                let is_native =
                    request.native || earlier.is_native || image_has_processor && goes_by_build;
                chosen.push((*version, form(overlay, is_native)?));
            }
        }
        chosen.sort_by_key(|(_, it)| it.sensitive.is_some());
        Ok(chosen)
    }
}

fn form(overlay: &Overlay, has_processor: bool) -> Result<Overlay, Error> {
    let fits =
        |it: &Overlay| has_processor || it.sensitive.as_ref().is_none_or(|it| !it.is_native());
    let found = overlay.forms().into_iter().rfind(fits);
    found.ok_or_else(|| Error::Overlay(format!("overlay {} needs the native engine: pass --native if the collector has Muster's processor", overlay.name)))
}
