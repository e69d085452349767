//! Reads which hosts and workloads a period covers.

use std::collections::BTreeMap;
use std::ops::Range;

use fleet::protection::roster::{REPLACEMENT_S, join};
use partition::Partition;
use partition::client::Query;
use partition::ledger::table;
use proto::store::{RosterEntry, Standing};
use serde::{Deserialize, Serialize};
use state::leaks::roster;

use super::matches::checkpoint;
use crate::context::Context;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Roster {
    pub listed: Vec<Listed>,
    /// Before this, names can be missing.
    pub complete_from_s: u64,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Listed {
    pub name: String,
    pub family: String,
    pub is_excepted: bool,
    /// The starts and ends of its times with a connected agent, within the period.
    pub stays_s: Vec<[u64; 2]>,
    pub is_intermittent: bool,
    /// Its times with a silent agent.
    #[serde(default)]
    pub assumed_s: Vec<[u64; 2]>,
    /// Its times with an agent that had left the scope.
    #[serde(default)]
    pub left_scope_s: Vec<[u64; 2]>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ReadRoster {
    pub overlay: String,
    /// Empty for all.
    pub family: String,
    pub period_s: Range<u64>,
}

partition::client::register!(ReadRoster, "roster");

impl Query for ReadRoster {
    type Reply = Option<Roster>;

    fn run(&self, partition: &Partition) -> Option<Roster> {
        let view = partition.ledger.view().ok()?;
        let recording = checkpoint(&view).ok()?.overlays.remove(&self.overlay)?;
        let end_s = match recording.ended {
            true => recording.complete_s.min(self.period_s.end),
            false => self.period_s.end,
        };

        let mut listed = Vec::new();
        for stored in view.scan::<RosterEntry>(table::ROSTER, &roster::prefix(&self.overlay)) {
            let (.., entry) = stored.ok()?;
            let within = roster::stays(&entry)
                .map(|[from_s, to_s]| [from_s.max(self.period_s.start), to_s.min(end_s)]);
            let stays_s = Vec::from_iter(within.filter(|[from_s, to_s]| from_s < to_s));
            if stays_s.is_empty() || !self.family.is_empty() && self.family != entry.family {
                continue;
            }

            let mut found = Listed::default();
            match entry.standing() {
                Standing::Reported => {
                    (found.stays_s, found.is_intermittent) = (stays_s, entry.intermittent)
                }
                Standing::Assumed => found.assumed_s = stays_s,
                Standing::LeftScope => found.left_scope_s = stays_s,
            }
            listed.push(Listed {
                name: entry.name,
                family: entry.family,
                is_excepted: entry.excepted,
                ..found
            });
        }

        let complete_from_s = Some(recording.roster_from_s).filter(|it| *it != 0)?;
        Some(Roster {
            listed,
            complete_from_s,
        })
    }
}

impl ReadRoster {
    /// Sorted by name. Blocks like any read of the partitions.
    pub fn gather(&self, cx: &Context) -> Roster {
        let mut complete_from_s = self.period_s.start;
        let mut by_name: BTreeMap<_, Listed> = BTreeMap::new();
        for reply in cx.gather_each(self) {
            let Some(part) = reply.flatten() else {
                complete_from_s = self.period_s.end;
                continue;
            };

            complete_from_s = complete_from_s.max(part.complete_from_s);
            for listed in part.listed {
                let key = (
                    listed.name.clone(),
                    listed.family.clone(),
                    listed.is_excepted,
                );
                let known = by_name.entry(key).and_modify(|it| {
                    it.stays_s.extend(&listed.stays_s);
                    it.assumed_s.extend(&listed.assumed_s);
                    it.left_scope_s.extend(&listed.left_scope_s);
                    it.is_intermittent |= listed.is_intermittent;
                });
                known.or_insert(listed);
            }
        }

        let mut listed = Vec::from_iter(by_name.into_values());
        for it in &mut listed {
            it.is_intermittent |= join(&mut it.stays_s, REPLACEMENT_S);
            join(&mut it.assumed_s, 0);
            join(&mut it.left_scope_s, 0);
        }
        Roster {
            listed,
            complete_from_s: complete_from_s.min(self.period_s.end),
        }
    }
}
