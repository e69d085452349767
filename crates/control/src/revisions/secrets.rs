//! The secrets of a family's revision: which versions it gets, and whether it may use them.

use std::collections::BTreeSet;

use manifest::FamilySpec;
use otelconfig::add::overlay;
use otelconfig::add::secret::{self, misuses};
use otelconfig::add::variables::Variables;
use otelconfig::family::Role;
use partition::control::overlays::{secrets_of, version_in};
use partition::control::secrets::referenced;
use partition::control::variables::Merged;
use partition::control::{Documents, role, variables};
use proto::api::{Finding, FindingKind};
use proto::store::{self, OverlayUse, TenantVersion};

use super::checks;
use crate::documents::refusals::Refused;

/// The secrets that these roles refer to themselves, as `secret/NAME`. Those of their tenants have other owners.
fn names(roles: &[Role], variables: Option<&Variables>) -> BTreeSet<String> {
    let of_role = |role: &Role| {
        let own = role.config.iter().filter(|(key, _)| !overlay::is_file(key));
        let own = own.map(|(key, file)| (key.clone(), file.clone())).collect();
        Vec::from_iter(referenced(&own, variables).into_values().flatten())
    };
    roles
        .iter()
        .flat_map(of_role)
        .map(|it| secret::qualified(&it))
        .collect()
}

fn names_of_tenant(version: &TenantVersion) -> impl Iterator<Item = String> {
    let names = version
        .steps
        .iter()
        .flat_map(|it| secret::names(&proto::tenant_step(it).config));
    names.map(|it| secret::qualified(&it))
}

/// Why a tenant may not use one of its secrets. It chooses its backend's address, so a shared secret must name its hosts.
pub(crate) fn tenant_refusal(documents: &Documents, version: &TenantVersion) -> Option<String> {
    let head = |name: &str| {
        documents
            .secrets
            .get(&secret::qualified(name))
            .map(|it| &*it.value)
    };
    let hosts = |name: &str| Some(head(name)?.secret_scope.as_ref()?.hosts.as_slice());
    let is_usable = |name: &String| {
        let is_exact = hosts(name).is_some_and(|all| all.iter().all(|it| !it.contains(['*', '?'])));
        head(name).is_some_and(|it| {
            it.stable != 0 && (it.owner == version.team || is_shared(it) && is_exact)
        })
    };
    if let Some(name) = names_of_tenant(version).find(|it| !is_usable(it)) {
        let (name, team) = (secret::unqualified(&name), &version.team);
        return Some(format!(
            "team {team} has no secret `{name}`, and none is shared for named hosts: store one with `muster secrets set NAME --from-file FILE --for HOST --owner {team}`"
        ));
    }

    let mut configs = version.steps.iter().map(|it| proto::tenant_step(it).config);
    configs.find_map(|it| misuses(&it, hosts).first().map(ToString::to_string))
}

/// The version of each secret that the roles refer to: that in `held`, which is what the family has, or else the current one.
pub(super) fn versions(
    documents: &Documents,
    held: Option<&store::Revision>,
    (roles, tenants): (&[Role], &[TenantVersion]),
    variables: Option<&Variables>,
) -> Vec<OverlayUse> {
    let used = |name: String| {
        let versions = [
            held.map_or(0, |it| version_in(it, &name)),
            documents.stable_number(&name),
        ];
        Some(OverlayUse {
            version: versions.into_iter().find(|it| *it != 0)?,
            name,
            exempt_roles: vec![],
        })
    };
    let is_granted = |it: &&TenantVersion| {
        roles
            .iter()
            .filter_map(|role| role.tenants.as_ref())
            .any(|all| all.grants.contains_key(&it.team))
    };
    let mut names = names(roles, variables);
    names.extend(tenants.iter().filter(is_granted).flat_map(names_of_tenant));
    names.into_iter().filter_map(used).collect()
}

/// Adds the markers of these versions.
pub(super) fn mark(documents: &Documents, spec: &mut FamilySpec, secrets: &[OverlayUse]) {
    let versions = Vec::from_iter(secrets.iter().filter_map(|it| documents.secret_version(it)));
    for role in spec.roles.iter_mut().filter(|_| !versions.is_empty()) {
        let mut marked = role.config.clone();
        for (addon, names) in referenced(&role.config, spec.variables.as_ref()) {
            let own = versions.iter().filter(|it| names.contains(&it.name));
            secret::mark(&mut marked, addon, &Vec::from_iter(own.cloned()));
        }
        role.config = marked;
    }
}

