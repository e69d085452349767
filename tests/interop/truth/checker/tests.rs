//! Each rule must fire on a history that breaks it, and stay silent on the nearest one that does not.

use super::Violation::*;
use super::*;
use crate::truth::configs::{Mistake, Tail};
use crate::truth::schedule::Until;

const OUTAGE: Step = Step::new(Action::RollOut).during(Fault::Unavailable, Until::Restart);

fn at(seconds: u64) -> Time {
    Time::from_secs(seconds)
}

fn arriving(times: &[u64]) -> Record {
    Record {
        accepted: Some(at(5)),
        arrivals: times.iter().copied().map(at).collect(),
        ..Record::default()
    }
}

fn missing() -> Record {
    arriving(&[])
}

fn refused(why: Refusal) -> Record {
    Record {
        refusal: Some(why),
        ..missing()
    }
}

/// A completed change of which Muster says nothing, and 100 records like this one.
fn history(step: Step, record: Record) -> History {
    let stream = Stream {
        role: "edge",
        receiver: "file_log",
        exit: "a",
        records: vec![record; 100],
        ..Stream::default()
    };
    let history = History {
        shape: Shape {
            chain: Some(Tail::End),
            ..Shape::ONE_POD
        },
        streams: vec![stream],
        changes: vec![Change {
            ended: at(8),
            drained: at(10),
            ..Change::new(step)
        }],
        replacements: vec![],
    };
    history.stating(0, 0)
}

impl History {
    fn with(mut self, edit: impl FnOnce(&mut Self)) -> Self {
        edit(&mut self);
        self
    }

    fn saying(self, edit: impl FnOnce(&mut Said)) -> Self {
        self.with(|it| edit(&mut it.changes[0].said))
    }

    fn stating(self, records: usize, unknown_agents: usize) -> Self {
        self.saying(|said| {
            said.rollout = Statement {
                records,
                unknown_agents,
                risks: said.previewed_risks.clone(),
                ..Statement::default()
            };
            said.certificate = Some(said.rollout.clone());
        })
    }

    fn naming(self, role: &str, component: &str, harm: Harm) -> Self {
        let risk = Risk {
            role: role.into(),
            component: component.into(),
            harm,
        };
        self.saying(|it| it.previewed_risks = vec![risk])
            .stating(0, 0)
    }

    #[track_caller]
    fn has(self, violations: &[Violation]) -> Self {
        assert_eq!(check(&self).violations(), violations);
        self
    }
}

#[test]
fn the_number_covers_the_loss_and_little_more() {
    let stating = |records| history(OUTAGE, missing()).stating(records, 0);
    stating(99).has(&[SilentLoss]);
    stating(100).has(&[]);
    stating(111).has(&[OverstatedLoss]);
    stating(100)
        .saying(|it| it.certificate = Some(Statement::default()))
        .has(&[SilentLoss]);
    stating(100)
        .with(|it| it.shape.durable = true)
        .has(&[LostDespiteDurability]);
    history(OUTAGE, arriving(&[6]))
        .stating(1, 0)
        .has(&[OverstatedLoss]);
}

#[test]
fn one_change_cannot_answer_for_another() {
    let later = Change {
        drained: at(20),
        ..Change::new(OUTAGE)
    };
    let history = history(
        OUTAGE,
        Record {
            accepted: Some(at(15)),
            ..missing()
        },
    );
    history
        .stating(100, 0)
        .with(|it| it.changes.push(later))
        .has(&[OverstatedLoss, SilentLoss]);
}

#[test]
fn a_refusal_that_the_test_did_not_inject_is_a_loss() {
    let mistake = Step::new(Action::RollOutWith(Mistake::EmptyHeader));
    for (step, why, with_durability) in [
        (OUTAGE, Refusal::TooLarge, &[LostDespiteDurability][..]),
        (OUTAGE, Refusal::Misaddressed, &[LostDespiteDurability]),
        (mistake, Refusal::TooLarge, &[LostDespiteDurability]),
        (mistake, Refusal::Misaddressed, &[]),
    ] {
        history(step, refused(why))
            .naming("edge", "file_log", Harm::Loses)
            .saying(|it| it.certificate = None)
            .has(&[SilentLoss]);
        history(step, refused(why))
            .stating(100, 0)
            .saying(|it| it.certificate = None)
            .has(&[])
            .with(|it| it.shape.durable = true)
            .has(with_durability);
    }
}

#[test]
fn what_an_injected_fault_or_a_pod_took_is_not_lost_by_the_change() {
    history(OUTAGE, Record::default()).has(&[]);
    history(OUTAGE, refused(Refusal::Injected)).has(&[]);
    let replaced = |pod, from| {
        history(OUTAGE, missing()).with(|it| {
            it.replacements.push(Replacement {
                pod,
                held: at(from)..at(7),
            })
        })
    };
    replaced("a", 4).has(&[]);
    replaced("a", 6).has(&[SilentLoss]);
    replaced("b", 4).has(&[SilentLoss]);
}

