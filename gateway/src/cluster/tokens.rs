//! Authenticates agents and operators with the token list that the nodes send.

use std::collections::HashMap;
use std::sync::Arc;

use proto::credential::{Credential, is_credential};
use proto::edge;
use proto::token::secret_hash;
use tls::expiry::now_ms;

use super::Cluster;
use crate::link::{Access, Denied, Operator};

/// The newest token list.
#[derive(Default)]
pub struct Valid {
    /// Incarnation of the cluster, and where in its log a token changed last.
    at: (u32, u64),
    /// Keyed by the secret's hash, so the timing of a lookup reveals nothing about the secret.
    by_hash: HashMap<Vec<u8>, edge::Token>,
    /// By the name of their token.
    enrolments: HashMap<String, edge::Enrolment>,
    /// A list has been received.
    is_told: bool,
    /// The cluster requires tokens.
    required: bool,
}

impl Valid {
    /// Returns the state after a node's complete list, or `None` if that list is outdated.
    fn told(&self, tokens: edge::Tokens) -> Option<Valid> {
        let (at, required) = ((tokens.incarnation, tokens.changed()), tokens.required());
        // At the same index, a node may not yet know that another one requires tokens.
        if (at, required) < (self.at, self.required) {
            return None;
        }

        let enrolments = tokens.enrolments.unwrap_or_default().enrolments;
        let enrolments = enrolments.into_iter().map(|it| (it.token.clone(), it));
        let by_hash = tokens
            .tokens
            .into_iter()
            .map(|token| (token.secret_hash.to_vec(), token))
            .collect();
        Some(Valid {
            at,
            by_hash,
            enrolments: enrolments.collect(),
            is_told: true,
            required,
        })
    }
}

#[derive(Clone)]
pub struct Tokens {
    cluster: Arc<Cluster>,
    required: bool,
}

impl Cluster {
    /// With `required`, callers need a token even if the nodes do not demand one.
    pub fn access(self: &Arc<Self>, required: bool) -> Tokens {
        Tokens {
            cluster: self.clone(),
            required,
        }
    }

    /// Sends the counts of denied requests to the control leader, until dropped.
    pub(super) async fn report_denials(self: Arc<Self>) {
        loop {
            tokio::time::sleep(super::SYNC_INTERVAL).await;
            let Some(leader) = self.leader_stream(0) else {
                continue;
            };
            let denials = std::mem::take(&mut *self.denials.lock());
            for denials in denials.into_values() {
                leader.tell(edge::upward::What::Denials(denials)).await;
            }
        }
    }

    /// Streams may call this concurrently. The newest list wins.
    pub(super) fn update_tokens(&self, tokens: &edge::Tokens) {
        self.tokens.rcu(|known| {
            let newer = known.told(tokens.clone());
            newer.map_or_else(|| known.clone(), Arc::new)
        });
    }
}

impl Tokens {
    fn find(&self, bearer: &str) -> Option<edge::Token> {
        let valid = self.cluster.tokens.load();
        let token = valid.by_hash.get(secret_hash(bearer).as_slice())?;
        let in_time = token.expires_ms == 0 || token.expires_ms > now_ms();
        in_time.then(|| token.clone())
    }

    fn credential(&self, bearer: &str) -> Option<String> {
        let valid = self.cluster.tokens.load();
        let issuer = |token: &str| {
            let found = valid.enrolments.get(token)?;
            Some((&found.key[..], &found.revoked[..]))
        };
        Credential::verify(bearer, issuer).map(|credential| credential.name())
    }
}

impl Access for Tokens {
    fn agent(&self, bearer: Option<&str>) -> Result<String, Denied> {
        match bearer {
            Some(bearer) if is_credential(bearer) => self.credential(bearer).ok_or(Denied),
            Some(bearer) => {
                let token = self.find(bearer).filter(|token| token.kind == "agent");
                token.map(|token| token.name).ok_or(Denied)
            }
            None if self.tokens_required() => Err(Denied),
            None => Ok(String::new()),
        }
    }

    fn operator(&self, bearer: Option<&str>) -> Result<Operator, Denied> {
        let token = bearer.and_then(|bearer| self.find(bearer)).ok_or(Denied)?;
        Operator::of_token(&token.name, &token.kind, &token.role)
    }

    fn tokens_required(&self) -> bool {
        self.required || self.cluster.tokens.load().required
    }

    fn denied(&self, listener: &'static str, peer: std::net::IpAddr) {
        self.misused(listener, peer, "");
    }

    fn misused(&self, listener: &'static str, peer: std::net::IpAddr, cause: &'static str) {
        let mut denials = self.cluster.denials.lock();
        let first = || edge::Denials {
            listener: listener.to_owned(),
            peer: peer.to_string(),
            count: 0,
            cause: cause.to_owned(),
        };
        denials.entry((listener, cause)).or_insert_with(first).count += 1;
    }

    fn is_known(&self) -> bool {
        self.cluster.tokens.load().is_told
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Valid are the tokens of these names.
    fn list(incarnation: u32, changed: Option<u64>, names: &[&str]) -> edge::Tokens {
        let token = |name: &&str| edge::Token {
            name: (*name).to_owned(),
            secret_hash: name.as_bytes().to_vec().into(),
            ..edge::Token::default()
        };
        edge::Tokens {
            tokens: names.iter().map(token).collect(),
            changed,
            incarnation,
            required: None,
            enrolments: None,
        }
    }

    /// What is valid after these lists, told in this order.
    fn after(lists: &[edge::Tokens]) -> Vec<String> {
        let mut valid = Valid::default();
        for told in lists {
            valid = valid.told(told.clone()).unwrap_or(valid);
        }
        let mut names: Vec<String> = valid.by_hash.into_values().map(|t| t.name).collect();
        names.sort();
        names
    }

    #[test]
    fn only_a_newer_list_that_says_so_ends_the_token_requirement() {
        let says = |changed, required| edge::Tokens {
            required,
            ..list(0, Some(changed), &[])
        };
        let known = Valid::default().told(says(7, Some(true))).unwrap();
        assert!(known.told(says(7, Some(false))).is_none());
        assert!(!known.told(says(8, Some(false))).unwrap().required);
    }

    #[test]
    fn a_node_that_was_cut_off_does_not_make_a_revoked_token_valid_again() {
        let before = list(1, Some(7), &["admin", "viewer"]);
        let after_revoking = list(1, Some(9), &["viewer"]);
        let told = [before.clone(), after_revoking.clone(), before];
        assert_eq!(after(&told), ["viewer"]);
        // Also where nothing of it is left, or the node has nothing yet.
        assert_eq!(
            after(&[list(1, Some(9), &[]), list(1, Some(7), &["admin"])]),
            [""; 0]
        );
        assert_eq!(after(&[after_revoking, list(0, Some(0), &[])]), ["viewer"]);
    }

    #[test]
    fn a_restored_cluster_begins_anew_and_what_is_left_of_the_one_before_is_not_believed() {
        let (old, restored) = (list(0, Some(900), &["admin"]), list(1, Some(5), &["new"]));
        assert_eq!(after(&[old.clone(), restored.clone()]), ["new"]);
        assert_eq!(after(&[restored, old]), ["new"]);
    }
}
