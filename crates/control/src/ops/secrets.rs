//! Stores and retires the versions of secrets.

use std::collections::BTreeSet;

use fleet::governance::actor::{self, Act};
use manifest::Manifest;
use otelconfig::add::overlay::Overlay;
use otelconfig::add::secret::{self, VALUE_BYTES_MAX, VALUE_BYTES_MIN, fingerprint};
use otelconfig::family::check_name;
use partition::control::overlays::{is_behind, overlay_to_store, version_in};
use partition::control::{Doc, Documents, revision_key};
use partition::ledger::{delete, now_ms, once, put, table};
use primitives::wording::first_few;
use proto::api::{PreviewResponse, RetireSecretRequest, SetSecretRequest};
use proto::store::{self, RevisionState};

use super::error::Result;
use super::transaction::{Transaction, commit, with_reason};
use super::{Caller, objects, releases, validation};
use crate::context::Context;
use crate::documents::lookup;
use crate::documents::refusals::{Denied, Invalid, NotFound, Refused};
use crate::preview::short_id;
use crate::revisions::checks;
use crate::revisions::secrets::{is_shared, manifest_errors, refusal};

/// Secrets that have a value. Every node keeps all values in memory.
const SECRETS_MAX: usize = 2_000;
/// Versions of one secret that are not retired.
const VERSIONS_MAX: usize = 32;
/// Retired versions of one secret whose fingerprints are kept.
const RETIRED_MAX: usize = 16;
const HOSTS_MAX: usize = 64;
const HOST_BYTES_MAX: usize = 253;

/// Refuses new or changed families that may not use their secrets.
pub(super) fn check_manifests(
    documents: &Documents,
    manifests: &[Manifest],
    caller: &dyn Caller,
) -> Result<(), Invalid> {
    let mut errors = Vec::new();
    for spec in objects::families(manifests) {
        let has_new_owner =
            lookup::family(documents, &spec.name).is_ok_and(|it| it.owner != spec.owner);
        if has_new_owner || validation::is_needed(documents, spec) {
            let found = manifest_errors(documents, spec, caller.is_fleet_wide());
            errors.extend(checks::refusals(&spec.name, &found));
        }
    }
    match errors.is_empty() {
        true => Ok(()),
        false => Err(Invalid::Manifests(errors)),
    }
}

/// Pins get a new version only after the waves, so some other agent must test it.
pub(super) fn check_canary(documents: &Documents, shown: &PreviewResponse) -> Result<(), Refused> {
    let (name, number) = (&shown.family, shown.revision);
    let is_new = secret::is_qualified(name) && number != documents.stable_number(name);
    let is_pinned = || {
        let mut pinned = documents
            .live_pins()
            .filter_map(|it| documents.numbered(&it.value.family, it.value.revision));
        pinned.any(|it| is_behind(it, name, number))
    };
    match is_new && shown.members > 0 && shown.changed == 0 && is_pinned() {
        true => Err(Refused::SecretUse(
            "every agent that would change is pinned, so no canary can test the new key: end one pin first (`muster pin list`)".to_owned(),
        )),
        false => Ok(()),
    }
}

/// The revisions that agents can be sent now with any version of `secret/NAME`.
fn users<'d>(documents: &'d Documents, name: &'d str) -> impl Iterator<Item = &'d store::Revision> {
    documents
        .revisions_with_secrets()
        .filter(move |it| version_in(it, name) != 0)
}

pub async fn set(cx: &Context, request: &SetSecretRequest, caller: &dyn Caller) -> Result<()> {
    let short = secret::unqualified(&request.name);
    check_request(short, request)?;

    let name = secret::qualified(short);
    let key = once("secret.set", short, &request.idempotency_key);
    commit(cx, caller.name(), &key, |tx| {
        releases::check_release(tx.documents, "0.7.0", "secrets")?;
        let stored = tx.documents.secrets.get(&name).map(|it| &*it.value);
        let mut head = scoped(&name, stored, request, caller);
        match stored.filter(|_| tx.documents.secret_values.live(&name).next().is_some()) {
            Some(stored) => check_change(tx.documents, stored, &head, caller)?,
            None => check_new(tx.documents, stored, &head, request, caller)?,
        }

        let scope = head.secret_scope.clone().unwrap_or_default();
        let teams = match (scope.shared, head.owner.as_str()) {
            (true, _) => "every team".to_owned(),
            (false, "") => "no team".to_owned(),
            (false, owner) => format!("team {owner}"),
        };
        let mut detail = format!("for {}, and {teams}", scope.hosts.join(", "));
        if let Some(value) = &request.value {
            add_version(tx, &mut head, value, &request.note)?;
            detail = format!("version {}, {detail}", head.latest);
        }
        tx.save(&head, "secret.set", with_reason(detail, &request.note));
        Ok(())
    })
    .await
}

