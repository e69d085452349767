//! Literal secrets in family configs: a warning for their author, and redaction for viewers.

use control::revisions::checks;
use fleet::governance::actor::Act;
use fleet::rollout::Check;
use manifest::{FamilySpec, Manifest};
use otelconfig::add::variables::Mask;
use otelconfig::read::redact::{literal_secrets, redact, redact_text};
use partition::control::files;
use partition::control::{Documents, masks};
use partition::merged_config;
use proto::api::FindingKind;
use proto::{api, store, yaml};
use tonic::{Request, Status};

use super::{Actor, Api};

/// The secrets that a caller may not read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hidden {
    Nothing,
    /// A team reads the secrets of its own families, but overlays belong to no team.
    Overlays,
    All,
}

impl Api {
    pub(super) fn hidden<T>(request: &Request<T>) -> Hidden {
        match request.extensions().get::<Actor>() {
            _ if Api::hides_secrets(request) => Hidden::All,
            Some(actor) if actor.grants.fleet_role(Act::ReadSecrets).is_some() => Hidden::Nothing,
            _ => Hidden::Overlays,
        }
    }

    /// Whether the response to this request must be redacted.
    pub(super) fn hides_secrets<T>(request: &Request<T>) -> bool {
        !request
            .extensions()
            .get::<Actor>()
            .is_some_and(|actor| actor.role.may(Act::ReadSecrets))
    }
}

/// One warning for each role with literal secrets. It names their paths, never their values.
pub(super) fn warnings(family: &FamilySpec) -> Vec<api::Finding> {
    let warn = |role: &otelconfig::family::Role| {
        // Skip the generated files, which the family's author cannot change.
        let mut authored = role.config.clone();
        authored.retain(|key, _| !otelconfig::add::overlay::is_file(key));
        if family.settings.telemetry.is_some() {
            authored.remove(otelconfig::add::telemetry::FILE);
        }
        let configs = [&authored, &role.baseline]
            .into_iter()
            .filter_map(merged_config);
        let paths: Vec<String> = configs
            .flat_map(|config| literal_secrets(&config))
            .map(|path| format!("`{path}`"))
            .collect();
        (!paths.is_empty()).then(|| {
            let message = format!(
                "literal secret in {} stays readable in every revision: store it with `muster secrets set NAME --from-file FILE --for \
                 HOST`, and write ${{secret:NAME}}",
                checks::summed(&paths)
            );
            checks::warning(FindingKind::Secret, &role.name, message)
        })
    };
    let in_variables = manifest::variables::secret_warning(family);
    let in_variables =
        in_variables.map(|message| checks::warning(FindingKind::Secret, "", message));
    let in_configs = family.roles.iter().filter_map(warn);
    in_configs.chain(in_variables).collect()
}

/// Runs `hide` on a blocking thread, since configs can be megabytes.
pub(super) async fn redacted<T: Send + 'static>(
    mut response: T,
    hide: impl FnOnce(&mut T) + Send + 'static,
) -> Result<T, Status> {
    let done = tokio::task::spawn_blocking(move || {
        hide(&mut response);
        response
    });
    done.await
        .map_err(|error| Status::internal(error.to_string()))
}

pub(super) fn hide_in_family(detail: &mut api::FamilyDetail, mask: &Mask) {
    // A validation message can quote the config.
    let hide_in_finding = |finding: &mut api::Finding| {
        finding.message = redact_text(&finding.message);
        mask.hide_in_text(&mut finding.message);
    };
    for revision in &mut detail.revisions {
        revision.findings.iter_mut().for_each(hide_in_finding);
    }
    if let Some(revision) = &mut detail.revision {
        revision.findings.iter_mut().for_each(hide_in_finding);
        manifest::variables::hide_in_revision(revision);
        let files = revision.roles.iter_mut().flat_map(|role| &mut role.config);
        files.for_each(hide_in_file);
    }
}

pub(super) fn hide_in_agent(detail: &mut api::AgentDetail, documents: &Documents) {
    // Reported configs are redacted before they are stored, but an older release may have had fewer rules.
    let files = detail.delivered.iter_mut().chain(&mut detail.effective);
    files.for_each(hide_in_file);
    for attribute in &mut detail.attributes {
        attribute.value = redact_text(&attribute.value);
    }
    for addon in &mut detail.addons {
        addon.why = redact_text(&addon.why);
    }
    let delivery = detail.delivery.as_ref();
    let mask = delivery.map(|it| masks::of_family(documents, &it.family, it.revision));
    if let Some(mask) = mask.filter(|it| !it.is_empty()) {
        let files = detail.delivered.iter_mut().chain(&mut detail.effective);
        files.for_each(|file| mask_file(file, &mask));
        messages(detail)
            .into_iter()
            .for_each(|it| mask.hide_in_text(it));
    }
}

/// For a team that may read its own family's secrets. Overlays belong to no team.
pub(super) fn hide_in_overlays(detail: &mut api::AgentDetail) {
    let delivered = detail.delivered.iter_mut();
    let overlays = delivered.filter(|file| otelconfig::add::overlay::is_file(&file.name));
    overlays.chain(&mut detail.effective).for_each(hide_in_file);
}

