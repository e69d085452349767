//! Writes denied requests to the audit log, within the limits of [`fleet::governance::denials`].

use std::sync::Arc;
use std::time::Duration;

use partition::chain;
use partition::ledger::{act, entry};
use proto::edge::Denials;
use proto::store::Act;

use crate::local::Node;

/// How often the limits reset and the suppressed denials are summarised.
pub const WINDOW: Duration = Duration::from_secs(600);

const ACTION: &str = "access.denied";
/// No token can have this name.
const UNAUTHENTICATED: &str = "(unauthenticated)";
const DETAIL_BYTES_MAX: usize = 300;

impl Node {
    /// Records that an operator lacked the permission for an API method.
    pub async fn audit_forbidden(&self, actor: &str, method: &str, reason: &str) {
        self.denied.forbidden.inc();
        let object = format!("api/{method}");
        if self.denials.lock().admit(actor, &object, 1) {
            self.append_denials(vec![denial(actor, object, reason)])
                .await;
        }
    }

    /// Records requests without a valid token, in the background.
    pub fn audit_unauthenticated(self: &Arc<Self>, listener: &str, peer: &str, count: u64) {
        self.audit_refused_tokens(&Denials {
            listener: listener.to_owned(),
            peer: peer.to_owned(),
            count,
            cause: String::new(),
        });
    }

    /// As [`Node::audit_unauthenticated`]. Each cause gets an event of its own in a window.
    pub fn audit_refused_tokens(self: &Arc<Self>, denials: &Denials) {
        let Denials {
            listener,
            peer,
            count,
            cause,
        } = denials;
        self.denied.unauthenticated.inc_by(*count);
        let reason = match cause.as_str() {
            "" => format!("missing, unknown, expired or revoked token from {peer}"),
            cause => format!("wrong kind of token from {peer}; {cause}"),
        };
        let object = format!("listener/{listener}");
        let key = format!("{object}{cause}");
        if self.denials.lock().admit(UNAUTHENTICATED, &key, *count) {
            let (node, event) = (self.clone(), denial(UNAUTHENTICATED, object, &reason));
            tokio::spawn(async move { node.append_denials(vec![event]).await });
        }
    }

    /// Ends the current window with one event for each actor that had denials suppressed.
    pub(crate) async fn summarise_denials(self: Arc<Self>) {
        let window = std::mem::take(&mut *self.denials.lock());
        let summary = |(actor, count): (String, u64)| {
            let detail = format!(
                "further denials in the last {} minutes: {count}",
                WINDOW.as_secs() / 60
            );
            act(&actor, ACTION, "summary".to_owned(), detail)
        };
        self.append_denials(window.suppressed().map(summary).collect())
            .await;
    }

    async fn append_denials(&self, events: Vec<Act>) {
        if !events.is_empty()
            && let Err(error) = self.control_ledger.propose(entry(vec![], events)).await
        {
            tracing::warn!(error = %chain(&error), "cannot write denied requests to the audit log");
        }
    }
}

fn denial(actor: &str, object: String, reason: &str) -> Act {
    let reason = &reason[..reason.floor_char_boundary(DETAIL_BYTES_MAX)];
    act(actor, ACTION, object, reason.to_owned())
}