/// No error quotes the request, in which the value may have been pasted into another field.
fn check_request(name: &str, request: &SetSecretRequest) -> Result<(), Invalid> {
    check_name("secret", name)?;
    Invalid::check_length("note", &request.note)?;
    Invalid::check_length("owner", request.owner())?;

    let is_valid = |it: &&String| {
        (VALUE_BYTES_MIN..=VALUE_BYTES_MAX).contains(&it.len()) && !it.contains('\0')
    };
    if let Some(value) = request.value.as_ref().filter(|it| !is_valid(it)) {
        return Err(Invalid::SecretValue(value.len()));
    }
    let is_host = |it: &String| {
        (1..=HOST_BYTES_MAX).contains(&it.len())
            && !it.contains(|c: char| c.is_whitespace() || c.is_control() || c == ',')
    };
    match request.hosts.len() <= HOSTS_MAX && request.hosts.iter().all(is_host) {
        true => Ok(()),
        false => Err(Invalid::SecretHosts(HOSTS_MAX)),
    }
}

/// The secret's head, with the hosts, owner and sharing that the request asks for.
fn scoped(
    name: &str,
    stored: Option<&store::Family>,
    request: &SetSecretRequest,
    caller: &dyn Caller,
) -> store::Family {
    let only_team = caller
        .teams()
        .filter(|it| it.len() == 1)
        .and_then(|it| it.first());
    let mut head = stored.cloned().unwrap_or_else(|| store::Family {
        name: name.to_owned(),
        owner: only_team.cloned().unwrap_or_default(),
        created_ms: now_ms(),
        ..store::Family::default()
    });

    head.owner = request.owner.clone().unwrap_or(head.owner);
    let scope = head.secret_scope.get_or_insert_default();
    scope.shared = request.shared.unwrap_or(scope.shared);
    if !request.hosts.is_empty() {
        let hosts = BTreeSet::from_iter(request.hosts.iter().map(|it| it.to_lowercase()));
        scope.hosts = hosts.into_iter().collect();
    }
    head
}

/// A team's role manages only the secrets that no other team can use.
fn check_team(head: &store::Family, caller: &dyn Caller) -> Result<(), Denied> {
    match caller.teams() {
        Some(teams) if !teams.contains(&head.owner) || is_shared(head) => {
            Err(Denied::OutsideTeam(format!(
                "secret {} is or would be shared, or outside the teams of {}: ask an operator whose role is not limited to a team",
                secret::unqualified(&head.name),
                caller.name()
            )))
        }
        _ => Ok(()),
    }
}

/// `stored` is a secret of this name whose versions are all retired. Old revisions may still refer to it.
fn check_new(
    documents: &Documents,
    stored: Option<&store::Family>,
    head: &store::Family,
    request: &SetSecretRequest,
    caller: &dyn Caller,
) -> Result<()> {
    stored
        .into_iter()
        .chain([head])
        .try_for_each(|it| check_team(it, caller))?;
    if request.value.is_none() || request.hosts.is_empty() {
        return Err(Invalid::NewSecret(secret::unqualified(&head.name).to_owned()).into());
    }
    match documents
        .secrets
        .values()
        .filter(|it| it.value.stable != 0)
        .count()
    {
        ..SECRETS_MAX => Ok(()),
        _ => Err(Refused::TooManySecrets(SECRETS_MAX).into()),
    }
}

fn check_change(
    documents: &Documents,
    stored: &store::Family,
    head: &store::Family,
    caller: &dyn Caller,
) -> Result<()> {
    check_team(stored, caller)?;
    if head == stored {
        return Ok(());
    }
    actor::check(caller.name(), caller.role(), Act::ScopeSecrets).map_err(Denied::Role)?;
    check_team(head, caller)?;

    // A family that uses the secret outside its new scope would go on getting new versions.
    let mut changed = documents.clone();
    let value = std::sync::Arc::new(head.clone());
    changed
        .secrets
        .insert(head.name.clone(), Doc { version: 0, value });
    match users(&changed, &head.name).find_map(|it| refusal(&changed, it)) {
        Some(why) => Err(Refused::SecretUse(format!(
            "a family still uses it otherwise, so change that first. {why}"
        ))
        .into()),
        None => Ok(()),
    }
}

