//! Each rule must fire on an outcome that breaks it, and stay silent on the nearest one that does not.

use super::Harm::*;
use super::Violation::*;
use super::*;

fn outcome(completed: bool, during: &[Harm], afterwards: &[Harm]) -> Outcome {
    let hundred_of = |harms: &[Harm]| harms.iter().map(|it| (*it, 100)).collect();
    Outcome {
        completed,
        during: hundred_of(during),
        afterwards: hundred_of(afterwards),
        ..Outcome::default()
    }
}

impl Outcome {
    fn stating(mut self, records: usize) -> Self {
        self.stated.records = records;
        self
    }

    #[track_caller]
    fn if_harmful(&self, violations: &[Violation]) {
        assert_eq!(Vec::from_iter(self.violations(false)), violations);
    }

    #[track_caller]
    fn if_harmless(&self, violations: &[Violation]) {
        assert_eq!(Vec::from_iter(self.violations(true)), violations);
    }
}

#[test]
fn harm_must_stop_the_rollout_and_end_with_it() {
    for harm in [Cutoff, Loss, Unmasked, StrayData, StrayKey, BrokenPromise] {
        outcome(true, &[harm], &[]).if_harmful(&[SuccessDespite(harm)]);
        outcome(true, &[], &[harm]).if_harmless(&[SuccessDespite(harm)]);
        outcome(false, &[], &[harm]).if_harmful(&[RollbackLeft(harm)]);
        outcome(false, &[harm], &[]).stating(100).if_harmful(&[]);
    }
}

#[test]
fn a_stated_number_covers_only_the_loss_during_the_rollout() {
    outcome(false, &[Loss], &[])
        .stating(99)
        .if_harmful(&[SilentLoss]);
    outcome(true, &[Loss], &[]).stating(100).if_harmful(&[]);
    outcome(true, &[Loss], &[])
        .stating(99)
        .if_harmful(&[SuccessDespite(Loss)]);
    outcome(true, &[], &[Loss])
        .stating(100)
        .if_harmful(&[SuccessDespite(Loss)]);
}

#[test]
fn a_harmless_edit_completes_without_a_warning() {
    let mut clean = outcome(true, &[], &[]);
    clean.if_harmless(&[]);
    clean.if_harmful(&[NoHarm]);
    clean.warnings.push("a caveat".into());
    clean.if_harmless(&[Warned]);
    outcome(false, &[], &[]).if_harmless(&[Stopped]);
    outcome(true, &[Loss], &[])
        .stating(100)
        .if_harmless(&[StatedLoss]);
}
