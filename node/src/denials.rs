//! Writes denied requests to the audit log, within the limits of [`fleet::governance::denials`].

use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use fleet::governance::denials::Window;
use prometheus_client::metrics::counter::Counter;
use proto::store::Act;

use crate::ledger::{act, entry};
use crate::local::Node;
use crate::partition::chain;

/// How often the limits reset and the suppressed denials are summarised.
pub const WINDOW: Duration = Duration::from_secs(600);

const ACTION: &str = "access.denied";
/// No token can have this name.
const UNAUTHENTICATED: &str = "(unauthenticated)";
const DETAIL_BYTES_MAX: usize = 300;

/// Denied requests since the start, including those that the audit log only summarises.
#[derive(Clone, Default)]
pub(crate) struct Totals {
    pub forbidden: Counter,
    pub unauthenticated: Counter,
}

impl Node {
    /// Records that an operator lacked the permission for an API method.
    pub async fn audit_forbidden(&self, actor: &str, method: &str, reason: &str) {
        self.denied.forbidden.inc();
        if let Some(event) = self.denial(actor, format!("api/{method}"), reason, 1) {
            self.append_denials(vec![event]).await;
        }
    }

    /// Records requests without a valid token, in the background.
    pub fn audit_unauthenticated(self: &Arc<Self>, listener: &str, peer: &str, count: u64) {
        self.denied.unauthenticated.inc_by(count);
        let reason = format!("missing, unknown, expired or revoked token from {peer}");
        if let Some(event) = self.denial(
            UNAUTHENTICATED,
            format!("listener/{listener}"),
            &reason,
            count,
        ) {
            let node = self.clone();
            tokio::spawn(async move { node.append_denials(vec![event]).await });
        }
    }

    /// Ends the current window with one event for each actor that had denials suppressed.
    pub(crate) async fn summarise_denials(self: Arc<Self>) {
        let window = std::mem::take(&mut *self.denial_window());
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

    fn denial(&self, actor: &str, object: String, reason: &str, count: u64) -> Option<Act> {
        let admitted = self.denial_window().admit(actor, &object, count);
        let reason = &reason[..reason.floor_char_boundary(DETAIL_BYTES_MAX)];
        admitted.then(|| act(actor, ACTION, object, reason.to_owned()))
    }

    fn denial_window(&self) -> MutexGuard<'_, Window> {
        self.denials.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn append_denials(&self, events: Vec<Act>) {
        if !events.is_empty()
            && let Err(error) = self.control_ledger.propose(entry(vec![], events)).await
        {
            tracing::warn!(error = %chain(&error), "cannot write denied requests to the audit log");
        }
    }
}
