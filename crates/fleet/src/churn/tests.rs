use super::*;
use crate::rollout::{Direction, Role, Rollout, State, WaveSpec, default_plan};
use crate::waves::Size;
use primitives::digest::Digest;
use primitives::selector::Facts;

const START: u64 = 1_000_000;

struct Host(String);

impl Facts for Host {
    fn get(&self, key: &str) -> Option<&str> {
        (key == "host.name").then_some(&self.0)
    }
}

/// One role in waves of 1, 10%, 50% and the rest. Members of open waves converge at once.
struct World {
    rollout: Rollout,
    agents: Vec<Agent>,
    times: Times,
}

impl World {
    fn new(members: u64, open_waves: u32) -> Self {
        let sizes = [
            Size::Count(1),
            Size::Percent(10_000),
            Size::Percent(50_000),
            Size::Percent(100_000),
        ];
        let mut plan = default_plan();
        plan.waves = sizes
            .map(|size| WaveSpec {
                size,
                ..WaveSpec::default()
            })
            .into();
        let ends = [1, members / 10, members / 2, members];
        let role = Role {
            wave_ends: ends.into(),
            open_waves,
            ..Role::default()
        };
        let mut world = World {
            rollout: Rollout {
                state: State::Running,
                direction: Direction::Forward,
                plan,
                roles: vec![role],
                rollback: None,
                inconclusive_ms: 0,
                held: false,
            },
            agents: vec![],
            times: Times {
                now_ms: START,
                started_ms: START,
                accepted_ms: 0,
                lost_after_ms: 90_000,
            },
        };
        for host in 0..members {
            let at = world.arrive(Identity::of(&[], "", &Host(host.to_string())));
            let wave = ends.iter().filter(|end| host >= **end).count() as u32;
            world.agents[at].entry = Some(Entry {
                wave,
                ..Entry::default()
            });
        }
        world.wait(10);
        world
    }

    fn arrive(&mut self, identity: Option<Identity>) -> usize {
        let at = self.agents.len();
        self.agents.push(Agent {
            uid: (at as u128).to_be_bytes(),
            identity,
            entry: None,
            bucket: Bucket::Waiting,
            eligible: true,
            arrived_ms: self.times.now_ms,
            seen_ms: self.times.now_ms,
            offered_ms: None,
            converged: false,
            gone_ms: None,
            lost: false,
            returned_ms: 0,
            region: 0,
            group: None,
        });
        at
    }

    fn leave(&mut self, at: usize, lost: bool) {
        let agent = &mut self.agents[at];
        (agent.gone_ms, agent.lost, agent.bucket) = (Some(self.times.now_ms), lost, Bucket::Left);
    }

    fn replace(&mut self, at: usize) -> usize {
        self.leave(at, false);
        self.arrive(self.agents[at].identity)
    }

    fn wait(&mut self, seconds: u64) {
        let open = self.rollout.roles[0].open_waves;
        for agent in self.agents.iter_mut().filter(|agent| agent.is_present()) {
            agent.seen_ms = self.times.now_ms;
            if agent.wave().is_some_and(|wave| wave < open) {
                agent.offered_ms.get_or_insert(self.times.now_ms);
                (agent.converged, agent.bucket) = (true, Bucket::Converged);
            }
        }
        self.times.now_ms += seconds * 1_000;
    }

    fn pass(&mut self, opening: bool) -> Outcome {
        reconcile(
            &self.rollout,
            &self.rollout.roles[0],
            &mut self.agents,
            self.times,
            opening,
            |_, _| true,
        )
    }

    fn failure(&mut self) -> Option<Cause> {
        self.pass(false)
            .waves
            .into_values()
            .find_map(|wave| wave.failure)
    }

    fn holders(&self, wave: u32) -> Vec<usize> {
        (0..self.agents.len())
            .filter(|at| self.agents[*at].is_present() && self.agents[*at].wave() == Some(wave))
            .collect()
    }
}

#[test]
fn a_successor_that_arrives_early_holds_the_wave_until_it_can_take_the_place() {
    let mut world = World::new(40, 1);
    let new = world.arrive(world.agents[0].identity);
    let early = world.pass(false);
    assert!(early.changed.is_empty() && early.waves[&0].unconfirmed);
    world.leave(0, true);
    world.agents[0].bucket = VANISHED;
    let outcome = world.pass(false);
    assert_eq!((outcome.refilled, outcome.excused), (Some(0), vec![0]));
    assert_eq!(world.holders(0), [new]);
    assert_eq!(world.pass(false), Outcome::default());
}

