//! Limits the collector runs of one API call, so that it cannot occupy the server's collectors.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use super::{Otelcol, RUNS_MAX};

/// Validations and leak tests together. Cached results do not count.
const CALL_RUNS_MAX: usize = 512;

struct Allowance {
    left: Semaphore,
    /// Keeps the call's runs from filling the queue in front of other calls'.
    queued: Arc<Semaphore>,
}

tokio::task_local! {
    static CURRENT: Allowance;
}

/// The right to run one collector.
pub(super) struct Turn<'a> {
    _shared: Option<SemaphorePermit<'a>>,
    _own: Option<OwnedSemaphorePermit>,
}

/// Runs an API call with its own allowance.
pub async fn limit_runs<T>(call: impl Future<Output = T>) -> T {
    let allowance = Allowance {
        left: Semaphore::new(CALL_RUNS_MAX),
        queued: Arc::new(Semaphore::new(RUNS_MAX)),
    };
    CURRENT.scope(allowance, call).await
}

/// Charges one run to the running call. The error says why the run must not start.
pub(super) fn charge() -> Result<(), String> {
    match CURRENT.try_with(|it| it.left.forget_permits(1)) {
        Ok(0) => Err(format!(
            "one request may start {CALL_RUNS_MAX} collector runs: send fewer families or rows at a time"
        )),
        _ => Ok(()),
    }
}

impl Otelcol {
    pub(super) async fn turn(&self) -> Turn<'_> {
        let own = match CURRENT.try_with(|it| it.queued.clone()) {
            Ok(queued) => queued.acquire_owned().await.ok(),
            Err(_) => None,
        };
        Turn {
            _shared: self.turns.acquire().await.ok(),
            _own: own,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Verdict;
    use super::*;

    #[tokio::test]
    async fn runs_beyond_the_limit_of_a_call_are_not_validated() {
        let (otelcol, config) = (Otelcol::new(vec![], vec![]), Default::default());
        let binary = "/bin/true".parse().unwrap();
        let call = async {
            (1..CALL_RUNS_MAX).try_for_each(|_| charge()).unwrap();
            let last = otelcol.validate(&binary, &config, &[]).await;
            (last, otelcol.validate(&binary, &config, &[]).await)
        };
        let (last, excess) = limit_runs(call).await;
        assert_eq!(last, Verdict::Sound);
        assert!(matches!(excess, Verdict::NotValidated(why) if why.contains("512 collector runs")));
        assert_eq!(
            limit_runs(otelcol.validate(&binary, &config, &[])).await,
            Verdict::Sound
        );
    }
}
