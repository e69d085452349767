//! The views of rollouts that all lists and watches share, so that their cost does not grow with the readers.

use std::collections::BTreeMap;
use std::sync::Arc;

use control::context::status::RolloutCounts;
use control::documents::lookup;
use control::rollout::{counts, window};
use partition::client::Batch;
use partition::client::rollouts::CountLate;
use partition::control::Documents;
use partition::ledger::now_ms;
use proto::{api, store};

use crate::view_cache::{Source, View};
use crate::{Api, heavy};

/// A view is shared for this long, and for longer with each open rollout.
const KEPT_MS: u64 = 250;
const KEPT_MS_PER_ROLLOUT: u64 = 4;
/// Ages are rounded down to this, so that a watch does not send a view only because it has aged.
const AGE_STEP_MS: u64 = 5_000;

/// What a view needs from the partitions.
pub(super) struct Figures {
    /// By ID: of the rollout itself, or of the children of an overlay's.
    pub counted: BTreeMap<String, Arc<RolloutCounts>>,
    pub window: Option<store::Window>,
    pub late: u64,
}

fn source(documents: &Documents, id: &str) -> Option<Source> {
    let doc = documents.rollouts.get(id)?;
    let (family, to) = (&doc.value.family, doc.value.to);
    let revisions =
        lookup::is_open(&doc.value).then(|| [to, documents.original_number(family, to)]);
    let approved = revisions
        .into_iter()
        .flatten()
        .filter_map(|it| Some(documents.revision(family, it)?.version))
        .max();
    Some((doc.value.clone(), [doc.version, approved.unwrap_or(0)]))
}

impl Api {
    /// With `is_live`, a family's members are counted now. An overlay's children always use the controller's last pass.
    pub(super) fn figures<'a>(
        &'a self,
        batch: &'a Batch,
        stored: &'a store::Rollout,
        is_live: bool,
    ) -> impl FnOnce() -> Figures {
        let (cx, is_family) = (&self.node, stored.overlay.is_none());
        let own = is_family.then(|| counts::ask(cx, batch, stored, is_live));
        let window = (is_family && stored.prepared && stored.window.is_none())
            .then(|| window::ask(cx, batch, stored));
        let late = lookup::is_open(stored).then(|| batch.gather(cx, CountLate(stored.id.clone())));
        move || Figures {
            counted: own.map_or_else(
                || self.count_children(batch, stored),
                |it| [(stored.id.clone(), it())].into(),
            ),
            window: window.map(|it| it()).or_else(|| {
                stored
                    .window
                    .clone()
                    .filter(|_| is_family && stored.prepared)
            }),
            late: late.map_or(stored.late, |it| it().into_iter().sum()),
        }
    }

    fn count_children(
        &self,
        batch: &Batch,
        parent: &store::Rollout,
    ) -> BTreeMap<String, Arc<RolloutCounts>> {
        let children = Vec::from_iter(
            self.node
                .control
                .read()
                .rollouts
                .children(parent)
                .map(|it| it.value.clone()),
        );
        let asked = Vec::from_iter(
            children
                .iter()
                .map(|it| (it.id.clone(), counts::ask(&self.node, batch, it, false))),
        );
        asked
            .into_iter()
            .map(|(id, counted)| (id, counted()))
            .collect()
    }

    /// In the same order. A view has every write to its rollout that was committed before this call.
    pub(super) async fn shared_views(&self, ids: &[String]) -> Vec<api::Rollout> {
        let (sources, since_ms) = {
            let documents = self.node.control.read();
            let kept_ms = KEPT_MS + KEPT_MS_PER_ROLLOUT * documents.rollouts.open().count() as u64;
            (
                Vec::from_iter(ids.iter().filter_map(|id| source(&documents, id))),
                now_ms().saturating_sub(kept_ms),
            )
        };
        let mut found = vec![None; sources.len()];
        // `find` queues the missing views, so the next reader that gets the lock builds them all in one batch.
        if !self.views.find(&sources, since_ms, &mut found) {
            let _building = self.views.building.lock().await;
            while !self
                .views
                .find(&sources, since_ms.min(now_ms()), &mut found)
            {
                heavy::run(|| self.build_views(since_ms));
            }
        }
        let aged = |view: Arc<View>| api::Rollout {
            counts_age_ms: now_ms().saturating_sub(view.counted_ms) / AGE_STEP_MS * AGE_STEP_MS,
            ..view.shown.clone()
        };
        found.into_iter().flatten().map(aged).collect()
    }

    /// Builds those that are wanted in one round trip, and drops those from before `since_ms`.
    fn build_views(&self, since_ms: u64) {
        let (wanted, batch) = (
            std::mem::take(&mut *self.views.wanted.lock()),
            Batch::default(),
        );
        let asked = Vec::from_iter(
            wanted
                .values()
                .map(|(stored, _)| self.figures(&batch, stored, false)),
        );
        self.views
            .by_id
            .lock()
            .retain(|_, it| it.built_ms >= since_ms);
        for ((id, (stored, versions)), figures) in wanted.iter().zip(asked) {
            let mut counted_ms = now_ms();
            let shown = self.with_unreadable(stored, || {
                let figures = figures();
                counted_ms = figures
                    .counted
                    .values()
                    .fold(counted_ms, |oldest, it| oldest.min(it.at_ms));
                self.describe(stored, figures)
            });
            self.views.by_id.lock().insert(
                id.clone(),
                Arc::new(View {
                    versions: *versions,
                    built_ms: now_ms(),
                    counted_ms,
                    shown,
                }),
            );
        }
    }
}
