//! Decides under which names an agent is on the roster, and whether Muster knows its time or assumes it.

use fleet::protection::Compliance;
use fleet::protection::roster::lasting_workload;
use partition::Partition;
use proto::store::{Link, Standing};
use state::inventory::Row;

use super::agents::{REGISTRATION_MS, earliest};
use super::{Tracked, Tracker};
use crate::leaks::examiner::Examined;
use crate::leaks::matches;
use crate::leaks::recorder::roster::Listing;
use crate::survey::scope;

impl Tracked {
    pub(super) fn standing(&self) -> Option<Standing> {
        self.listed.first().map(|it| it.standing)
    }
}

impl Tracker {
    /// `opened_ms` is where the agent's undivided time began before this change.
    pub(super) fn list(
        &mut self,
        partition: &Partition,
        row: &Row,
        (scoped, examined): (&scope::Agent<'_>, &Examined<'_>),
        agent: &mut Tracked,
        opened_ms: Option<u64>,
    ) {
        let is_unassigned_and_idle = agent.group.family.is_empty() && examined.verdict.is_none();
        let is_in_scope = !matches!(
            examined.compliance,
            Compliance::NoCollector | Compliance::NotSelected
        ) && !is_unassigned_and_idle;

        if examined.compliance == Compliance::NotSelected {
            return self.leave_scope(row, agent);
        }

        // An agent can come and go between two passes.
        let is_new = agent.listed.is_empty();
        let is_connected = row.link == Link::Connected && !row.has_vanished();
        if is_connected || is_new && opened_ms.is_some_and(|it| it < row.link_since_ms) {
            let wanted = listings(row, agent, is_in_scope.then_some(Standing::Reported));
            let mut since_ms = opened_ms.filter(|_| is_new).unwrap_or(self.now_ms);

            // Its time can begin with its uid, long before anything that it has reported.
            let reported_ms = earliest(row.first_seen_ms, [row.started_ms]);
            if is_new && is_in_scope && since_ms + REGISTRATION_MS < reported_ms {
                let assumed = listings(row, agent, Some(Standing::Assumed));
                self.roster.update(&mut agent.listed, assumed, since_ms);
                since_ms = reported_ms;
            }
            self.roster.update(&mut agent.listed, wanted, since_ms);
        }

        if !is_connected {
            // A pod whose collector was stopped has no stop to report, so over HTTP it leaves unnoticed.
            let is_stopped_pod = row.stopped
                && row.link == Link::Lost
                && scoped.is_subject_to(0)
                && lasting_workload(row).is_some();
            let is_assumed = is_in_scope && row.may_run_unseen() || is_stopped_pod;
            let at_ms = match agent.standing() {
                Some(Standing::Assumed | Standing::LeftScope) => self.now_ms,
                _ if is_assumed => row
                    .heard_ms(partition.lost_after_ms())
                    .max(agent.exported_ms)
                    .max(self.first_ms),
                _ => row.left_ms(),
            };
            let wanted = listings(row, agent, is_assumed.then_some(Standing::Assumed));
            self.roster.update(&mut agent.listed, wanted, at_ms);
        }
    }

    /// An agent that was in scope stays listed, in the family that it had then.
    fn leave_scope(&mut self, row: &Row, agent: &mut Tracked) {
        let mut since_ms = self.now_ms;
        let listing = |name: String| {
            let before = match (agent.listed.first(), self.roster.left_scope(&name)) {
                (Some(own), _) => own.as_ref(),
                (None, Some(remembered)) => remembered,
                (None, None) => {
                    let (closed, at_ms) = self.unaccounted(&name, row, agent)?;
                    since_ms = since_ms.min(at_ms);
                    closed
                }
            };
            Some(Listing {
                name: name.into(),
                standing: Standing::LeftScope,
                ..Listing::clone(before)
            })
        };

        let wanted = matches::listed_as(row)
            .into_iter()
            .filter_map(listing)
            .collect();
        self.roster.update(&mut agent.listed, wanted, since_ms);
    }

    /// The entry that an agent had just before it left the scope unseen: while no leader recorded, or after its goodbye and
    /// before its workload was missed.
    fn unaccounted(&self, name: &str, row: &Row, agent: &Tracked) -> Option<(&Listing, u64)> {
        let (closed, at_ms) = self.roster.recently_closed(name)?;
        let is_departed_pod = row.link != Link::Connected
            && lasting_workload(row).is_some()
            && *closed.family == *agent.group.family;
        (at_ms <= self.stored_ms || is_departed_pod).then_some((closed, at_ms))
    }
}

/// Empty without a standing.
fn listings(row: &Row, agent: &Tracked, standing: Option<Standing>) -> Vec<Listing> {
    let Some(standing) = standing else {
        return vec![];
    };
    let listing = |name: String| Listing {
        name: name.into(),
        family: agent.group.family.as_str().into(),
        is_excepted: agent.group.is_excepted,
        standing,
    };
    matches::listed_as(row).into_iter().map(listing).collect()
}
