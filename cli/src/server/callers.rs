//! Limits for each operator, so that none of them can use up what all share.

use std::collections::HashMap;
use std::sync::Arc;

use api::PreviewQuota;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use gateway::heartbeat;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

use super::middleware::caller_and_method;

/// Operators that are remembered. Beyond it, those without an open call are forgotten.
const CALLERS_MAX: usize = 10_000;

/// How many calls of this method one operator may have open.
fn calls_max(method: &str) -> Option<usize> {
    match method {
        // A pipeline may wait for the rollouts of all its families.
        "WatchRollout" => Some(1000),
        // Each holds a blocking thread for as long as its client does not read.
        "VerifyAudit" | "ExportAudit" | "ExportCertificate" => Some(32),
        "ExportPeriodCertificate" => Some(4),
        "Preview" | "StartRollout" | "UndoRollout" | "Apply" => Some(100),
        _ => method.starts_with("Watch").then_some(100),
    }
}

#[derive(Default)]
struct Caller {
    /// By method.
    calls: HashMap<String, Arc<Semaphore>>,
    previews: PreviewQuota,
}

/// The usage of each operator, by name.
#[derive(Clone, Default)]
pub struct Callers(Arc<Mutex<HashMap<String, Caller>>>);

impl Callers {
    fn admit(
        &self,
        name: &str,
        method: &str,
        limit: usize,
    ) -> Result<(OwnedSemaphorePermit, PreviewQuota), Status> {
        let mut callers = self.0.lock();
        if callers.len() >= CALLERS_MAX {
            let is_open = |calls: &Arc<Semaphore>| Arc::strong_count(calls) > 1;
            callers.retain(|_, caller| caller.calls.values().any(is_open));
        }
        let caller = callers.entry(name.to_owned()).or_default();
        let calls = caller.calls.entry(method.to_owned());
        let calls = calls.or_insert_with(|| Arc::new(Semaphore::new(limit)));
        let permit = calls.clone().try_acquire_owned().map_err(|_| {
            Status::resource_exhausted(format!(
                "{name} has {limit} {method} calls open, which is the limit for one operator: end some of them first"
            ))
        })?;
        Ok((permit, caller.previews.clone()))
    }
}

/// Counts a call until its response ends, charges its previews to the caller, and gives a watch its heartbeat.
pub async fn limit(State(callers): State<Callers>, request: Request, next: Next) -> Response {
    let (actor, method) = caller_and_method(&request);
    let Some((actor, limit)) = actor.zip(calls_max(&method)) else {
        return next.run(request).await;
    };
    let (permit, previews) = match callers.admit(&actor.name, &method, limit) {
        Ok(admitted) => admitted,
        Err(status) => return status.into_http(),
    };
    let response = previews.scope(next.run(request)).await;
    // A trailers-only response must keep its empty body.
    match response.headers().contains_key(Status::GRPC_STATUS) {
        true => response,
        false => {
            response.map(|body| heartbeat::stream(body, heartbeat::can_repeat(&method), permit))
        }
    }
}