/// Why a manifest may not use its secrets. They are errors for a draft too, so every stored reference was once allowed.
pub(crate) fn manifest_errors(
    documents: &Documents,
    spec: &FamilySpec,
    is_fleet_wide: bool,
) -> Vec<Finding> {
    let mut errors = misused(
        documents,
        &spec.name,
        &spec.owner,
        &spec.roles,
        spec.variables.as_ref(),
    );
    let error = |message| {
        checks::error(
            FindingKind::Secret,
            "",
            format!("family {}: {message}", spec.name),
        )
    };

    for name in names(&spec.roles, spec.variables.as_ref()) {
        let latest = documents.revision(&spec.name, 0).map(|it| &*it.value);
        let mut stored = latest
            .into_iter()
            .chain(documents.stable_revision(&spec.name));
        let is_new = stored.all(|it| version_in(it, &name) == 0);
        let short = secret::unqualified(&name);
        match documents.secrets.get(&name).map(|it| &it.value) {
            None => errors.push(error(missing(short))),
            Some(head) if head.owner.is_empty() && !is_shared(head) && is_new && !is_fleet_wide => errors.push(error(format!(
                "secret {short} belongs to no team, so only a fleet-wide role can add it: ask one, or have an admin run \
                 `muster secrets set {short} --owner {}`",
                spec.owner
            ))),
            Some(_) => {}
        }
    }

    for role in &spec.roles {
        if !referenced(&role.baseline, None).is_empty() {
            let message =
                "a baseline cannot use a secret, because no rollout would replace it there"
                    .to_owned();
            errors.push(checks::error(FindingKind::Secret, &role.name, message));
        }
    }
    errors
}

/// Why a stored revision may not be delivered with its secrets as they are now. `None` if it may.
pub(crate) fn refusal(documents: &Documents, revision: &store::Revision) -> Option<String> {
    let owner = &documents
        .families
        .get(&revision.family)
        .filter(|_| !documents.secrets.is_empty())?
        .value
        .owner;
    let roles = Vec::from_iter(revision.roles.iter().filter_map(role));
    let found = misused(
        documents,
        &revision.family,
        owner,
        &roles,
        variables::of(revision).as_ref(),
    );

    let mut errors = checks::errors(&revision.family, &found);
    let retired = secrets_of(revision)
        .iter()
        .filter(|it| !documents.secret_values.has(&it.name, it.version));
    errors.extend(retired.map(|it| format!("version {} of {} is retired", it.version, it.name)));
    (!errors.is_empty()).then(|| checks::summed(&errors))
}

/// Refuses a family's revision that would misuse a secret, and a retired version of a secret.
pub(crate) fn check_deliverable(
    documents: &Documents,
    revision: &store::Revision,
) -> Result<(), Refused> {
    let (name, number) = (&revision.family, revision.number);
    if secret::is_qualified(name) && !documents.secret_values.has(name, number) {
        return Err(Refused::RetiredSecret(
            secret::unqualified(name).to_owned(),
            number,
        ));
    }
    refusal(documents, revision).map_or(Ok(()), |why| Err(Refused::SecretUse(why)))
}

/// Leaves out the references to secrets that never existed. A revision from before 0.7.0 can mean a provider of its own.
fn misused(
    documents: &Documents,
    family: &str,
    owner: &str,
    roles: &[Role],
    variables: Option<&Variables>,
) -> Vec<Finding> {
    let mut errors = Vec::new();
    for name in names(roles, variables) {
        let short = secret::unqualified(&name);
        let message = match documents.secrets.get(&name).map(|it| &it.value) {
            Some(head) if head.stable == 0 => missing(short),
            Some(head) if !is_shared(head) && !["", owner].contains(&head.owner.as_str()) => {
                format!(
                    "secret {short} is only for the families of team {}: an admin can change that with `muster secrets set {short} --shared`",
                    head.owner
                )
            }
            _ => continue,
        };
        errors.push(checks::error(
            FindingKind::Secret,
            "",
            format!("family {family}: {message}"),
        ));
    }

    let hosts = |name: &str| {
        let head = &documents.secrets.get(&secret::qualified(name))?.value;
        Some(head.secret_scope.as_ref()?.hosts.as_slice())
    };
    let rows = Vec::from_iter(
        variables
            .iter()
            .flat_map(|it| it.all())
            .map(|(_, values)| values),
    );
    let is_in_rows = rows
        .iter()
        .flat_map(|it| it.values())
        .any(|it| secret::may_refer(it));
    let rows = Vec::from_iter(
        rows.into_iter()
            .map(Some)
            .chain(variables.is_none().then_some(None)),
    );
    for role in roles {
        let may_refer = is_in_rows || role.config.values().any(|it| secret::may_refer(&it.body));
        let Some(merged) = may_refer.then(|| Merged::of(&role.config)).flatten() else {
            continue;
        };
        let found = rows
            .iter()
            .flat_map(|values| misuses(&merged.with(*values), hosts));
        let messages = BTreeSet::from_iter(found.map(|it| it.to_string()));
        errors.extend(
            messages
                .into_iter()
                .map(|it| checks::error(FindingKind::Secret, &role.name, it)),
        );
    }
    errors
}

fn missing(name: &str) -> String {
    format!(
        "there is no secret `{name}`: create it with `muster secrets set {name} --from-file FILE --for HOST`"
    )
}

pub fn is_shared(head: &store::Family) -> bool {
    head.secret_scope.as_ref().is_some_and(|it| it.shared)
}
