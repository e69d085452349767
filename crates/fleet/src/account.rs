//! What a rollout has lost, as a sum over its agents' accounts of delivery.

use primitives::wording::{plural, thousands};

/// Records are spans, metric points and log records, once for each exporter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Lost {
    /// That collectors have counted or logged.
    pub records: u64,
    /// The agents that dropped them.
    pub agents: u64,
    /// Agents whose collector did not report all that it lost.
    pub unknown_agents: u64,
    /// Agents that restarted with a backlog on disk, and send its interrupted requests again.
    pub repeating_agents: u64,
    /// Those of `unknown_agents` for which there is an estimate or a lower bound.
    pub estimated_agents: u64,
    /// An estimate of the records in disk queues that no collector opens any more.
    pub stranded: u64,
    /// An estimate of the records that reached no exporter.
    pub missing: u64,
}

impl Lost {
    pub fn is_none(&self) -> bool {
        *self == Lost::default()
    }

    pub fn estimated(&self) -> u64 {
        self.stranded.saturating_add(self.missing)
    }

    /// Only the estimates and lower bounds, with their agents.
    #[must_use]
    pub fn estimates(self) -> Lost {
        Lost {
            records: 0,
            agents: 0,
            repeating_agents: 0,
            unknown_agents: self.estimated_agents,
            ..self
        }
    }

    #[must_use]
    pub fn without_estimates(self) -> Lost {
        self.combine(self.estimates(), u64::saturating_sub)
    }

    /// Combines two sets of figures one by one, such as with `u64::max`.
    #[must_use]
    pub fn combine(self, other: Lost, with: fn(u64, u64) -> u64) -> Lost {
        Lost {
            records: with(self.records, other.records),
            agents: with(self.agents, other.agents),
            unknown_agents: with(self.unknown_agents, other.unknown_agents),
            repeating_agents: with(self.repeating_agents, other.repeating_agents),
            estimated_agents: with(self.estimated_agents, other.estimated_agents),
            stranded: with(self.stranded, other.stranded),
            missing: with(self.missing, other.missing),
        }
    }

    fn describe_counted(&self, total: u64) -> String {
        let bound = if self.estimated_agents > 0 {
            "at least "
        } else {
            ""
        };
        let share = if total > self.records {
            format!(", of {}", thousands(total))
        } else {
            String::new()
        };
        let (agents, records) = (plural(self.agents, "agent"), plural(self.records, "record"));
        format!("{agents} dropped {bound}{records} during the change{share}")
    }

    /// `total` is the number of records that were sent or dropped, or 0. Empty if nothing was measured or is in doubt.
    pub fn describe(&self, total: u64) -> String {
        let [agents, records] = ["agent", "record"].map(|noun| move |number| plural(number, noun));

        let silent = self.unknown_agents.saturating_sub(self.estimated_agents);
        let sentences = [
            (
                total > 0 && self.records == 0 && self.unknown_agents == 0,
                format!("0 of {} dropped by exporters", records(total)),
            ),
            (self.records > 0, self.describe_counted(total)),
            (
                self.stranded > 0,
                format!(
                    "An estimated {} stayed in a disk queue that the next config does not open",
                    records(self.stranded)
                ),
            ),
            (
                self.missing > 0,
                format!(
                    "An estimated {} reached no exporter, judging by the rates before the change",
                    records(self.missing)
                ),
            ),
            (
                silent > 0,
                format!(
                    "{} restarted without reporting whether queued records were dropped",
                    agents(silent)
                ),
            ),
            (
                self.repeating_agents > 0,
                format!(
                    "{} restarted with a backlog on disk, and may send some records twice",
                    agents(self.repeating_agents)
                ),
            ),
        ];
        Vec::from_iter(
            sentences
                .into_iter()
                .filter_map(|(applies, text)| applies.then_some(text)),
        )
        .join(". ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_is_stated_only_if_everything_was_measured() {
        let none = Lost::default();
        assert_eq!(
            none.describe(48_200),
            "0 of 48,200 records dropped by exporters"
        );
        assert_eq!(none.describe(0), "");
        let unknown = Lost {
            unknown_agents: 1,
            ..none
        };
        assert_eq!(
            unknown.describe(48_200),
            "1 agent restarted without reporting whether queued records were dropped"
        );
        let stranded = Lost {
            estimated_agents: 1,
            stranded: 4_475,
            ..unknown
        };
        assert_eq!(
            stranded.describe(48_200),
            "An estimated 4,475 records stayed in a disk queue that the next config does not open"
        );
        let dropped = Lost {
            records: 12_100,
            agents: 1,
            ..none
        };
        assert_eq!(
            dropped.describe(48_200),
            "1 agent dropped 12,100 records during the change, of 48,200"
        );
    }
}
