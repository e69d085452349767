//! Notices a managed collector that exports nothing. It is healthy and converged, so nothing else would show it.

use otelconfig::judge::restart::is_idle;
use otelconfig::read::model::Config;
use otelconfig::value::Value;
use primitives::digest::Digest;
use primitives::memo::Memo;
use proto::store::{self, DeliveryState};

use super::Evaluator;

/// Whether a delivery exports nothing, by its hash.
static WITHOUT_EXPORTER: Memo<bool> = Memo::new(16_384);

impl Evaluator<'_> {
    /// Judges the agent once a delivery is applied, and again whenever its effective config changes.
    pub(super) fn check_exports(&mut self) {
        let has_news = self.merged.status || self.merged.effective.is_some();
        let delivery = self.agent.delivery.as_ref();
        let Some(delivery) = delivery.filter(|it| has_news && it.state() == DeliveryState::Applied)
        else {
            return;
        };
        // Most deliveries export, and every host may have another effective config to parse.
        self.agent.exports_nothing = self.delivers_no_exporter(delivery) == Some(true)
            && self.running().is_some_and(|it| it.exports_nothing);
    }

    /// `None` if its config is no longer stored.
    fn delivers_no_exporter(&self, delivery: &store::Delivery) -> Option<bool> {
        WITHOUT_EXPORTER.try_get_or(Digest::from_slice(&delivery.hash)?, || {
            let config = (self.ctx.config)(delivery)?.merged()?;
            Some((exports_nothing(&config), 1))
        })
    }
}

pub(super) fn exports_nothing(config: &Value) -> bool {
    is_idle(config) && !Config::of(config).hides_pipelines()
}