/// As [`hide_in_overlays`], for a family's revision.
pub(super) fn hide_overlays_in_family(detail: &mut api::FamilyDetail) {
    let roles = detail.revision.iter_mut().flat_map(|it| &mut it.roles);
    let files = roles.flat_map(|role| &mut role.config);
    let overlays = files.filter(|file| otelconfig::add::overlay::is_file(&file.name));
    overlays.for_each(hide_in_file);
}

/// The texts that can quote the agent's config.
fn messages(detail: &mut api::AgentDetail) -> Vec<&mut String> {
    let mut all = Vec::new();
    if let Some(agent) = &mut detail.agent {
        all.extend([&mut agent.error, &mut agent.health_status]);
    }
    all.extend(detail.status.iter_mut().map(|it| &mut it.error));
    all.extend(detail.delivery.iter_mut().map(|it| &mut it.error));
    all.extend(detail.refused.iter_mut().map(|it| &mut it.why));
    all.extend(detail.history.iter_mut().map(|it| &mut it.detail));
    for drift in &mut detail.drift {
        all.push(&mut drift.text);
        all.extend(&mut drift.differences);
    }
    let mut unvisited = Vec::from_iter(&mut detail.health);
    while let Some(health) = unvisited.pop() {
        all.extend([&mut health.status, &mut health.last_error]);
        unvisited.extend(&mut health.components);
    }
    all
}

/// Works on the parsed file, because YAML can quote or fold a value.
fn mask_file(file: &mut api::ConfigFile, mask: &Mask) {
    let Ok(written) = yaml::parse(&file.body) else {
        return mask.hide_in_text(&mut file.body);
    };
    let mut shown = written.clone();
    mask.hide_in_value(&mut shown);
    if shown != written {
        file.body = yaml::to_yaml(&shown);
    }
}

pub(super) fn hide_in_groups(response: &mut api::GroupAgentsResponse) {
    for group in &mut response.groups {
        group.value = redact_text(&group.value);
    }
}

/// Redacts both sides of a diff. All files are rewritten or none, so that formatting does not show as a change.
pub(super) fn hide_in_roles<'a>(roles: impl Iterator<Item = &'a mut store::Role>, hidden: Hidden) {
    let is_hidden = |name: &str| match hidden {
        Hidden::Nothing => false,
        Hidden::Overlays => otelconfig::add::overlay::is_file(name),
        Hidden::All => true,
    };
    let files = roles.flat_map(|role| &mut role.config);
    let files: Vec<_> = files.filter(|it| is_hidden(it.0)).map(|it| it.1).collect();
    if files.iter().any(|file| has_secrets(&files::text(file))) {
        for file in files {
            *file = files::of(&without_secrets(&files::text(file)), &file.content_type);
        }
    }
}

/// Redacts secrets in configs and webhook URLs, and returns whether it found any.
pub(super) fn hide_in_manifest(manifest: &mut Manifest) -> bool {
    let before = manifest.clone();
    match manifest {
        Manifest::Family(family) => hide_in_spec(family),
        Manifest::Plan { spec, .. } => {
            for spec in spec.waves.iter_mut().flat_map(|wave| &mut wave.gate.checks) {
                if let Check::Webhook(text) | Check::Unknown { text, .. } = &mut spec.check {
                    *text = redact_text(text);
                }
            }
        }
        Manifest::Overlay { spec, .. } if has_secrets(&spec.config) => {
            spec.config = without_secrets(&spec.config)
        }
        Manifest::Budget(_)
        | Manifest::Overlay { .. }
        | Manifest::Policy(_)
        | Manifest::Tenant(_) => {}
    }
    *manifest != before
}

pub(super) fn hide_in_spec(family: &mut manifest::FamilySpec) {
    manifest::variables::hide_in_spec(family);
    let configs = family
        .roles
        .iter_mut()
        .flat_map(|role| [&mut role.config, &mut role.baseline]);
    for file in configs.flat_map(|config| config.values_mut()) {
        if has_secrets(&file.body) {
            file.body = formats::import::keep_record(&file.body, without_secrets(&file.body));
        }
    }
}

pub(super) fn hide_in_list(response: &mut api::ListAgentsResponse) {
    let agents = response.agents.iter_mut();
    for value in agents.flat_map(|agent| agent.attributes.values_mut()) {
        *value = redact_text(value);
    }
}

pub(super) fn hide_in_file(file: &mut api::ConfigFile) {
    if has_secrets(&file.body) {
        file.body = without_secrets(&file.body);
    }
}

/// Checks the raw text too, because parsing drops YAML comments, which can also hold secrets.
pub(super) fn has_secrets(body: &str) -> bool {
    redact_text(body) != body || yaml::parse(body).is_ok_and(|config| redact(&config) != config)
}

fn without_secrets(body: &str) -> String {
    yaml::parse(body).map_or_else(
        |_| redact_text(body),
        |config| yaml::to_yaml(&redact(&config)),
    )
}
