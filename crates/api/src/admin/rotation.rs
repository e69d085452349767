//! Token rotation: a new secret under the same name, so that enrolled agents keep their records.

use fleet::governance::grants::{is_same_person, is_signed_in};
use partition::ledger::{act, entry, now_ms, once, put, table};
use proto::api::{RotateTokenRequest, RotateTokenResponse};
use proto::store;
use proto::token::{OPERATOR, SCOPED_OPERATOR};
use state::control::operators::note_rotation;
use state::control::tokens::{self, RETIRED_MAX};
use tonic::Status;

use super::tokens::{RETRY_WINDOW_MS, new_secret, token_view};
use crate::Api;
use crate::errors::not_found;

const DEFAULT_OVERLAP_S: u64 = 24 * 3600;

impl Api {
    pub(super) async fn rotate(
        &self,
        request: &RotateTokenRequest,
        actor: &str,
    ) -> Result<RotateTokenResponse, Status> {
        let name = request.name.as_str();
        let key = once("token.rotate", name, &request.idempotency_key);
        let is_retry = self.was_committed(&key)?;
        let secret = new_secret();
        let hash = proto::token::secret_hash(&secret);
        // A retry must store its new secret, so it omits the key: storage would skip a write with a key it has seen.
        let stored = self.update_control(if is_retry { "" } else { &key }, |documents| {
            let found = documents.tokens.get(name);
            let found = found.ok_or_else(|| not_found("token", name, "tokens list"))?;
            let token = rotated(&found.value, request, &hash, is_retry)?;
            let mut token = taken_over(token, request, actor)?;
            note_rotation(&mut token, actor, now_ms());
            let detail = format!(
                "overlap {}s",
                request.overlap_s.unwrap_or(DEFAULT_OVERLAP_S)
            );
            let event = act(actor, "token.rotate", format!("token/{name}"), detail);
            let write = put(table::TOKEN, name, found.version, &token);
            Ok((Some(entry(vec![write], vec![event])), ()))
        });
        stored.await?;
        let documents = self.node.control.read();
        let token = documents
            .tokens
            .get(name)
            .filter(|token| token.value.secret_hash == hash);
        let token = token.ok_or_else(|| {
            Status::aborted(format!(
                "token `{name}` was rotated by another request at the same time: try again"
            ))
        })?;
        Ok(RotateTokenResponse {
            token: Some(token_view(&token.value)),
            secret,
        })
    }
}

/// A signed-in user who rotates someone else's operator token learns its secret, so the token then acts as that user.
fn taken_over(
    token: store::Token,
    request: &RotateTokenRequest,
    actor: &str,
) -> Result<store::Token, Status> {
    let is_operator = [OPERATOR, SCOPED_OPERATOR].contains(&token.kind.as_str());
    if !is_operator || !is_signed_in(actor) || is_same_person(&token.created_by, actor) {
        return Ok(token);
    }
    if request.overlap_s != Some(0) {
        return Err(Status::failed_precondition(format!(
            "token `{}` would act as {actor} after this rotation, so its earlier secrets must end: pass --overlap 0s, \
             or create another token",
            token.name
        )));
    }
    Ok(store::Token {
        kind: SCOPED_OPERATOR.to_owned(),
        created_by: actor.to_owned(),
        ..token
    })
}

fn rotated(
    token: &store::Token,
    request: &RotateTokenRequest,
    hash: &[u8],
    is_retry: bool,
) -> Result<store::Token, Status> {
    let refused = |why: &str| Status::failed_precondition(format!("token `{}` {why}", token.name));
    if token.revoked_ms != 0 {
        return Err(refused(
            "is revoked: create it again with `muster tokens create`",
        ));
    }
    if is_retry {
        if token.rotated_once != request.idempotency_key
            || now_ms() >= token.rotated_ms + RETRY_WINDOW_MS
        {
            return Err(refused(
                "was already rotated with this idempotency key: use a new key",
            ));
        }
        // The caller never received the first attempt's secret, so it need not stay valid.
        return Ok(store::Token {
            secret_hash: hash.to_vec(),
            ..token.clone()
        });
    }
    let overlap_ms = request
        .overlap_s
        .unwrap_or(DEFAULT_OVERLAP_S)
        .saturating_mul(1000);
    let lifetime_ms = Some(request.expires_in_s.saturating_mul(1000)).filter(|ms| *ms > 0);
    let next = tokens::rotate(token, hash, overlap_ms, lifetime_ms, now_ms()).ok_or_else(|| {
        refused(&format!("still has {RETIRED_MAX} earlier secrets: wait for one to expire, or end them all with --overlap 0s"))
    })?;
    Ok(store::Token {
        rotated_once: request.idempotency_key.clone(),
        ..next
    })
}
