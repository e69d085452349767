//! The lifetime of token secrets: expiry, revocation and rotation. Also which tokens a family accepts.

use std::sync::Arc;

use fleet::desired_state::AcceptedTokens;
use foldhash::HashMap;
use proto::credential::Credential;
use proto::store::{self, Enrolment, RetiredSecret, Token};
use proto::token::ENROLMENT;

use super::{Doc, Documents};

/// Replaced secrets of one token that can be valid at once.
pub const RETIRED_MAX: usize = 4;

/// Tokens by the hashes of their secrets.
#[derive(Clone, Default)]
pub struct Index(HashMap<Box<[u8]>, Arc<Token>>);

impl Index {
    /// Follows a token that is added, replaced or removed.
    pub(super) fn replace(&mut self, old: Option<&Token>, new: Option<&Arc<Token>>) {
        for (hash, _) in old.into_iter().flat_map(secrets) {
            self.0.remove(hash);
        }
        if let Some(token) = new {
            self.0
                .extend(secrets(token).map(|(hash, _)| (hash.into(), token.clone())));
        }
    }

    /// The token that accepts the secret with this hash now.
    pub fn find(&self, hash: &[u8], now_ms: u64) -> Option<&Arc<Token>> {
        self.0
            .get(hash)
            .filter(|token| accepts(token, hash, now_ms))
    }
}

/// The hash and expiry (0: never) of each secret. A revoked token has none.
pub fn secrets(token: &Token) -> impl Iterator<Item = (&[u8], u64)> {
    let retired = token
        .retired
        .iter()
        .map(|old| (old.hash.as_slice(), old.expires_ms));
    let current = std::iter::once((token.secret_hash.as_slice(), token.expires_ms));
    current.chain(retired).filter(|_| token.revoked_ms == 0)
}

fn valid_secrets(token: &Token, now_ms: u64) -> impl Iterator<Item = (&[u8], u64)> {
    secrets(token).filter(move |(_, expires_ms)| *expires_ms == 0 || *expires_ms > now_ms)
}

/// Whether any secret of the token works now.
pub fn is_valid(token: &Token, now_ms: u64) -> bool {
    valid_secrets(token, now_ms).next().is_some()
}

/// Whether the secret with this hash works now.
pub fn accepts(token: &Token, hash: &[u8], now_ms: u64) -> bool {
    valid_secrets(token, now_ms).any(|(known, _)| known == hash)
}

/// What verifies the credentials of an enrolment token. They outlive its expiry and rotation, but not its revocation.
pub fn enrolment<'d>(documents: &'d Documents, name: &str) -> Option<&'d Doc<Enrolment>> {
    let token = &documents.tokens.get(name)?.value;
    let found = documents.enrolments.get(name);
    found.filter(|_| token.kind == ENROLMENT && token.revoked_ms == 0)
}

/// Every [`enrolment`], with its token's name.
pub fn enrolments(documents: &Documents) -> impl Iterator<Item = (&str, &Doc<Enrolment>)> {
    let names = documents.enrolments.keys();
    names.filter_map(|name| Some((name.as_str(), enrolment(documents, name)?)))
}

/// The agent credential of this secret, if it is valid.
pub fn credential<'s>(documents: &Documents, secret: &'s str) -> Option<Credential<'s>> {
    Credential::verify(secret, |token| {
        let found = &enrolment(documents, token)?.value;
        Some((found.key.as_slice(), found.revoked.as_slice()))
    })
}

/// The tokens that a family's roles have accepted.
pub fn accepted(documents: &Documents, family: &str) -> AcceptedTokens {
    let mut accepted = AcceptedTokens::default();
    if let Some(Doc { value: stored, .. }) = documents.accepted_tokens.get(family) {
        accepted.enforced = stored.enforced;
        for entry in &stored.entries {
            accepted.insert(&entry.role, &entry.token);
        }
    }
    accepted
}

