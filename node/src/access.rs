//! Token checks on the node, which hold whatever a gateway's flags or version.

use fleet::governance::actor::Role;
use proto::cluster_id::ClusterId;
use proto::edge;
use state::control::tokens;

use crate::api::Actor;
use crate::control::Documents;
use crate::ledger::now_ms;
use crate::local::Node;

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
            "" => !self.requires_tokens(&documents),
            // An unknown name means that this replica lags; the partition then has the gateway retry an enrolment.
            name => documents
                .tokens
                .get(name)
                .is_none_or(|token| tokens::is_valid(&token.value, now_ms())),
        };
        admitted
            .then_some(())
            .ok_or_else(|| "a valid enrolment token is required".to_owned())
    }

    /// The operator that a gateway names, with the role of the stored token if the cluster requires tokens.
    pub fn admit_operator(&self, claimed: Actor) -> Option<Actor> {
        let documents = self.control.read();
        if !self.requires_tokens(&documents) {
            return Some(claimed);
        }
        let token = &documents.tokens.get(&claimed.name)?.value;
        let role = Role::parse(&token.role)?;
        tokens::is_valid(token, now_ms()).then_some(Actor { role, ..claimed })
    }

    /// Whether any admin token is valid.
    pub fn has_admin(&self) -> bool {
        let documents = self.control.read();
        documents
            .tokens
            .values()
            .any(|token| token.value.role == "admin" && tokens::is_valid(&token.value, now_ms()))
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
        // Neither kind of document is deleted within an incarnation, so the newest version dates the list.
        let versions = documents.tokens.values().map(|token| token.version);
        let changed = versions
            .chain(documents.nodes.values().map(|node| node.version))
            .max();
        edge::Tokens {
            tokens: secrets.collect(),
            changed: Some(changed.unwrap_or(0)),
            incarnation: documents.cluster_id().map_or(0, ClusterId::incarnation),
            required: Some(self.requires_tokens(&documents)),
        }
    }
}
