//! Creates and revokes operator, agent and enrolment tokens.

use control::{ops, typed};
use fleet::governance::actor::{Role, is_reserved};
use fleet::governance::grants::{Grant, is_signed_in};
use partition::ledger::{act, entry, now_ms, once, put, put_any, table};
use proto::token::{ENROLMENT, OPERATOR, SCOPED_OPERATOR};
use proto::{api, store};
use rand::RngCore;
use tonic::Status;

use crate::Api;
use crate::errors::not_found;
use crate::operations::status;

/// A call that returns a secret can be retried for this long. The retry gets a new secret.
pub(super) const RETRY_WINDOW_MS: u64 = 600_000;

/// 256 random bits, with a prefix that secret scanners can recognise.
pub fn new_secret() -> String {
    let mut bytes = [0u8; 32];
    rand::rng().fill_bytes(&mut bytes);
    format!("muster_{}", hex::encode(bytes))
}

pub(super) fn token_view(t: &store::Token) -> api::Token {
    let (role, team) = t.role.split_once('@').unwrap_or((&t.role, ""));
    api::Token {
        name: t.name.clone(),
        kind: match t.kind.as_str() {
            SCOPED_OPERATOR => OPERATOR.to_owned(),
            kind => kind.to_owned(),
        },
        labels: t.labels.clone(),
        created_ms: t.created_ms,
        expires_ms: t.expires_ms,
        revoked_ms: t.revoked_ms,
        created_by: t.created_by.clone(),
        team: team.to_owned(),
        rotated_ms: t.rotated_ms,
        overlap_until_ms: t
            .retired
            .iter()
            .map(|old| old.expires_ms)
            .max()
            .filter(|end| t.revoked_ms == 0 && *end > now_ms())
            .unwrap_or(0),
        last_admin: false,
        accepted_by: vec![],
        operator_role: Role::parse(role)
            .map(typed::operator_role)
            .unwrap_or_default()
            .into(),
    }
}

/// Validates the `ROLE@TEAM` of a request, if it has one.
fn team_role(request: &api::CreateTokenRequest) -> Result<Option<String>, Status> {
    if request.team_role.is_empty() {
        return Ok(None);
    }
    let grant = request.team_role.parse::<Grant>();
    let grant = grant.map_err(Status::invalid_argument)?;
    match grant.team.is_some() && request.kind == OPERATOR && request.role.is_empty() {
        true => Ok(Some(grant.to_string())),
        false => Err(Status::invalid_argument(
            "team_role is ROLE@TEAM, and replaces the role of an operator token",
        )),
    }
}

/// Validates a request, and returns the token's kind and role as they are stored.
fn kind_and_role(
    request: &api::CreateTokenRequest,
    actor: &str,
) -> Result<(String, String), Status> {
    let invalid = |message: String| Err(Status::invalid_argument(message));
    let (name, kind) = (&request.name, request.kind.as_str());
    if let Err(error) = otelconfig::family::check_name("token", name) {
        return invalid(error.to_string());
    }
    if kind != "agent" && is_reserved(name) {
        return invalid(format!(
            "token name `{name}` is reserved for Muster's own audit events: choose another name"
        ));
    }
    let role = match (kind, request.role.as_str()) {
        ("agent" | ENROLMENT, "") => "",
        ("operator", "" | "viewer") => "viewer",
        ("operator", role @ ("editor" | "approver" | "admin")) => role,
        ("agent" | ENROLMENT, _) => {
            return invalid(format!("{kind} tokens cannot have a role: omit it"));
        }
        ("operator", role) => {
            return invalid(format!(
                "there is no role `{role}`: use viewer, editor, approver or admin"
            ));
        }
        _ => {
            return invalid(format!(
                "there is no token kind `{kind}`: use agent or operator, or enrolment for `muster enroll`"
            ));
        }
    };
    let team_role = team_role(request)?;
    let is_scoped = kind == OPERATOR && (team_role.is_some() || is_signed_in(actor));
    let kind = if is_scoped { SCOPED_OPERATOR } else { kind };
    Ok((
        kind.to_owned(),
        team_role.unwrap_or_else(|| role.to_owned()),
    ))
}

