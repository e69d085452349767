//! Finds the recent time that could still become assumed or unknown. A period that includes it is incomplete.

use proto::store::Link;

use super::Reader;
use crate::leaks::workloads::undecided_since_ms;

impl Reader<'_> {
    /// The oldest last report of any agent that is silent but not yet lost, or whose workload may have vanished.
    pub(super) fn unheard_since_ms(&self) -> Option<u64> {
        let (partition, request, now_ms) = (self.partition, &self.query.request, self.query.now_ms);
        let (snapshot, columns, usages) = (
            partition.snapshot(),
            partition.index().read(),
            partition.usages(),
        );

        let (mut without_counts, mut times_ms) = (Vec::new(), Vec::new());
        for row in columns.agents() {
            // The recorder already waits for the next export of an agent that is sending them.
            let is_silent = row.link == Link::Connected
                && usages
                    .series(row.uid)
                    .is_none_or(|it| now_ms > it.current_until_ms())
                && !row.is_sdk()
                && !row.has_vanished();
            let left_ms = undecided_since_ms(row, partition.lost_after_ms(), now_ms);
            let is_wanted = || {
                let agent = self.query.scope.agent(row, &snapshot);
                agent.is_subject_to(0)
                    && (request.family.is_empty() || request.family == agent.owner.family)
                    && request.selector.as_ref().is_none_or(|it| it.matches(row))
            };

            if (is_silent || left_ms.is_some()) && is_wanted() {
                without_counts.extend(is_silent.then_some(row.uid));
                times_ms.extend(left_ms);
            }
        }
        drop((columns, usages));

        without_counts.sort_unstable();
        times_ms
            .into_iter()
            .chain(partition.seen_ms(&without_counts))
            .min()
    }
}
