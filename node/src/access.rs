//! Token checks on the node, which hold whatever a gateway's flags or version.

use fleet::governance::actor::Role;
use fleet::governance::grants::{Grants, is_signed_in, via_token};
use partition::control::Documents;
use partition::ledger::now_ms;
use proto::cluster_id::ClusterId;
use proto::credential::Credential;
use proto::token::{OPERATOR, OTHER_USER, SCOPED_OPERATOR};
use proto::{edge, store};
use state::control::tokens;

use crate::actor::Actor;
use crate::local::Node;

fn valid_tokens(documents: &Documents) -> impl Iterator<Item = &store::Token> {
    let all = documents.tokens.values().map(|it| &*it.value);
    all.filter(|token| tokens::is_valid(token, now_ms()))
}

fn is_unauthenticated(token: &store::Token) -> bool {
    let mut issuers = token
        .rotations
        .iter()
        .map(|it| &it.by)
        .chain([&token.created_by]);
    issuers.any(|it| it.starts_with("local/"))
}

impl Node {
    /// A cluster requires tokens as long as any of its nodes last started with `--require-tokens`.
    fn requires_tokens(&self, documents: &Documents) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| {
            let mut nodes = documents.nodes.values();
            cluster.config.requires_tokens
                || nodes.any(|node| node.value.requires_tokens && !node.value.removed)
        })
    }

    /// Checks the token that a gateway names in a report. The error goes to the agent.
    pub fn admit_report(&self, report: &edge::Report) -> Result<(), String> {
        let documents = self.control.read();
        let admitted = match report.token.as_str() {
            // The gateway returns an offer that it did not send, perhaps because it closed the connection.
            _ if report.unsent.is_some() => true,
            "" | OTHER_USER => !self.requires_tokens(&documents),
            // An unknown name means that this replica lags; the partition then has the gateway retry an enrolment.
            name => match Credential::named(name) {
                Some(credential) => {
                    !documents.tokens.contains_key(credential.token)
                        || tokens::enrolment(&documents, credential.token)
                            .is_some_and(|found| !credential.is_in(&found.value.revoked))
                }
                None => documents
                    .tokens
                    .get(name)
                    .is_none_or(|token| tokens::is_valid(&token.value, now_ms())),
            },
        };
        admitted
            .then_some(())
            .ok_or_else(|| "a valid agent token is required".to_owned())
    }

    /// The operator that a gateway names, with the role of the stored token if the cluster requires tokens.
    pub fn admit_operator(&self, claimed: Actor) -> Option<Actor> {
        let documents = self.control.read();
        if !self.requires_tokens(&documents) {
            return Some(claimed);
        }
        let token = &documents.tokens.get(&claimed.name)?.value;
        let role = Role::parse(&token.role)?;
        let is_valid = token.kind == OPERATOR && tokens::is_valid(token, now_ms());
        is_valid.then(|| Actor::new(claimed.name, role))
    }

    /// An operator that a gateway names with all its roles. The gateway has verified a signed-in caller; a token's roles
    /// and person are those stored.
    pub fn admit_granted(&self, name: String, grants: &str) -> Option<Actor> {
        if is_signed_in(&name) {
            return Some(Actor::granted(name, Grants::parse(grants)));
        }
        let documents = self.control.read();
        let token = &documents.tokens.get(&name)?.value;
        let name = match token.kind.as_str() {
            SCOPED_OPERATOR => via_token(&token.created_by, &name),
            _ => name,
        };
        tokens::is_valid(token, now_ms()).then(|| Actor::granted(name, Grants::parse(&token.role)))
    }

    /// The name of the agent credential that has this secret.
    pub fn agent_credential(&self, secret: &str) -> Option<String> {
        tokens::credential(&self.control.read(), secret).map(|credential| credential.name())
    }

    /// Whether any admin token is valid.
    pub fn has_admin(&self) -> bool {
        let documents = self.control.read();
        valid_tokens(&documents).any(|token| token.role == "admin")
    }

    /// Whether any admin token is valid, other than the [`Node::unauthenticated_tokens`].
    pub fn has_authenticated_admin(&self) -> bool {
        let documents = self.control.read();
        let mut valid = valid_tokens(&documents);
        valid.any(|token| token.role == "admin" && !is_unauthenticated(token))
    }

    /// The valid tokens that a caller without a token has created or rotated. The name of such a caller proves nothing.
    pub fn unauthenticated_tokens(&self) -> Vec<String> {
        let documents = self.control.read();
        let found = valid_tokens(&documents).filter(|it| is_unauthenticated(it));
        found.map(|token| token.name.clone()).collect()
    }

    /// What gateways need to authenticate requests: one entry for each secret.
    pub(crate) fn tokens(&self) -> edge::Tokens {
        let documents = self.control.read();
        let secrets = documents.tokens.values().flat_map(|token| {
            tokens::secrets(&token.value).map(|(hash, expires_ms)| edge::Token {
                name: token.value.name.clone(),
                kind: token.value.kind.clone(),
                role: token.value.role.clone(),
                secret_hash: hash.to_vec().into(),
                expires_ms,
            })
        });
        let enrolments = tokens::enrolments(&documents).map(|(token, found)| edge::Enrolment {
            token: token.to_owned(),
            key: found.value.key.clone().into(),
            revoked: found.value.revoked.clone().into(),
        });
        // None of these documents is deleted within an incarnation, so the newest version dates the list.
        let versions = documents.tokens.values().map(|token| token.version);
        let changed = versions
            .chain(documents.nodes.values().map(|node| node.version))
            .chain(documents.enrolments.values().map(|found| found.version))
            .max();
        edge::Tokens {
            tokens: secrets.collect(),
            changed: Some(changed.unwrap_or(0)),
            incarnation: documents.cluster_id().map_or(0, ClusterId::incarnation),
            required: Some(self.requires_tokens(&documents)),
            enrolments: Some(edge::Enrolments {
                enrolments: enrolments.collect(),
            }),
        }
    }
}