#[test]
fn a_second_live_agent_of_an_identity_is_no_successor() {
    let mut world = World::new(40, 1);
    world.arrive(world.agents[0].identity);
    world.wait(1);
    assert_eq!(world.pass(false), Outcome::default());
}

#[test]
fn a_half_stored_replacement_fills_its_place_once() {
    let mut world = World::new(40, 1);
    let new = world.replace(0);
    world.pass(false);
    world.agents[0].entry = Some(Entry::default());
    world.wait(60);
    world.arrive(world.agents[0].identity);
    assert_eq!(world.pass(false).changed, [0].into());
    assert_eq!(world.holders(0), [new]);
}

#[test]
fn a_failed_or_vanished_canary_is_not_refilled() {
    for bucket in [VANISHED, Bucket::Failed(Failure::Rejected)] {
        let mut world = World::new(40, 1);
        world.leave(0, true);
        world.agents[0].bucket = bucket;
        world.wait(600);
        world.wait(0); // its peers check in
        assert_eq!(world.pass(false), Outcome::default());
    }
}

#[test]
fn the_third_departure_from_a_place_fails_until_a_resume_accepts_it() {
    let mut world = World::new(40, 1);
    for round in 1..=3 {
        world.leave(world.holders(0)[0], true);
        world.wait(10);
        assert_eq!(world.failure().is_some(), round == 3);
        world.wait(10);
    }
    world.times.accepted_ms = world.times.now_ms;
    assert_eq!(world.pass(false).refilled, Some(0));
}

#[test]
fn the_second_departure_from_a_place_restarts_the_soak_unless_others_depart_too() {
    for (churn, refilled) in [(false, Some(1)), (true, None)] {
        let mut world = World::new(40, 2);
        if churn {
            world.replace(39);
        }
        let successor = world.replace(1);
        assert_eq!(world.pass(false).refilled, None);
        world.wait(10);
        world.replace(successor);
        assert_eq!(world.pass(false).refilled, refilled);
    }
}

#[test]
fn refills_are_bounded_even_where_churn_explains_them() {
    let mut world = World::new(40, 1);
    for round in 1..=6 {
        for at in [world.holders(0), world.holders(3)].concat() {
            world.replace(at);
        }
        let expected = (round == 6).then_some(Cause::RefillsExhausted { limit: 5 });
        assert_eq!(world.failure(), expected);
        world.wait(60);
    }
}

/// A role whose waves soak for a minute, with `open_waves` of them open, after all its agents have departed.
fn deserted(open_waves: u32, lost: bool) -> World {
    let mut world = World::new(40, open_waves);
    for wave in &mut world.rollout.plan.waves {
        wave.soak_ms = 60_000;
    }
    (0..40).for_each(|at| world.leave(at, lost));
    // Fewer departures than any rule fails a gate for.
    world.agents.truncate(2);
    world
}

#[test]
fn a_role_that_left_after_a_soak_holds_nothing_up_but_an_outage_does() {
    for (lost, at_first, refill) in [
        (false, Refill::Pending, Refill::Exhausted),
        (true, Refill::Stalled, Refill::Stalled),
    ] {
        let mut world = deserted(2, lost);
        assert_eq!(world.pass(false).waves[&1].refill, at_first);
        world.wait(90);
        assert_eq!(world.pass(false).waves[&1].refill, refill);
    }
}

#[test]
fn a_role_that_left_with_the_revision_before_any_soak_ended_holds_the_rollout() {
    let after = |change: fn(&mut World)| {
        let mut world = deserted(1, false);
        world.wait(90);
        change(&mut world);
        world.pass(false)
    };
    let refill = |change| after(change).waves[&0].refill;
    assert_eq!(refill(|_| {}), Refill::Untested);
    let never_offered: fn(&mut World) = |world| world.agents[0].offered_ms = None;
    let soaked: fn(&mut World) = |world| world.rollout.roles[0].soaked_ms = 60_000;
    let resumed: fn(&mut World) = |world| {
        world.times.accepted_ms = world.times.now_ms;
        world.rollout.roles[0].accepted_untested = true;
    };
    assert_eq!(refill(never_offered), Refill::NoAgents);
    for change in [soaked, resumed] {
        assert_eq!(refill(change), Refill::Exhausted);
    }
    let replaced = after(|world| {
        world.arrive(world.agents[0].identity);
    });
    assert_eq!(replaced.refilled, Some(0));
}

