//! What a completed rollout did not verify, and what operators overrode.

use fleet::bucket::Bucket;
use formats::certificate::document::Caveat;
use partition::control::Documents;
use primitives::wording::plural;
use proto::api;
use proto::store;

use crate::context::Context;
use crate::regions;
use crate::rollout::evidence::{self, stop_waiting};
use crate::rollout::members::observe;
use crate::rollout::{account, failures};

pub(super) const NOT_VERIFIED: &str = "not verified";
const NOT_ENFORCED: &str = "not enforced";
pub(super) const OVERRIDDEN: &str = "overridden";
const DATA_LOST: &str = "data lost";
const MISSING_REGION: &str = "missing region";

/// `cx` leaves out the regions that the certificate has no lines for.
pub(super) fn of(cx: &Context, rollout: &store::Rollout) -> Vec<Caveat> {
    let mut caveats = missing_regions(cx, rollout);
    caveats.extend(failures(cx, rollout));
    caveats.extend(super::restarts::caveats(cx, rollout));
    if let Some(first) = first_completed(cx, rollout) {
        caveats.extend(checks(cx, &first));
        let tested = rollout
            .roles
            .iter()
            .filter(|it| !it.wave_ends.is_empty() && !rollout.back);
        let is_tested = |it: &Caveat| {
            tested
                .clone()
                .any(|role| it.subject == format!("role {}", role.role))
        };
        caveats.extend(untested(cx, &first).into_iter().filter(|it| !is_tested(it)));
    }
    caveats.extend(checks(cx, rollout));
    caveats.extend(untested(cx, rollout));
    caveats.extend(approvals(cx, rollout));
    caveats.extend(dropped(rollout));
    caveats
}

/// A caveat that no operator is responsible for.
pub(super) fn caveat(kind: &str, subject: String, detail: &str) -> Caveat {
    Caveat {
        by: String::new(),
        detail: detail.to_owned(),
        kind: kind.to_owned(),
        subject,
    }
}

/// What was lost during the change. An overlay's certificate has this caveat from each family.
fn dropped(rollout: &store::Rollout) -> Option<Caveat> {
    let loss = account::recorded(rollout);
    let kind = match loss.records.max(loss.estimated()) {
        0 => NOT_VERIFIED,
        _ => DATA_LOST,
    };
    (!loss.is_none()).then(|| caveat(kind, "exporter queues".to_owned(), &loss.describe(0)))
}

/// The rollout that made these configs stable, if this one only repeats them. Repeating it proves no more than that did.
fn first_completed(cx: &Context, rollout: &store::Rollout) -> Option<store::Rollout> {
    let documents = cx.control.read();
    let earlier = failures::earlier_attempts(&documents, rollout).into_iter();
    let completed = earlier
        .filter(|(it, _)| it.state() == store::RolloutState::Completed && !it.updates_target);
    let mut repeated =
        completed.filter(|(it, _)| failures::has_same_original(&documents, it, rollout));
    repeated.next_back().map(|(it, _)| it.clone())
}

fn failures(cx: &Context, rollout: &store::Rollout) -> Vec<Caveat> {
    let caveat = |failure: api::RecordedFailure| Caveat {
        by: failure.accepted_by,
        detail: failure.reason,
        kind: OVERRIDDEN.to_owned(),
        subject: match failure.rollout == rollout.id {
            true => failure.cause,
            false => format!("{} (earlier rollout {})", failure.cause, failure.rollout),
        },
    };
    let failures = failures::of(&cx.control.read(), rollout);
    failures.into_iter().map(caveat).collect()
}

/// The roles whose config has changed although no member runs it.
fn untested(cx: &Context, rollout: &store::Rollout) -> Vec<Caveat> {
    let (family, to, from) = (&rollout.family, rollout.to, rollout.from);
    let unchanged = failures::same_roles(&cx.control.read(), family, to, from);
    let observed = rollout.back.then(|| observe(cx, rollout));
    let is_untested = |role: &&store::RoleProgress| {
        // Members that left after their soak have tested it, but a return does not wait for one.
        let had_none = role.wave_ends.is_empty() || rollout.back;
        let mut waves = observed.iter().flat_map(|it| it.waves(&role.role));
        had_none && !unchanged.contains(&role.role) && waves.all(|it| it.of(Bucket::Converged) == 0)
    };
    let detail = "no agent was updated, so none has tested its config";
    // The open rollout tests the roles of its target that it has yet to reach.
    let roles = rollout
        .roles
        .iter()
        .filter(|_| !rollout.updates_target)
        .filter(is_untested);
    roles
        .map(|it| caveat(NOT_VERIFIED, format!("role {}", it.role), detail))
        .collect()
}

