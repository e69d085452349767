//! What the certificate of an overlay with `spec.sensitive` states about live traffic.

use std::collections::BTreeMap;

use formats::certificate::document::{AgentCounts, Caveat, Kind, Line};
use formats::certificate::overlay::{Counts, LAST_MATCH, Records};
use formats::certificate::verdict::{self, ALLOWED};
use otelconfig::add::sensitive::status::Status;
use partition::control::Documents;
use proto::api::{LeakGap, LeakGapCause, Protection};
use proto::store;

use super::caveats::{NOT_VERIFIED, caveat};
use super::lines::ACCEPTED;
use super::{elsewhere, second, timestamp};
use crate::context::Context;
use crate::leaks::{self, Leaks, Request};

/// Agents that one caveat names. Their lines name all.
const NAMED_MAX: usize = 10;

/// `None` if the certified version counts nothing.
pub(super) fn read(cx: &Context, documents: &Documents, rollout: &store::Rollout) -> Option<Leaks> {
    let request = Request {
        limit: usize::MAX,
        list_clean: true,
        is_completing: true,
        ..Request::default()
    };
    leaks::of_versions(cx, documents, &rollout.family, vec![rollout.to], &request)
}

/// A member that leaks becomes an exception, whatever its config.
pub(super) fn add_to_lines(leaks: &Leaks, lines: &mut [Line]) {
    let agents = leaks.report.agents.iter();
    let agents: BTreeMap<String, _> = agents.map(|it| (it.uid.to_string(), it)).collect();
    for line in lines {
        if line.status == elsewhere::DELIVERED {
            elsewhere::judge(line, agents.get(&line.uid).copied());
        }
        let Some(agent) = agents.get(&line.uid) else {
            continue;
        };
        let apart = match agent.status {
            Status::Leaking => Some((Kind::Exception, agent.status.name())),
            Status::Excepted if agent.matched > 0 => Some((Kind::LeftOut, ACCEPTED)),
            _ => None,
        };
        if let Some((kind, status)) = apart.filter(|_| line.kind == Kind::Member) {
            (line.kind, line.status, line.detail) = (kind, status.to_owned(), agent.detail.clone());
        }
        line.counts = Some(AgentCounts {
            detail: agent.detail.clone(),
            examined: agent.examined,
            matched: agent.matched,
            native: agent.native,
            status: agent.status.name().to_owned(),
        });
    }
}

pub(super) fn statement(leaks: &Leaks) -> Counts {
    let records = |counts: &leaks::Counts| Records {
        examined: counts.examined(),
        leaking: counts.agents(|it| it == Status::Leaking),
        masked: Some(counts.masked()).filter(|it| *it > 0),
        matched: counts.matched(),
        not_verified: counts.agents(Status::is_unverified),
        patterns: counts.patterns(),
    };
    let (total, families) = (leaks.report.total(), leaks.report.families.iter());
    let [from, to] = total.period_ms().map(timestamp);
    Counts {
        action: leaks
            .overlay
            .sensitive
            .iter()
            .map(|it| it.action())
            .collect(),
        families: families
            .map(|(name, it)| (name.clone(), records(it)))
            .collect(),
        from,
        last_from: timestamp(total.last_from_ms()),
        patterns: leaks.patterns(),
        sample_percent: total.sample_percent.unwrap_or(100),
        to,
        total: records(&total),
    }
}

/// The verdict on the state that the rollout reached, and what follows it. They are caveats and not fields, because
/// earlier verifiers refuse fields that they do not know.
pub(super) fn facts(leaks: &Leaks) -> Vec<Caveat> {
    let present = &leaks.present;
    let mut found = vec![verdict::to_caveat(present.protection(), &present.headline)];
    let allowed = present.notes.iter().filter(|it| it.kind == ALLOWED);
    found.extend(allowed.map(|it| caveat(ALLOWED, "sensitive data".to_owned(), &it.text)));
    found.extend(last_match(leaks));
    found
}

fn last_match(leaks: &Leaks) -> Option<Caveat> {
    let period = Some(&leaks.period).filter(|it| it.last_match_ms != 0)?;

    let detail = format!("Last match at {}", second(period.last_match_ms));
    Some(caveat(LAST_MATCH, "live traffic".to_owned(), &detail))
}

/// A backlog outlasts the time before the rule, since its records can still leave. The totals include what an older
/// version examined.
fn is_caveat(gap: &LeakGap) -> bool {
    match gap.cause() {
        LeakGapCause::Backlog | LeakGapCause::OlderVersion => true,
        LeakGapCause::NotSelected => false,
        _ => !matches!(gap.protection(), Protection::Exempt | Protection::Protected),
    }
}

fn gap(gap: &LeakGap) -> Caveat {
    let kind = match gap.protection() {
        Protection::Exposed => "exposed",
        _ => NOT_VERIFIED,
    };
    let [from, to] = [gap.from_ms, gap.to_ms].map(second);
    caveat(
        kind,
        format!("some traffic from {from} to {to}"),
        &gap.detail,
    )
}

/// One for each cause of gaps, and for each status that a member's line does not show by its kind.
pub(super) fn caveats(leaks: &Leaks) -> Vec<Caveat> {
    let groups = leaks.report.agents.chunk_by(|a, b| a.status == b.status);
    let of_group = |agents: &[leaks::Agent]| {
        let (kind, detail) = match agents[0].status {
            Status::Leaked => (
                "leaked",
                "matches were exported before the collector last stopped",
            ),
            Status::Uncounted => (NOT_VERIFIED, "records are exported without being counted"),
            Status::Blind => (NOT_VERIFIED, "the counts do not reach Muster"),
            Status::Waiting => (NOT_VERIFIED, "the first counts had not arrived"),
            Status::Idle => (NOT_VERIFIED, "no record was examined"),
            _ => return None,
        };
        let names: Vec<&str> = agents.iter().take(NAMED_MAX).map(|it| &*it.name).collect();
        let more = match agents.len() - names.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let subject = format!("traffic of {}{more}", names.join(", "));
        Some(caveat(kind, subject, detail))
    };
    let gaps = leaks.period.causes.iter().filter(|it| is_caveat(it));
    groups.filter_map(of_group).chain(gaps.map(gap)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_before_the_rule_is_no_caveat_but_its_backlog_is() {
        for (cause, protection, expected) in [
            (LeakGapCause::NoOverlay, Protection::Exempt, false),
            (LeakGapCause::NoOverlay, Protection::Exposed, true),
            (LeakGapCause::NoCounts, Protection::Unknown, true),
            (LeakGapCause::Backlog, Protection::Exempt, true),
        ] {
            let gap = LeakGap {
                cause: cause.into(),
                protection: protection.into(),
                ..LeakGap::default()
            };
            assert_eq!(is_caveat(&gap), expected, "{cause:?} {protection:?}");
        }
    }
}
