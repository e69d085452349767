//! Gates while evidence is missing, many agents are unreachable at once, or Muster is overloaded.

use super::*;
use crate::churn::{Findings, Outage};

const REJECTED: Bucket = Bucket::Failed(Failure::Rejected);
const VANISHED: Bucket = Bucket::Failed(Failure::Vanished);

fn stops(rollout: &Rollout, observed: &Observed) -> bool {
    let steps = plan(rollout, observed, 500).steps;
    matches!(steps[..], [Step::Stop { .. }])
}

/// An observation in which only these members of one wave are readable.
fn partly(wave: u32, of: &[(Bucket, u64)]) -> Observed {
    let visible = (counts(of), HealthCounts::default());
    Observed {
        visible: Some([(("agent".to_owned(), wave), visible)].into()),
        offer_open_ms: 600_000,
        ..Observed::default()
    }
}

/// The canary wave's verdict.
fn verdict(of: &[(Bucket, u64)], outage: Option<Outage>, load: Load) -> String {
    let rollout = rollout(vec![role("agent", &[], &[5, 20], 1)]);
    let mut observed = seen("agent", vec![counts(of)]);
    let findings = Findings {
        outage,
        ..Findings::default()
    };
    observed.churn.insert(("agent".to_owned(), 0), findings);
    observed.load = load;
    match rollout.judge(&rollout.roles[0], 0, &observed) {
        Verdict::Pass => "pass".to_owned(),
        Verdict::Fail(Cause::Failures { status, failed, .. }) => {
            format!("{failed} {}", status.name())
        }
        other => other.to_string(),
    }
}

#[test]
fn visible_failures_stop_a_wave_and_visible_successes_pass_nothing() {
    let canaries = rollout(vec![role("agent", &[], &[3, 8], 1)]);
    assert!(stops(&canaries, &partly(0, &[(REJECTED, 3)])));
    let mut soaked = canaries.clone();
    soaked.roles[0].soaked_ms = u64::from(u32::MAX);
    let converged = partly(0, &[(Bucket::Converged, 3)]);
    assert_eq!(plan(&soaked, &converged, 500).steps, []);
}

#[test]
fn a_percentage_of_visible_failures_is_of_the_whole_wave() {
    let rollout = rollout(vec![role("agent", &[], &[1, 1_001, 2_000], 2)]);
    let failed = |n| partly(1, &[(REJECTED, n), (Bucket::Converged, 2)]);
    assert!(!stops(&rollout, &failed(9)));
    assert!(stops(&rollout, &failed(10)));
}

#[test]
fn an_outage_excuses_silence_but_no_rejection() {
    let outage = |silent_peers| {
        Some(Outage {
            silent: 5,
            silent_peers,
            peers: 15,
        })
    };
    let normal = Load::Normal;
    assert_eq!(verdict(&[(VANISHED, 5)], None, normal), "5 vanished");
    assert!(verdict(&[(VANISHED, 5)], outage(4), normal).contains("outage"));
    let mixed = [(VANISHED, 4), (REJECTED, 1)];
    assert_eq!(verdict(&mixed, outage(15), normal), "1 rejected");
    let rest = [(Bucket::Converged, 1), (Bucket::Left, 4)];
    assert_eq!(verdict(&rest, outage(4), normal), "pass");
    assert!(verdict(&rest, outage(15), normal).contains("outage"));
}

#[test]
fn overload_excuses_late_reports_but_no_lost_canary() {
    let late = [(Bucket::Failed(Failure::NoAnswer), 5)];
    assert_eq!(verdict(&late, None, Load::Normal), "5 no answer");
    assert!(verdict(&late, None, Load::Shedding).contains("overloaded"));
    let lost = [(VANISHED, 5)];
    assert_eq!(verdict(&lost, None, Load::Saturated), "5 vanished");
    let converged = [(Bucket::Converged, 5)];
    assert_eq!(verdict(&converged, None, Load::Shedding), "pass");
    assert!(verdict(&converged, None, Load::Saturated).contains("overloaded"));
}

#[test]
fn a_wave_in_a_skipped_region_passes_unless_it_is_the_only_evidence() {
    let without = |waves| Observed {
        skips_members: true,
        ..seen("agent", waves)
    };
    let rollout = rollout(vec![role("agent", &[], &[1, 5, 10], 2)]);
    let judge = |wave, observed| rollout.judge(&rollout.roles[0], wave, &observed);
    assert_ne!(judge(0, without(vec![Counts::default()])), Verdict::Pass);
    let canary = counts(&[(Bucket::Converged, 1)]);
    assert_eq!(
        judge(1, without(vec![canary, Counts::default()])),
        Verdict::Pass
    );
}
