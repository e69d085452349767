//! Accepts tokens for a family's roles, and withdraws them. [`fleet::desired_state::AcceptedTokens`] decides what that allows.

use std::collections::{BTreeMap, BTreeSet};

use fleet::desired_state::AcceptedTokens;
use otelconfig::family::check_name;
use partition::control::{Documents, tokens};
use partition::ledger::{delete, delete_any, table};
use proto::token::ENROLMENT;
use proto::{api, store};

use super::error::Result;
use super::releases::check_release;
use super::transaction::{Transaction, commit};
use crate::context::Context;
use crate::documents::accepted_tokens::{self, FIRST_RELEASE};
use crate::documents::refusals::{Invalid, NotFound, Refused};

/// Tokens of one family's roles together. Hosts beyond that can share an enrolment token.
const ACCEPTED_MAX: usize = 20_000;

/// Families that have accepted tokens and do not exist yet.
const FUTURE_FAMILIES_MAX: usize = 1_000;

/// Accepts or withdraws a token. Repeating a request changes nothing.
pub async fn accept(cx: &Context, request: &api::AcceptTokenRequest, actor: &str) -> Result<()> {
    let (name, roles) = (request.name.as_str(), &request.roles);
    if roles.is_empty() {
        return Err(Invalid::NoRoles.into());
    }
    commit(cx, actor, "", |tx| {
        let token = tx.documents.tokens.get(name);
        let token = token.ok_or_else(|| NotFound::Token(name.to_owned()))?;
        let (action, writes) = match request.withdraw {
            true => ("token.withdraw", withdrawal(tx.documents, name, roles)?),
            false => (
                "token.accept",
                acceptance(tx.documents, &token.value, roles)?,
            ),
        };

        tx.writes.extend(writes);
        tx.audit(action, format!("token/{name}"), roles.join(", "));
        Ok(())
    })
    .await
}

/// The writes by which `roles`, each `FAMILY` or `FAMILY/ROLE`, accept a token. The token need not be stored yet.
pub fn acceptance(
    documents: &Documents,
    token: &store::Token,
    roles: &[String],
) -> Result<Vec<store::Write>> {
    let mut writes = change(documents, roles, |accepted, family, role| {
        check_acceptable(documents, token)?;
        check_role(documents, family, role)?;
        accepted.insert(role, &token.name);
        Ok(())
    })?;

    let is_future = |family: &str| !documents.families.contains_key(family);
    let is_written = |family: &str| writes.iter().any(|it| it.key == family.as_bytes());
    let stored = documents.accepted_tokens.iter();
    let others = stored.filter(|(family, _)| is_future(family) && !is_written(family));
    let (unused, used): (Vec<_>, Vec<_>) = others.partition(|(_, it)| it.value.entries.is_empty());

    let named = roles.iter().filter_map(|it| it.split('/').next());
    let named = BTreeSet::from_iter(named.filter(|it| is_future(it) && is_written(it)));
    if used.len() + named.len() > FUTURE_FAMILIES_MAX {
        return Err(Refused::TooManyFutureFamilies(FUTURE_FAMILIES_MAX).into());
    }

    // The epoch is the version of the newest document, so one is only removed together with a write.
    if !writes.is_empty() {
        for (family, doc) in unused {
            writes.push(delete(table::ACCEPTED_TOKENS, family.as_str(), doc.version));
        }
    }
    Ok(writes)
}

/// `FAMILY` alone withdraws the token from each of its roles.
fn withdrawal(documents: &Documents, token: &str, roles: &[String]) -> Result<Vec<store::Write>> {
    change(documents, roles, |accepted, family, role| {
        let is_whole_family = role == AcceptedTokens::EVERY_ROLE;
        if !is_whole_family && accepted.contains(AcceptedTokens::EVERY_ROLE, token) {
            let (token, family) = (token.to_owned(), family.to_owned());
            return Err(Refused::AcceptedByEveryRole { token, family }.into());
        }

        accepted.by_role.retain(|name, tokens| {
            if is_whole_family || name == role {
                tokens.remove(token);
            }
            !tokens.is_empty()
        });
        Ok(())
    })
}

