//! Server streams that poll this node and send what has changed.

use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use tokio::sync::Semaphore;
use tonic::Status;

use super::Api;

const PERIOD: Duration = Duration::from_secs(1);
/// A third of the 60 s after which load balancers typically close an idle connection.
pub(super) const HEARTBEAT: Duration = Duration::from_secs(20);
const WATCHES_MAX: usize = 1000;
static WATCHES: Semaphore = Semaphore::const_new(WATCHES_MAX);

pub(super) type Watch<T> = BoxStream<'static, Result<T, Status>>;

impl Api {
    /// Yields immediately and then once per [`PERIOD`]. Fails once this node stops leading the control group.
    pub(super) fn ticks(&self) -> Result<Watch<Api>, Status> {
        let permit = WATCHES.try_acquire().map_err(|_| {
            Status::resource_exhausted(format!(
                "{WATCHES_MAX} watches are open: close some, or poll instead"
            ))
        })?;
        let start = (self.clone(), permit, Duration::ZERO);
        let ticks = futures::stream::try_unfold(start, |(api, permit, delay)| async move {
            tokio::time::sleep(delay).await;
            match api.node.leads() {
                true => Ok(Some((api.clone(), (api, permit, PERIOD)))),
                false => Err(Status::unavailable(
                    "the control group's leader changed: watch again",
                )),
            }
        });
        Ok(ticks.boxed())
    }

    /// Polls `read`, and streams its first result and every result that differs from the previous one.
    pub(super) fn changes<T, F>(
        &self,
        read: impl FnMut(Api) -> F + Send + 'static,
    ) -> Result<Watch<T>, Status>
    where
        T: Clone + PartialEq + Send + 'static,
        F: Future<Output = Result<T, Status>> + Send + 'static,
    {
        let mut last = None;
        let changed = self.ticks()?.and_then(read).try_filter(move |value| {
            std::future::ready(last.replace(value.clone()).as_ref() != Some(value))
        });
        Ok(changed.boxed())
    }
}
