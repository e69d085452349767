//! What an agent's effective config says by itself. Agents with the same config share one parse of it.

use std::sync::Arc;

use otelconfig::add::sensitive::exits::{Exits, counters};
use otelconfig::read::host::outline;
use otelconfig::value::Value;
use primitives::digest::Digest;
use primitives::memo::Memo;

use super::Evaluator;
use super::exports::exports_nothing;
use crate::inventory::effective_key;
use crate::partition::body;

/// The longest outline in an agent's record. That is about 25 pipelines.
const OUTLINE_BYTES_MAX: usize = 4 << 10;

/// It is enough for two revisions with the most rows of variables.
static RUNNING: Memo<Arc<Running>> = Memo::new(4_096);

/// The facts of one effective config.
pub(super) struct Running {
    pub exports_nothing: bool,
    /// `None` if its pipelines cannot be read.
    pub exits: Option<Exits>,
    pub counters: Vec<u32>,
    /// Its pipelines as YAML. It is empty if they cannot be read or are too long.
    pub outline: String,
}

impl Running {
    fn of(config: &Value) -> Self {
        let outline = outline(config).map(|it| proto::yaml::to_yaml(&it));
        let outline = outline.filter(|it| it.len() <= OUTLINE_BYTES_MAX);
        Running {
            exports_nothing: exports_nothing(config),
            exits: Exits::of(config),
            counters: counters(config),
            outline: outline.unwrap_or_default(),
        }
    }
}

impl Evaluator<'_> {
    /// `None` if the agent has no effective config that can be read.
    pub(super) fn running(&self) -> Option<Arc<Running>> {
        self.shared(&RUNNING, &[], |it| Some(Arc::new(Running::of(it))))
    }

    /// Judges the effective config, unless the cache has the result for the same config and `inputs`.
    pub(super) fn shared<T: Clone>(
        &self,
        cache: &Memo<T>,
        inputs: &[&[u8]],
        judge: impl FnOnce(&Value) -> Option<T>,
    ) -> Option<T> {
        let effective = Some(effective_key(&self.agent)).filter(|it| !it.is_empty())?;
        let key = Digest::of(
            "muster.local.v1",
            &[inputs, &[effective.as_bytes()]].concat(),
        );
        cache.try_get_or(key, || Some((judge(&self.effective_config()?)?, 1)))
    }

    /// A Supervisor reports none if the merged config has not changed, as when a local file undoes the whole change.
    fn effective_config(&self) -> Option<Value> {
        let message = self.report.message.as_deref();
        match message.and_then(|it| it.effective_config.as_ref()?.config_map.as_ref()) {
            Some(reported) => super::effective::document(reported),
            None => body::merged(self.agent.effective.as_ref()?, self.ctx.body),
        }
    }
}