#[test]
fn departures_fail_only_where_they_single_out_the_revision() {
    for (step, fails) in [(1, true), (4, false)] {
        let mut world = World::new(40, 3);
        for at in (0..40).step_by(step).take(10) {
            world.replace(at);
        }
        assert_eq!(world.failure().is_some(), fails);
    }
}

#[test]
fn silent_losses_fail_the_last_wave_unless_new_agents_make_up_for_them() {
    let mut world = World::new(40, 4);
    (30..40).for_each(|at| world.leave(at, true));
    assert!(world.failure().is_some());
    for _ in 0..10 {
        world.arrive(None);
    }
    assert_eq!(world.failure(), None);
}

#[test]
fn a_list_with_absent_agents_is_cut_to_shares_of_the_present_ones() {
    let mut world = World::new(440, 1);
    for agent in &mut world.agents[40..] {
        agent.gone_ms = Some(START - 1);
    }
    for (wave, size) in [(1, 3), (2, 16), (3, 20)] {
        world.pass(true);
        assert_eq!(world.holders(wave).len(), size);
        world.rollout.roles[0].open_waves += 1;
        world.wait(10);
    }
}

#[test]
fn an_hour_of_ordinary_churn_fails_no_gate_and_exceeds_no_share() {
    for seed in 0..10u8 {
        let mut world = World::new(300, 1);
        for minute in 0..60u8 {
            if [2, 15, 35].contains(&minute) {
                world.pass(true);
                world.rollout.roles[0].open_waves += 1;
            }
            world.wait(60);
            for at in 0..world.agents.len() {
                let dice = Digest::of("test", &[&[seed, minute], &world.agents[at].uid]);
                if world.agents[at].is_present() && dice.as_bytes()[0] < 13 {
                    world.replace(at);
                }
            }
            assert_eq!(world.failure(), None, "seed {seed}, minute {minute}");
            assert_eq!(
                [0, 1, 2, 3].map(|wave| world.holders(wave).len()),
                [1, 29, 120, 150]
            );
        }
    }
}

#[test]
fn at_most_a_tenth_of_a_wave_is_written_off_as_overdue() {
    for (converged, overdue, left) in [(90, 10, 10), (89, 11, 0), (8, 1, 1), (0, 1, 0)] {
        let mut counts = Counts::default();
        (0..converged).for_each(|_| counts.add(Bucket::Converged));
        (0..overdue).for_each(|_| counts.add(Bucket::Soaking));
        Turnover {
            overdue,
            ..Turnover::default()
        }
        .write_off(&mut counts);
        assert_eq!(
            (counts.of(Bucket::Left), counts.members()),
            (left, converged + overdue)
        );
    }
}

impl World {
    fn outage(&mut self) -> Option<Outage> {
        self.pass(false).waves.get(&0)?.outage
    }

    /// These agents stop checking in, and 90 s later are lost.
    fn cut_off(&mut self, agents: impl Iterator<Item = usize>) {
        let agents: Vec<usize> = agents.collect();
        let since_ms = self.times.now_ms;
        self.wait(85);
        self.wait(5);
        for at in agents {
            self.agents[at].seen_ms = since_ms;
            self.leave(at, true);
        }
    }
}

#[test]
fn silence_that_members_without_the_revision_share_is_an_outage_and_refills_nothing() {
    let mut world = World::new(40, 2);
    world.cut_off(0..40);
    // Half of them polled later, and are not lost yet.
    for agent in &mut world.agents[20..] {
        (agent.gone_ms, agent.lost, agent.bucket) = (None, false, Bucket::Waiting);
    }
    world.times.now_ms += 15_000;
    let outcome = world.pass(false);
    let expected = Outage {
        silent: 4,
        silent_peers: 36,
        peers: 36,
    };
    assert_eq!(outcome.waves[&1].outage, Some(expected));
    assert_eq!((outcome.refilled, outcome.changed.len()), (None, 0));
}

#[test]
fn silent_canaries_among_talking_peers_are_no_outage() {
    for silent_peers in [0, 1, 3] {
        let mut world = World::new(40, 2);
        world.cut_off(0..4 + silent_peers);
        assert_eq!(world.outage(), None, "{silent_peers} silent peers");
    }
}