/// Applies `edit` once for each of `roles`, and returns a write for each family that has changed.
fn change(
    documents: &Documents,
    roles: &[String],
    edit: impl Fn(&mut AcceptedTokens, &str, &str) -> Result<()>,
) -> Result<Vec<store::Write>> {
    let mut families = BTreeMap::new();
    for path in roles {
        let (family, role) = parse(path)?;
        let stored = || tokens::accepted(documents, family);
        edit(families.entry(family).or_insert_with(stored), family, role)?;
    }

    let mut writes = Vec::new();
    for (family, accepted) in &families {
        check_size(family, accepted)?;
        writes.extend(accepted_tokens::write(documents, family, accepted));
    }
    Ok(writes)
}

fn parse(path: &str) -> Result<(&str, &str), Invalid> {
    let (family, role) = match path.split_once('/') {
        Some((family, role)) => (family, check_name("role", role).map(|()| role)?),
        None => (path, AcceptedTokens::EVERY_ROLE),
    };
    check_name("family", family)?;
    Ok((family, role))
}

fn check_acceptable(documents: &Documents, token: &store::Token) -> Result<(), Refused> {
    check_release(documents, FIRST_RELEASE, "accepted tokens")?;
    match ["agent", ENROLMENT].contains(&token.kind.as_str()) && token.revoked_ms == 0 {
        true => Ok(()),
        false => Err(Refused::NoAgentToken(token.name.clone())),
    }
}

/// Catches a misspelled role, if the family exists.
fn check_role(documents: &Documents, family: &str, role: &str) -> Result<(), NotFound> {
    let Some(latest) = documents.revision(family, 0) else {
        return Ok(());
    };
    let revisions = documents.stable_revision(family).into_iter();
    let mut roles = revisions.chain([&*latest.value]).flat_map(|it| &it.roles);

    match role == AcceptedTokens::EVERY_ROLE || roles.any(|it| it.name == role) {
        true => Ok(()),
        false => Err(NotFound::Role(family.to_owned(), role.to_owned())),
    }
}

fn check_size(family: &str, accepted: &AcceptedTokens) -> Result<(), Refused> {
    let count: usize = accepted.by_role.values().map(|it| it.len()).sum();
    match count > ACCEPTED_MAX {
        true => Err(Refused::TooManyTokens(family.to_owned(), ACCEPTED_MAX)),
        false => Ok(()),
    }
}

/// Accepts the tokens that a family's preview showed and those that its start names. From its first rollout on, the family
/// serves no others.
pub(super) fn stage_start(
    tx: &mut Transaction<'_>,
    family: &store::Family,
    previewed: &[api::RoleToken],
    named: &[String],
) -> Result<()> {
    let documents = tx.documents;
    let mut accepted = tokens::accepted(documents, &family.name);
    let mut audit = |token: &str, path: &str| {
        tx.audit("token.accept", format!("token/{token}"), path);
    };

    for name in named {
        let token = documents.tokens.get(name);
        let token = token.ok_or_else(|| NotFound::Token(name.clone()))?;
        check_acceptable(documents, &token.value)?;
        accepted.insert(AcceptedTokens::EVERY_ROLE, name);
        audit(name, &family.name);
    }
    // The controller records the agents' tokens once the upgrade is complete.
    if documents.node_before(FIRST_RELEASE).is_some() {
        return Ok(());
    }

    for api::RoleToken { role, token, .. } in previewed {
        if !accepted.contains(role, token) {
            accepted.insert(role, token);
            audit(token, &format!("{}/{role}", family.name));
        }
    }
    accepted.enforced |= !accepted_tokens::may_have_agents(documents, family);
    check_size(&family.name, &accepted)?;
    let write = accepted_tokens::write(documents, &family.name, &accepted);
    tx.writes.extend(write);
    Ok(())
}

/// A later family of the same name starts without tokens.
pub(super) fn stage_deletion(tx: &mut Transaction<'_>, family: &str) {
    if tx.documents.accepted_tokens.contains_key(family) {
        tx.writes.push(delete_any(table::ACCEPTED_TOKENS, family));
    }
}

/// For each token, the `FAMILY` or `FAMILY/ROLE` that have accepted it.
pub fn accepted_by(documents: &Documents) -> BTreeMap<&str, Vec<String>> {
    let mut by_token: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (family, accepted) in &documents.accepted_tokens {
        for entry in &accepted.value.entries {
            let path = match entry.role.as_str() {
                AcceptedTokens::EVERY_ROLE => family.clone(),
                role => format!("{family}/{role}"),
            };
            by_token.entry(entry.token.as_str()).or_default().push(path);
        }
    }
    by_token
}
