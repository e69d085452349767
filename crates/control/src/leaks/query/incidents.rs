//! Turns an agent's stored gaps and matches into the stretches that incidents are joined from.

use std::collections::BTreeMap;

use fleet::protection::Protection;
use fleet::protection::incident::{Incident, PAUSE_S};
use otelconfig::add::sensitive::gap::Gap;
use otelconfig::judge::gaps::Cause;
use proto::store::{AgentMatches, GapSpan, MatchSpan};
use proto::uid::Uid;
use state::leaks::counts;

use super::Reader;
use crate::leaks::matches::is_unnamed;
use crate::leaks::report::{NamedGap, Report};

pub(super) type Stretches = BTreeMap<Uid, Vec<Incident>>;

impl Reader<'_> {
    /// `named` is the gap's part of the period.
    pub(super) fn gap(
        &self,
        report: &Report,
        agent: &AgentMatches,
        gap: &GapSpan,
        named: &NamedGap,
    ) -> Incident {
        let mut stretch = Incident {
            protection: named.protection,
            cause: Gap::words(gap.gap).0.to_owned(),
            from_s: named.from_s,
            to_s: named.to_s,
            agent_s: named.to_s - named.from_s,
            ..self.stretch(named.uid, agent, &gap.family)
        };

        // Release 0.5.0 stored no cause, and left gaps open at a failover. Only their totals have the right times.
        if !gap.cause.is_empty() {
            stretch.cause.clone_from(&gap.cause);
            stretch.from_s = gap.from_s;
            stretch.to_s = gap.to_s.min(self.matches.through_s + 1);
            stretch.is_ongoing = gap.open && is_recent(report, gap.to_s);
        }
        stretch
    }

    pub(super) fn leak(
        &self,
        report: &Report,
        uid: Uid,
        agent: &AgentMatches,
        span: &MatchSpan,
    ) -> Incident {
        let period = self.query.period;
        Incident {
            protection: Protection::Exposed,
            cause: Cause::Leaking.name().to_owned(),
            from_s: span.from_s,
            to_s: span.to_s,
            is_ongoing: is_recent(report, span.to_s),
            agent_s: span
                .to_s
                .min(period.to_s)
                .saturating_sub(span.from_s.max(period.from_s)),
            records: counts::matched(&span.counts),
            ..self.stretch(uid, agent, &span.family)
        }
    }

    fn stretch(&self, uid: Uid, agent: &AgentMatches, family: &str) -> Incident {
        let mut stretch = Incident {
            families: [family.to_owned()].into(),
            has_unnamed: is_unnamed(uid),
            ..Incident::default()
        };
        if !stretch.has_unnamed {
            stretch.agents.insert(uid.to_string(), agent.name.clone());
        }
        if self.query.request.is_signed {
            stretch.listed_as.extend(agent.listed_as.iter().cloned());
        }
        stretch
    }
}

/// Whether exports that are still on their way can continue something that was last seen then.
fn is_recent(report: &Report, at_s: u64) -> bool {
    report.complete_s.is_some_and(|it| it < at_s + PAUSE_S)
}