#[test]
fn a_canary_may_return_later_than_its_peers_but_not_much_later() {
    let mut world = World::new(40, 1);
    world.cut_off(0..40);
    for agent in &mut world.agents[1..] {
        (agent.gone_ms, agent.lost, agent.bucket) = (None, false, Bucket::Waiting);
        agent.returned_ms = world.times.now_ms;
    }
    for (seconds, is_outage) in [(100, true), (30, false)] {
        world.wait(seconds);
        world.wait(0);
        assert_eq!(world.outage().is_some(), is_outage);
    }
}

#[test]
fn an_offer_that_timed_out_in_an_outage_is_excused_for_a_while_after_the_return() {
    for (back, seconds, is_outage) in [(40, 1, true), (1, 1, true), (40, 130, false)] {
        let mut world = World::new(40, 1);
        world.cut_off(0..40);
        world.wait(200);
        for agent in &mut world.agents[..back] {
            (agent.gone_ms, agent.lost, agent.bucket) = (None, false, Bucket::Waiting);
            agent.returned_ms = world.times.now_ms;
        }
        world.wait(seconds);
        world.wait(0);
        world.agents[0].bucket = Bucket::Failed(Failure::NoAnswer);
        assert_eq!(world.outage().is_some(), is_outage, "{back} back");
    }
}

#[test]
fn a_check_in_that_is_a_little_late_is_no_silence() {
    for (gap_ms, lost_after_ms, expected) in [
        (31_000, 60_000, false),
        (45_000, 60_000, true),
        (60_000, 90_000, true),
    ] {
        assert_eq!(is_long_gap(gap_ms, lost_after_ms), expected, "{gap_ms}");
    }
}

#[test]
fn members_are_compared_with_the_peers_of_their_own_region() {
    for (regions, is_outage) in [(true, true), (false, false)] {
        let mut world = World::new(100, 1);
        for agent in &mut world.agents[6..] {
            agent.region = u32::from(regions);
        }
        world.cut_off(0..6);
        assert_eq!(world.outage().is_some(), is_outage);
    }
}

#[test]
fn in_the_last_wave_the_waves_that_have_passed_are_the_peers() {
    for (first_silent, is_outage) in [(0, true), (20, false)] {
        let mut world = World::new(40, 4);
        world.cut_off(first_silent..40);
        assert_eq!(world.outage().is_some(), is_outage);
    }
}

#[test]
fn pods_that_were_replaced_without_a_goodbye_are_no_outage() {
    let mut world = World::new(40, 2);
    world.cut_off(0..40);
    for at in 0..40 {
        world.arrive(world.agents[at].identity);
    }
    assert_eq!(world.outage(), None);
}

/// Waves that group by site. Agent 0 is a site by itself, and the others form sites of three.
fn sites(open_waves: u32) -> World {
    let mut world = World::new(40, open_waves);
    for wave in &mut world.rollout.plan.waves {
        wave.group_by = Some("site".into());
    }
    for (agent, number) in world.agents.iter_mut().zip(0_u32..) {
        agent.group = Some(number.div_ceil(3));
    }
    world
}

#[test]
fn a_wave_whose_group_has_gone_draws_one_whole_group() {
    let mut world = sites(1);
    world.leave(0, false);
    world.wait(20);
    assert_eq!(world.pass(false).refilled, Some(0));
    assert_eq!(world.holders(0), [19, 20, 21]);
}

#[test]
fn a_wave_prefers_newcomers_of_its_own_group() {
    let mut world = sites(1);
    world.leave(0, false);
    let new = world.arrive(None);
    world.agents[new].group = Some(0);
    world.wait(20);
    world.pass(false);
    assert_eq!(world.holders(0), [new]);
}

#[test]
fn a_shrinking_fleet_splits_no_group() {
    let mut world = sites(1);
    (20..40).for_each(|at| world.leave(at, false));
    world.pass(true);
    assert_eq!(world.holders(1), [1, 2, 3]);
}

#[test]
fn an_agent_of_another_group_is_no_successor() {
    let mut world = sites(2);
    let new = world.replace(1);
    let uids = |at: usize| vec![world.agents[at].uid];
    let groups = crate::waves::Groups::new([("a".into(), uids(1)), ("b".into(), uids(new))].into());
    for at in [1, new] {
        groups.mark(&mut world.agents[at]);
    }
    world.pass(false);
    assert_eq!(world.holders(1), [2, 3]);
}