/// Whether `new` repeats the request that created `old`. Its caller never received the first secret.
fn is_retry(old: &store::Token, new: &store::Token) -> bool {
    !new.created_once.is_empty()
        && (&old.created_once, &old.created_by) == (&new.created_once, &new.created_by)
        && (&old.kind, &old.role, &old.labels) == (&new.kind, &new.role, &new.labels)
        && now_ms() < old.created_ms + RETRY_WINDOW_MS
}

impl Api {
    pub(super) async fn issue_token(
        &self,
        request: api::CreateTokenRequest,
        actor: &str,
    ) -> Result<api::CreateTokenResponse, Status> {
        let (kind, role) = kind_and_role(&request, actor)?;
        let detail = match role.as_str() {
            "" if !request.accept.is_empty() => {
                format!(
                    "kind {}, accepted by {}",
                    request.kind,
                    request.accept.join(", ")
                )
            }
            "" => format!("kind {}", request.kind),
            role => format!("kind {}, role {role}", request.kind),
        };
        let (name, secret) = (request.name.as_str(), new_secret());
        let token = store::Token {
            name: request.name.clone(),
            secret_hash: proto::token::secret_hash(&secret).to_vec(),
            labels: request.labels,
            kind,
            role,
            created_ms: now_ms(),
            expires_ms: match request.expires_in_s {
                0 => 0,
                seconds => now_ms().saturating_add(seconds.saturating_mul(1000)),
            },
            created_by: actor.to_owned(),
            created_once: request.idempotency_key,
            ..store::Token::default()
        };
        let version = match self.node.control.read().tokens.get(name) {
            None => 0,
            Some(old) if old.value.revoked_ms != 0 || is_retry(&old.value, &token) => old.version,
            Some(_) => {
                return Err(Status::already_exists(format!(
                    "token `{name}` already exists: revoke it first, or choose another name"
                )));
            }
        };
        let mut writes = vec![put(table::TOKEN, name, version, &token)];
        if token.kind == ENROLMENT {
            // A fresh key keeps the credentials of an earlier, revoked token of this name invalid.
            let enrolment = store::Enrolment {
                key: rand::random::<[u8; 32]>().into(),
                revoked: Vec::new(),
            };
            writes.push(put_any(table::ENROLMENT, name, &enrolment));
        }
        let event = act(actor, "token.create", format!("token/{name}"), detail);

        // Tokens that are created at the same time can name the same family.
        let stored = self.update_control("", |documents| {
            let accepted = ops::tokens::acceptance(documents, &token, &request.accept);
            let writes = [writes.clone(), accepted.map_err(status)?].concat();
            Ok((Some(entry(writes, vec![event.clone()])), ()))
        });
        stored.await?;
        Ok(api::CreateTokenResponse {
            token: Some(self.with_roles(&token)),
            secret,
        })
    }

    pub(super) async fn accept(
        &self,
        request: &api::AcceptTokenRequest,
        actor: &str,
    ) -> Result<api::Token, Status> {
        let accepted = ops::tokens::accept(&self.node, request, actor);
        accepted.await.map_err(status)?;

        let found = self.node.control.read().tokens.get(&request.name).cloned();
        let found = found.ok_or_else(|| not_found("token", &request.name, "tokens list"))?;
        Ok(self.with_roles(&found.value))
    }

    fn with_roles(&self, token: &store::Token) -> api::Token {
        let documents = self.node.control.read();
        let accepted_by = ops::tokens::accepted_by(&documents).remove(token.name.as_str());
        api::Token {
            accepted_by: accepted_by.unwrap_or_default(),
            ..token_view(token)
        }
    }

    pub(super) async fn revoke(
        &self,
        request: &api::RevokeTokenRequest,
        actor: &str,
    ) -> Result<api::Token, Status> {
        let (name, action) = (request.name.as_str(), "token.revoke");
        let found = self.node.control.read().tokens.get(name).cloned();
        let found = found.ok_or_else(|| not_found("token", name, "tokens list"))?;
        if found.value.revoked_ms != 0 {
            return Ok(token_view(&found.value));
        }
        let token = store::Token {
            revoked_ms: now_ms(),
            ..store::Token::clone(&found.value)
        };
        let key = once(action, name, &request.idempotency_key);
        let write = put(table::TOKEN, name, found.version, &token);
        let event = act(actor, action, format!("token/{name}"), String::new());
        self.commit_audited(key, vec![write], event).await?;
        Ok(api::Token {
            last_admin: token.role == "admin" && !self.node.has_admin(),
            ..token_view(&token)
        })
    }
}