pub fn accepted_to_store(accepted: &AcceptedTokens) -> store::AcceptedTokens {
    let entries = accepted.by_role.iter().flat_map(|(role, tokens)| {
        tokens.iter().map(|token| store::accepted_tokens::Entry {
            role: role.clone(),
            token: token.clone(),
        })
    });
    store::AcceptedTokens {
        enforced: accepted.enforced,
        entries: entries.collect(),
    }
}

/// The token with a new secret, by default of the same lifetime as the last. Earlier secrets end with the overlap at the
/// latest. None: more than [`RETIRED_MAX`] of them would be valid.
pub fn rotate(
    token: &Token,
    hash: &[u8],
    overlap_ms: u64,
    lifetime_ms: Option<u64>,
    now_ms: u64,
) -> Option<Token> {
    let overlap_end = now_ms.saturating_add(overlap_ms);
    let retired: Vec<_> = valid_secrets(token, now_ms)
        .filter(|_| overlap_ms > 0)
        .map(|(hash, expires_ms)| RetiredSecret {
            hash: hash.to_vec(),
            expires_ms: if expires_ms == 0 {
                overlap_end
            } else {
                expires_ms.min(overlap_end)
            },
        })
        .collect();
    let issued_ms = token.created_ms.max(token.rotated_ms);
    let same_lifetime = (token.expires_ms != 0).then(|| token.expires_ms.saturating_sub(issued_ms));
    (retired.len() <= RETIRED_MAX).then(|| Token {
        secret_hash: hash.to_vec(),
        expires_ms: lifetime_ms
            .or(same_lifetime)
            .map_or(0, |lifetime| now_ms.saturating_add(lifetime)),
        retired,
        rotated_ms: now_ms,
        // A late retry of the creation must not undo the rotation.
        created_once: String::new(),
        ..token.clone()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token() -> Token {
        Token {
            secret_hash: vec![1],
            created_ms: 100,
            expires_ms: 1_100,
            ..Token::default()
        }
    }

    #[test]
    fn both_secrets_work_during_the_overlap_and_the_lifetime_restarts() {
        let rotated = rotate(&token(), &[2], 50, None, 500).unwrap();
        let works = |now_ms| [1, 2].map(|hash| accepts(&rotated, &[hash], now_ms));
        assert_eq!(
            [549, 550, 1_499, 1_500].map(works),
            [[true, true], [false, true], [false, true], [false, false]]
        );
        assert!(!is_valid(
            &Token {
                revoked_ms: 510,
                ..rotated
            },
            520
        ));
    }

    #[test]
    fn the_index_follows_rotation_expiry_and_revocation() {
        let mut documents = crate::control::Documents::default();
        let mut store = |token: &Token, now_ms| {
            let bytes = prost::Message::encode_to_vec(token);
            documents.take(crate::ledger::table::TOKEN, b"name", Some((1, bytes)));
            [1, 2].map(|hash| documents.token_index.find(&[hash], now_ms).is_some())
        };
        assert_eq!(store(&token(), 500), [true, false]);
        let rotated = rotate(&token(), &[2], 50, None, 500).unwrap();
        assert_eq!(store(&rotated, 549), [true, true]);
        assert_eq!(store(&rotated, 550), [false, true]);
        let revoked = Token {
            revoked_ms: 510,
            ..rotated
        };
        assert_eq!(store(&revoked, 520), [false, false]);
        assert!(documents.token_index.0.is_empty());
    }

    #[test]
    fn an_overlap_never_extends_a_secret() {
        for now_ms in [1_000, 1_200] {
            let rotated = rotate(&token(), &[2], 5_000, None, now_ms).unwrap();
            assert!(!accepts(&rotated, &[1], 1_200) && accepts(&rotated, &[2], 1_200));
        }
    }

    #[test]
    fn overlapping_secrets_are_limited_and_a_zero_overlap_ends_them_all() {
        let full = (2..6).fold(token(), |token, hash| {
            rotate(&token, &[hash], 50, None, 500).unwrap()
        });
        assert_eq!(rotate(&full, &[9], 50, None, 500), None);
        assert_eq!(rotate(&full, &[9], 0, None, 500).unwrap().retired, []);
    }
}