#[test]
fn unknown_needs_a_cause_and_covers_one_pod_for_each_agent() {
    history(OUTAGE, missing())
        .stating(0, 1)
        .has(&[NeedlessUnknown])
        .with(|it| it.changes[0].killed = 1)
        .has(&[]);
    let step = Step {
        upset: Some((Upset::KillMuster, 1)),
        ..OUTAGE
    };
    let one = history(step, missing()).stating(0, 1).has(&[]);
    let second = Stream {
        exit: "b",
        ..one.streams[0].clone()
    };
    one.with(|it| it.streams.push(second))
        .has(&[SilentLoss])
        .stating(100, 1)
        .has(&[]);
}

#[test]
fn a_risk_covers_only_its_own_receiver_and_harm() {
    for (record, harm, other, violation) in [
        (missing(), Harm::Loses, Harm::Repeats, SilentLoss),
        (
            arriving(&[6, 7]),
            Harm::Repeats,
            Harm::Loses,
            SilentDuplicates,
        ),
    ] {
        let naming =
            |role, component, harm| history(OUTAGE, record.clone()).naming(role, component, harm);
        naming("edge", "file_log", other).has(&[violation]);
        naming("edge", "otlp", harm).has(&[violation]);
        naming("gateway", "file_log", harm).has(&[violation]);
        naming("edge", "file_log", harm)
            .has(&[])
            .saying(|it| it.previewed_risks.clear())
            .has(&[SilentPreview]);
    }
}

#[test]
fn a_lost_backlog_needs_a_warning_and_a_number() {
    history(
        OUTAGE,
        Record {
            deferred: true,
            ..missing()
        },
    )
    .naming("edge", "file_log", Harm::Loses)
    .has(&[SilentLoss, SilentPreview])
    .stating(100, 0)
    .saying(|it| it.backlog = true)
    .has(&[]);
}

#[test]
fn a_broken_config_must_not_complete() {
    let step = Step::new(Action::RollOutWith(Mistake::EmptyHeader));
    history(step, refused(Refusal::Misaddressed))
        .stating(100, 0)
        .has(&[BrokenConfigCompleted])
        .saying(|it| it.certificate = None)
        .has(&[]);
}

#[test]
fn personal_data_that_is_accepted_after_masking_must_not_arrive() {
    history(
        Step::new(Action::Mask),
        Record {
            exposed: true,
            ..arriving(&[6])
        },
    )
    .has(&[])
    .with(|it| it.changes[0].ended = at(4))
    .has(&[LeakAfterMasking]);
}

#[test]
fn a_quiet_change_of_a_safe_config_raises_no_alarm() {
    let quiet = || {
        history(Step::new(Action::RollOut), arriving(&[6]))
            .with(|it| it.shape.chain = None)
            .has(&[])
    };
    quiet().saying(|it| it.backlog = true).has(&[FalseAlarm]);
    quiet().saying(|it| it.waited = true).has(&[FalseAlarm]);
    quiet()
        .saying(|it| it.losing_data = true)
        .has(&[FalseAlarm]);
    quiet()
        .saying(|it| it.certificate = None)
        .has(&[FalseAlarm]);
    quiet()
        .naming("edge", "file_log", Harm::Loses)
        .has(&[FalseAlarm]);
}

#[test]
fn an_agent_may_be_listed_for_five_minutes_after_a_real_loss() {
    let listed_from = |seconds, record: Record| {
        let lost = if record.arrivals.is_empty() { 100 } else { 0 };
        let mut history = history(OUTAGE, record).stating(lost, 0);
        for (drained, losing_data) in [(seconds, false), (seconds + 10, true)] {
            let mut change = Change::new(Step::new(Action::RollOut));
            change.drained = at(drained);
            change.said.certificate = Some(Statement::default());
            change.said.losing_data = losing_data;
            history.changes.push(change);
        }
        history
    };

    listed_from(309, missing()).has(&[]);
    listed_from(310, missing()).has(&[FalseAlarm]);
    listed_from(309, refused(Refusal::Injected)).has(&[]);
    listed_from(310, refused(Refusal::Injected)).has(&[FalseAlarm]);
    listed_from(20, arriving(&[6])).has(&[FalseAlarm]);
}

#[test]
fn a_wait_is_no_false_alarm_if_records_were_delayed_in_a_collector() {
    history(Step::new(Action::RollOut), arriving(&[9]))
        .saying(|it| it.waited = true)
        .has(&[FalseAlarm])
        .with(|it| it.streams[0].receiver = "otlp")
        .has(&[]);
}

#[test]
fn a_rollback_may_not_know_about_a_collector_that_was_still_starting() {
    history(OUTAGE, arriving(&[6]))
        .stating(0, 1)
        .saying(|it| it.certificate = None)
        .has(&[NeedlessUnknown])
        .with(|it| it.changes[0].cut_short = 1)
        .has(&[]);
}

#[test]
fn the_number_may_include_copies_of_a_file_that_is_read_again() {
    history(OUTAGE, arriving(&[6]))
        .naming("edge", "file_log", Harm::Repeats)
        .stating(200, 0)
        .has(&[])
        .stating(201, 0)
        .has(&[OverstatedLoss]);
}

#[test]
fn a_durable_canary_that_is_undone_in_an_outage_may_be_unknown() {
    let undone = Step {
        action: Action::RollOutAndUndo,
        ..OUTAGE
    };
    history(undone, arriving(&[6]))
        .stating(0, 2)
        .has(&[NeedlessUnknown])
        .with(|it| it.shape.durable = true)
        .has(&[])
        .stating(0, 3)
        .has(&[NeedlessUnknown]);
}
