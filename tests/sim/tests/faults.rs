//! Would the checker notice? One mistake at a time is made on purpose, and has to be found, by the invariant that is
//! about it. The same worlds without it are sound.

use sim::fault::Fault;
use sim::invariants::Invariant;
use sim::trouble::Theme;
use sim::world::{Plan, run};

/// So many worlds at most.
const SEEDS: u64 = 100;

fn is_caught_by(fault: Fault, theme: Theme, invariant: Invariant) {
    let themed = |seed| Plan {
        theme,
        ..Plan::of(seed)
    };
    is_caught_in(SEEDS, themed, fault, invariant);
}

/// Both where the control leader stores every partition and where it stores none.
fn is_caught_in(seeds: u64, world: impl Fn(u64) -> Plan, fault: Fault, invariant: Invariant) {
    for dedicated in [false, true] {
        let laid_out = |seed| Plan {
            dedicated,
            ..world(seed)
        };
        search(seeds, laid_out, fault, invariant);
    }
}

fn search(seeds: u64, world: impl Fn(u64) -> Plan, fault: Fault, invariant: Invariant) {
    for seed in 0..seeds {
        let plan = world(seed);
        let fault = Some(fault);
        let Some(broken) = run(Plan { fault, ..plan }).broken else {
            continue;
        };
        println!(
            "{fault:?}, seed {seed}, dedicated {}: {broken}",
            plan.dedicated
        );
        let sound = run(plan).broken;
        assert!(sound.is_none(), "seed {seed} without a mistake: {sound:?}");
        // Another invariant may see a consequence first. This one must still catch the bug in some world.
        if broken.invariant == invariant {
            return;
        }
    }
    panic!(
        "{fault:?} was not caught in {seeds} worlds like {:?}",
        world(0)
    );
}

#[test]
fn a_vote_that_is_not_synced_is_caught() {
    is_caught_by(Fault::VoteNotSynced, Theme::Nodes, Invariant::Vote);
}

#[test]
fn an_empty_disk_under_an_old_id_is_caught() {
    is_caught_by(Fault::IdReused, Theme::Nodes, Invariant::Vote);
}

#[test]
fn an_acknowledgement_before_the_flush_is_caught() {
    is_caught_by(Fault::AckBeforeFlush, Theme::Nodes, Invariant::Acknowledged);
}

#[test]
fn leadership_left_on_a_stopping_node_is_caught() {
    is_caught_by(
        Fault::TransferUnannounced,
        Theme::Maintenance,
        Invariant::Handover,
    );
}

#[test]
fn a_voter_removed_before_its_replacement_has_caught_up_is_caught() {
    is_caught_by(
        Fault::LearnerPresumedCaughtUp,
        Theme::Maintenance,
        Invariant::CaughtUp,
    );
}

#[test]
fn a_leader_that_keeps_leading_behind_a_closed_port_is_caught() {
    is_caught_in(
        SEEDS,
        Plan::with_repairs,
        Fault::ClosedPortUnnoticed,
        Invariant::Fit,
    );
}

#[test]
fn state_without_its_index_is_caught() {
    is_caught_by(Fault::ApplyWithoutIndex, Theme::Nodes, Invariant::SameState);
}

#[test]
fn a_fence_that_is_forgotten_is_caught() {
    is_caught_by(
        Fault::FenceForgotten,
        Theme::Leaders,
        Invariant::StandsStill,
    );
}

#[test]
fn slow_a_fence_that_is_forgotten_when_an_overlay_halts_is_caught() {
    let world = |seed| Plan {
        theme: Theme::Leaders,
        ..Plan::with_overlay(seed)
    };
    search(SEEDS, world, Fault::FenceForgotten, Invariant::Overlay);
}

#[test]
fn a_leader_that_answers_without_a_majority_is_caught() {
    is_caught_by(Fault::AloneUnnoticed, Theme::Islands, Invariant::NobodyLost);
}

#[test]
fn silence_that_counts_while_the_leader_before_still_answers_is_caught() {
    is_caught_by(
        Fault::PredecessorForgotten,
        Theme::Islands,
        Invariant::NobodyLost,
    );
}

#[test]
fn an_agent_that_stays_lost_while_it_is_answered_is_caught() {
    is_caught_by(Fault::BackUnnoted, Theme::Calm, Invariant::Converges);
}

/// In worlds in which agents are relabelled and spoken of.
fn of_owners_is_caught(fault: Fault) {
    let owners = |seed| Plan {
        owners: true,
        theme: Theme::Everything,
        ..Plan::of(seed)
    };
    is_caught_in(SEEDS, owners, fault, Invariant::Owner);
}

#[test]
fn a_claim_that_counts_as_a_persons_word_is_caught() {
    of_owners_is_caught(Fault::OwnerByClaim);
}

#[test]
fn a_word_that_does_not_go_before_older_lists_is_caught() {
    // It needs a rollout that reaches the wave of an agent that it takes over.
    let calm = |seed| Plan {
        owners: true,
        theme: Theme::Calm,
        in_work: 0,
        settle_ms: 0,
        ..Plan::of(seed)
    };
    is_caught_in(SEEDS, calm, Fault::OverrideWithoutEpoch, Invariant::Owner);
}

#[test]
fn a_controller_that_forgets_what_it_gave_is_caught() {
    // It needs a partition that misses a count while it holds an unused quota, which a broken link rarely causes.
    let limited = |seed| Plan {
        trouble_ms: 45_000,
        settle_ms: 0,
        in_work: 2,
        theme: Theme::LostCounts,
        ..Plan::of(seed)
    };
    is_caught_in(SEEDS, limited, Fault::GivenForgotten, Invariant::Budget);
}

#[test]
fn offers_by_mismatch_of_hashes_are_caught() {
    // Where agents change hands, the books of owners may find it first.
    let settled = |seed| Plan {
        owners: false,
        theme: Theme::Everything,
        ..Plan::of(seed)
    };
    is_caught_in(
        SEEDS,
        settled,
        Fault::OfferByMismatch,
        Invariant::OfferedOnce,
    );
}