/// The approvals of a rollout's target. One that was composed again has those of its original, and a child has none of its own.
pub(super) fn given<'d>(
    documents: &'d Documents,
    rollout: &store::Rollout,
) -> &'d [store::Approval] {
    let target = documents
        .numbered(&rollout.family, rollout.to)
        .filter(|_| rollout.parent.is_empty());
    target.map_or(&[], |it| &documents.original(it).given)
}

/// The approvals that may not have come from another person.
fn approvals(cx: &Context, rollout: &store::Rollout) -> Vec<Caveat> {
    let documents = cx.control.read();
    given(&documents, rollout)
        .iter()
        .filter(|approval| !approval.caveat.is_empty())
        .map(|approval| Caveat {
            by: approval.by.clone(),
            detail: approval.caveat.clone(),
            kind: NOT_VERIFIED.to_owned(),
            subject: "approval".to_owned(),
        })
        .collect()
}

fn missing_regions(cx: &Context, rollout: &store::Rollout) -> Vec<Caveat> {
    let caveat = |region: &str, by: &str, detail: &str| Caveat {
        by: by.to_owned(),
        detail: detail.to_owned(),
        kind: MISSING_REGION.to_owned(),
        subject: format!("region {region}"),
    };
    let skipped = rollout.skipped_regions.iter();
    let mut caveats: Vec<Caveat> = skipped
        .map(|skipped| caveat(&skipped.region, &skipped.by, &skipped.reason))
        .collect();
    for region in regions::left_out(cx) {
        if !regions::is_skipped(rollout, &region.name)
            && (rollout.overlay.is_some()
                || regions::can_match(cx, &rollout.family, rollout.to, &region))
        {
            let detail = match rollout.overlay {
                Some(_) => "it was unavailable when the rollout completed",
                None => "it had no members, and was unavailable when the rollout completed",
            };
            caveats.push(caveat(&region.name, "", detail));
        }
    }
    let layout = cx.layout();
    let regions = layout.regions().iter();
    let in_regions: Option<u64> = regions.map(|it| regions::members(rollout, it)).sum();
    let listed: u64 = rollout.roles.iter().map(|role| role.members).sum();
    if let Some(kept) = in_regions.filter(|kept| *kept < listed) {
        let detail = format!("it had {}", plural(listed - kept, "member"));
        caveats.push(caveat("that was abandoned or not restored", "", &detail));
    }
    caveats
}

/// The checks that did not pass on evidence.
fn checks(cx: &Context, stored: &store::Rollout) -> Vec<Caveat> {
    let rollout = cx.control.read().domain(stored);
    let mut evidence = evidence::shown(cx, stored);
    // A certificate is made just before the entry that ends its rollout.
    evidence.values_mut().for_each(stop_waiting);
    let mut caveats = Vec::new();
    for role in &rollout.roles {
        for wave in 0..role.open_waves {
            let measured = evidence.get(&(role.name.clone(), wave));
            for spec in rollout.wave(role, wave).gate.checks {
                let measured = measured.and_then(|measured| match spec.check {
                    fleet::rollout::Check::Flow => measured.flow.as_ref(),
                    fleet::rollout::Check::Resources => measured.resources.as_ref(),
                    fleet::rollout::Check::Leaks => measured.leaks.as_ref(),
                    _ => None,
                });
                let subject = format!("{} wave {}: check {}", role.name, wave + 1, spec.check);
                let judged = judge(spec.observe, measured);
                caveats.extend(judged.map(|(kind, detail)| caveat(kind, subject, &detail)));
            }
        }
    }
    caveats
}

/// The kind of a check's caveat and its cause, if it has one.
fn judge(observe: bool, measured: Option<&api::CheckEvidence>) -> Option<(&'static str, String)> {
    let Some(measured) = measured else {
        return observe.then(|| (NOT_ENFORCED, "the plan only observes it".to_owned()));
    };
    let kind = match measured.outcome() {
        _ if measured.accepted => OVERRIDDEN,
        api::Outcome::Pass if measured.passed > 0 => return None,
        api::Outcome::Fail if observe => NOT_ENFORCED,
        _ => NOT_VERIFIED,
    };
    Some((kind, measured.summary.clone()))
}