fn add_version(
    tx: &mut Transaction<'_>,
    head: &mut store::Family,
    value: &str,
    note: &str,
) -> Result<()> {
    let documents = tx.documents;
    if documents.secret_values.live(&head.name).count() >= VERSIONS_MAX {
        return Err(Refused::TooManyVersions(
            secret::unqualified(&head.name).to_owned(),
            VERSIONS_MAX,
        )
        .into());
    }

    // The old key, given by mistake, would pass every gate and then be revoked.
    let is_used = users(documents, &head.name).next().is_some();
    if is_used
        && documents
            .secret_values
            .equals(&head.name, head.stable, value)
    {
        let name = secret::unqualified(&head.name);
        return Err(Refused::SecretUse(format!(
            "that is the value of the current version of secret {name} already"
        ))
        .into());
    }

    head.latest += 1;
    let mut state = RevisionState::Validated;
    // No agent could test the version of a secret that no family uses.
    if !is_used && objects::open_rollout(documents, &head.name).is_none() {
        if let Some(replaced) = documents.numbered(&head.name, head.stable) {
            let state = RevisionState::Superseded.into();
            tx.put(&store::Revision {
                state,
                ..replaced.clone()
            });
        }
        (head.stable, head.target, state) = (head.latest, head.latest, RevisionState::Active);
    }

    let version = Overlay {
        name: head.name.clone(),
        secret_id: short_id() + &short_id(),
        ..Overlay::default()
    };
    tx.put(&store::Revision {
        number: head.latest,
        author: tx.actor.to_owned(),
        created_ms: now_ms(),
        note: note.to_owned(),
        state: state.into(),
        ..overlay_to_store(&version)
    });
    let stored = store::SecretValue {
        value: value.to_owned(),
        fingerprints: fingerprint::of(value),
    };
    tx.writes.push(put(
        table::SECRET_VALUE,
        revision_key(&head.name, head.latest),
        0,
        &stored,
    ));
    Ok(())
}

pub async fn retire(
    cx: &Context,
    request: &RetireSecretRequest,
    caller: &dyn Caller,
) -> Result<()> {
    Invalid::check_length("reason", &request.reason)?;
    let (name, number) = (secret::qualified(&request.name), request.version);
    let key = once("secret.retire", &name, &request.idempotency_key);

    commit(cx, caller.name(), &key, |tx| {
        let documents = tx.documents;
        let mut head = lookup::head(documents, &name)?.clone();
        check_team(&head, caller)?;
        if !(1..=head.latest).contains(&number) {
            return Err(
                NotFound::SecretVersion(secret::unqualified(&name).to_owned(), number).into(),
            );
        }
        if !documents.secret_values.has(&name, number) {
            return Ok(());
        }
        check_unused(documents, &head, number)?;

        erase(tx, &name, number);
        if head.stable == number {
            let newest = documents
                .secret_values
                .live(&name)
                .rfind(|it| *it != number);
            head.stable = newest.unwrap_or(0);
            head.target = head.stable;
        }
        tx.save(
            &head,
            "secret.retire",
            with_reason(format!("version {number}"), &request.reason),
        );
        Ok(())
    })
    .await
}

/// Agents may still hold the version, but a new one must be able to get its family's config.
fn check_unused(documents: &Documents, head: &store::Family, number: u64) -> Result<(), Refused> {
    let short = secret::unqualified(&head.name).to_owned();
    if let Some(open) = lookup::open_rollouts(documents, &head.name).next() {
        return Err(Refused::SecretRolling(short, open.id.clone()));
    }

    let is_user =
        |it: &&store::Revision| version_in(it, &head.name) == number || head.stable == number;
    let families = BTreeSet::from_iter(
        users(documents, &head.name)
            .filter(is_user)
            .map(|it| format!("family {}", it.family)),
    );
    match families.is_empty() {
        true => Ok(()),
        false => Err(Refused::SecretInUse(short, number, first_few(families, 5))),
    }
}

/// Keeps the value's fingerprints, so that it stays hidden in what a returning agent reports.
fn erase(tx: &mut Transaction<'_>, name: &str, number: u64) {
    let values = &tx.documents.secret_values;
    let retired = values
        .of(name)
        .rev()
        .filter(|(_, it)| it.value.value.is_empty());
    for (old, doc) in retired.skip(RETIRED_MAX - 1) {
        tx.writes.push(delete(
            table::SECRET_VALUE,
            revision_key(name, old),
            doc.version,
        ));
    }

    for (_, doc) in values.of(name).filter(|it| it.0 == number) {
        let erased = store::SecretValue {
            value: String::new(),
            fingerprints: doc.value.fingerprints.clone(),
        };
        tx.writes.push(put(
            table::SECRET_VALUE,
            revision_key(name, number),
            doc.version,
            &erased,
        ));
    }
}
