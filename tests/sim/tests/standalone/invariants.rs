//! What must hold for every offer and every step of a rollout, whatever operators and hosts have done.
//!
//! The checker reads stored documents and keeps its own records. It never asks `desired()`.

use std::collections::{BTreeMap, BTreeSet};

use fleet::bucket::Bucket;
use otelconfig::family::stop_delivery;
use partition::control::{Doc, Documents};
use primitives::selector::Selector;
use proto::store::{Act, Delivery, DeliveryState, Pin, Rollout, RolloutState};
use proto::uid::Uid;
use sim::time::wall_ms;

use super::agent::{id_of, uid};
use super::{Id, Offer, World, host};

pub type Violation = String;

/// After one operator action an agent may be updated, rolled back, and catch up with what it had missed.
const OFFERS_MAX: u32 = 3;

/// The names that revisions give to a receiving role, and to the role that sends to it.
const RECEIVERS: [&str; 2] = ["gateway", "gw"];
const SENDERS: [&str; 2] = ["agent", "node"];

#[derive(Default)]
pub struct Checker {
    pub hosts: Id,
    /// May get one config outside a wave, to catch up after being offline, stopped or pinned.
    behind: BTreeSet<Id>,
    /// Separated from their role by a label, a stop order or a second agent with their uid.
    separated: BTreeSet<Id>,
    /// Revisions that were rolled back, or that `rollout back` has left, by family.
    withdrawn: BTreeSet<(String, u64)>,
    /// The hashes that each agent has failed with since its last retry.
    failed: BTreeSet<(Id, Vec<u8>)>,
    /// Each agent's last offer, if its delivery needs another: the delivery's hash, and whether the offer was a package.
    installs: BTreeMap<Id, (Vec<u8>, bool)>,
    /// Since the last operator action.
    offers: BTreeMap<Id, u32>,
    /// By rollout and role: the newest open wave, and when it opened.
    waves: BTreeMap<(String, String), (u32, u64)>,
    /// Rollouts whose failures an operator has accepted.
    resumed: BTreeSet<String>,
    last_event_ms: u64,
}

macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {{
        let holds: bool = $condition;
        if !holds {
            return Err(format!($($message)+));
        }
    }};
}
pub(super) use ensure;

/// An offer and the state in which it was made.
struct Context<'a> {
    world: &'a World,
    documents: Documents,
    id: Id,
    previous: Option<&'a Delivery>,
    delivery: &'a Delivery,
}

fn needs_package(world: &World, offer: &Offer) -> bool {
    let (agent, version) = (
        &world.agents[&offer.agent],
        &offer.delivery.collector_version,
    );
    let has_package = !version.is_empty()
        && agent
            .labels
            .get("host.arch")
            .is_some_and(|it| it == "amd64");
    has_package
        && agent.accepts_packages()
        && agent.version() != version
        && !has_failed_stable_package(world, offer)
}

fn has_stable_package(world: &World, delivery: &Delivery) -> bool {
    let documents = world.server.documents();
    let stable = documents.stable_revision(&delivery.family);
    let role = stable.and_then(|it| it.roles.iter().find(|it| it.name == delivery.role));
    role.and_then(|it| it.collector.as_ref())
        .is_some_and(|it| it.version == delivery.collector_version)
}

fn has_failed_stable_package(world: &World, offer: &Offer) -> bool {
    let version = &offer.delivery.collector_version;
    let record = world.server.record(offer.agent).expect("it has reported");
    let error = format!("cannot install collector {version}:");
    has_stable_package(world, &offer.delivery)
        && record.refused.iter().any(|it| it.why.starts_with(&error))
}

/// A package goes only to an agent that can take it, and with its config only to one that switches pairs. The config goes
/// first if the agent is catching up with the stable package. Nothing is offered during an install that makes progress.
fn check_package(world: &World, offer: &Offer) -> Result<(), Violation> {
    let (agent, delivery) = (&world.agents[&offer.agent], &offer.delivery);
    ensure!(!offer.interrupts, "it is still installing a package");

    let documents = world.server.documents();
    let rollout = documents.rollouts.get(&delivery.rollout);
    let is_rollback = rollout.is_some_and(|it| it.value.to != delivery.revision);
    let catches_up = has_stable_package(world, delivery) && !is_rollback;
    let was_offered = offer
        .previous
        .as_ref()
        .is_some_and(|it| it.hash == delivery.hash);
    let has_config = was_offered || agent.running == delivery.hash;

    let is_due = needs_package(world, offer) && (!catches_up || has_config);
    ensure!(
        offer.is_package == is_due,
        "whether a package is due is {is_due}"
    );
    let needs_config = !is_due || agent.switches_pairs();
    ensure!(
        offer.has_config == needs_config,
        "whether the config is due is {needs_config}"
    );
    Ok(())
}

// === impl Checker ===

impl Checker {
    pub fn operator_acts(&mut self) {
        self.offers.clear();
        self.last_event_ms = wall_ms();
    }

    pub fn host_changed(&mut self, world: &World, id: Id, command: &str) {
        let has_own_label = || {
            let role = world
                .server
                .delivery(id)
                .map(|it| it.role)
                .unwrap_or_default();
            let kinds = [RECEIVERS, SENDERS, ["batch", "jobs"]];
            kinds.iter().any(|names| {
                names.contains(&&*role) && names[0] == world.agents[&id].labels["role"]
            })
        };
        match command {
            "stop" | "clone" => self.separated.insert(id),
            "label" if !has_own_label() => self.separated.insert(id),
            _ => self.behind.insert(id),
        };
        self.failed
            .retain(|(host, _)| *host != id || command != "retry");
    }

    /// An agent with a pin of its own catches up at once. Those that a selector held wait for a wave.
    pub fn pin_ended(&mut self, pin: &Pin) {
        self.behind.extend(Uid::from_wire(&pin.uid).map(id_of));
    }

    pub fn offer(&mut self, world: &World, offer: &Offer) -> Result<(), Violation> {
        let Offer {
            agent: id,
            previous,
            delivery,
            ..
        } = offer;
        let cx = Context {
            world,
            documents: world.server.documents(),
            id: *id,
            previous: previous.as_ref(),
            delivery,
        };
        let describe = |it: &Delivery| {
            format!(
                "{}/{} revision {} in `{}`",
                it.family, it.role, it.revision, it.rollout
            )
        };
        // The offers of a delivery with a package have one cause, which was checked with the first.
        let is_next_step =
            self.installs.remove(id) == Some((delivery.hash.clone(), !offer.is_package));
        let step = (*id, (delivery.hash.clone(), offer.is_package));
        self.installs
            .extend(needs_package(world, offer).then_some(step));
        let checked = check_package(world, offer).and_then(|()| match is_next_step {
            true => self.check_not_withdrawn(&cx),
            false => self.check_offer(&cx),
        });
        checked.map_err(|why| {
            format!(
                "{} got {} after {:?}: {why}",
                host(*id),
                describe(delivery),
                cx.previous.map(describe)
            )
        })
    }

    fn check_offer(&mut self, cx: &Context<'_>) -> Result<(), Violation> {
        let offers = self.offers.entry(cx.id).or_default();
        *offers += 1;
        ensure!(*offers <= OFFERS_MAX, "offers keep coming");
        let record = cx.world.server.record(cx.id).expect("it has reported");
        ensure!(!record.duplicate, "two agents use its uid");
        let is_empty = cx.delivery.hash == stop_delivery().as_bytes();
        ensure!(
            is_empty == record.stopped,
            "only a stopped agent gets the empty config, and it gets no other"
        );
        if is_empty {
            return Ok(());
        }
        self.failed
            .extend(record.refused.iter().map(|it| (cx.id, it.hash.clone())));
        ensure!(
            !self.failed.contains(&(cx.id, cx.delivery.hash.clone())),
            "it has failed with that config"
        );
        self.check_cause(cx)?;
        self.check_compatible(cx)?;
        self.check_not_withdrawn(cx)?;
        cx.check_wave()
    }

    /// An agent that has an owner is moved by a rollout or by its own pin, or catches up once.
    fn check_cause(&mut self, cx: &Context<'_>) -> Result<(), Violation> {
        let was_behind = self.behind.remove(&cx.id);
        if was_behind {
            self.separated.remove(&cx.id);
        }
        let Some(previous) = cx.previous else {
            // It joins at the stable revision, and follows an open rollout after the last wave.
            self.behind.extend(
                cx.newest_rollout()
                    .filter(|it| it.ended_ms == 0)
                    .map(|_| cx.id),
            );
            return Ok(());
        };
        if (&previous.family, &previous.role) != (&cx.delivery.family, &cx.delivery.role) {
            self.separated.insert(cx.id);
        }
        let own_pins = cx
            .documents
            .live_pins()
            .filter(|pin| pin.value.uid == uid(cx.id).as_bytes());
        let pinned: Vec<u64> = own_pins
            .filter(|pin| pin.value.family == cx.delivery.family)
            .map(|pin| pin.value.revision)
            .collect();
        if !pinned.is_empty() && cx.delivery.rollout.is_empty() {
            ensure!(
                pinned.contains(&cx.delivery.revision),
                "it is pinned to another revision"
            );
            return Ok(());
        }
        ensure!(
            was_behind || !cx.delivery.rollout.is_empty() || cx.follows_rollout(),
            "nothing moves it"
        );
        Ok(())
    }

    /// No sender is ahead of a receiver. Receivers accept a new input with every even revision.
    fn check_compatible(&self, cx: &Context<'_>) -> Result<(), Violation> {
        let Delivery {
            family,
            role,
            revision,
            ..
        } = cx.delivery;
        let is_receiver = RECEIVERS.contains(&role.as_str());
        let is_in_step = |id: Id| !self.separated.contains(&id) && pins_of(cx.world, id).is_empty();
        if *revision == 0 || !is_in_step(cx.id) || !is_receiver && !SENDERS.contains(&role.as_str())
        {
            return Ok(());
        }
        let peers = if is_receiver { SENDERS } else { RECEIVERS };
        for (id, agent) in &cx.world.agents {
            let Some(other) = cx
                .world
                .server
                .delivery(*id)
                .filter(|it| it.family == *family && peers.contains(&&*it.role))
            else {
                continue;
            };
            let (sender, receiver) = if is_receiver {
                (other.revision, *revision)
            } else {
                (*revision, other.revision)
            };
            let is_excused = || {
                agent.offline
                    || self.behind.contains(id)
                    || !is_in_step(*id)
                    || !cx.is_claimed(*id, &peers)
            };
            ensure!(
                sender / 2 <= receiver / 2 || other.revision == 0 || is_excused(),
                "it is out of step with {}",
                host(*id)
            );
        }
        Ok(())
    }

    /// A withdrawn revision goes only to pinned agents, and to receivers that senders still rely on.
    fn check_not_withdrawn(&self, cx: &Context<'_>) -> Result<(), Violation> {
        let Delivery {
            family,
            role,
            revision,
            ..
        } = cx.delivery;
        let is_pinned = cx
            .documents
            .live_pins()
            .any(|pin| pin.value.revision == *revision);
        let is_withdrawn = self.withdrawn.contains(&(family.clone(), *revision));
        ensure!(
            !is_withdrawn || is_pinned || RECEIVERS.contains(&role.as_str()),
            "that revision was withdrawn"
        );
        Ok(())
    }

    /// Called with each audit event of the control group, within a second of its commit.
    pub fn event(&mut self, world: &World, event: &Act) -> Result<(), Violation> {
        self.last_event_ms = wall_ms();
        let documents = world.server.documents();
        let Some(doc) = event
            .object
            .strip_prefix("rollout/")
            .and_then(|id| documents.rollouts.get(id))
        else {
            return Ok(());
        };
        let rollout = &*doc.value;
        self.track_withdrawn(rollout);
        let role = event.detail.split(' ').next().unwrap_or_default();
        let checked = match event.action.as_str() {
            "wave.open" | "role.finish" => self.check_step(world, rollout, role, event),
            "rollout.complete" => self.check_updated(world, rollout, |_, _| true),
            "rollout.resume" => {
                self.resumed.insert(rollout.id.clone());
                Ok(())
            }
            _ => Ok(()),
        };
        checked.map_err(|why| format!("{} {} {}: {why}", rollout.id, event.action, event.detail))
    }

    fn track_withdrawn(&mut self, rollout: &Rollout) {
        let [from, to] =
            [rollout.from, rollout.to].map(|revision| (rollout.family.clone(), revision));
        match rollout.state() {
            RolloutState::RollingBack if rollout.back => _ = self.withdrawn.remove(&from),
            RolloutState::RollingBack => _ = self.withdrawn.insert(to),
            RolloutState::Running | RolloutState::Completed => {
                self.withdrawn.extend(rollout.back.then_some(from));
                self.withdrawn.remove(&to);
            }
            _ => {}
        }
    }

    /// Waves open in order and outside freezes, after the wave before has soaked and runs the target.
    fn check_step(
        &mut self,
        world: &World,
        rollout: &Rollout,
        role: &str,
        event: &Act,
    ) -> Result<(), Violation> {
        let documents = world.server.documents();
        let domain = documents.domain(rollout);
        let progress = domain
            .roles
            .iter()
            .find(|it| it.name == role)
            .expect("the event names a role");
        let key = (rollout.id.clone(), role.to_owned());
        let passed = self.waves.get(&key).copied();
        if event.action == "wave.open" {
            let is_frozen = documents
                .freezes
                .values()
                .any(|it| (it.value.from_ms..it.value.until_ms).contains(&event.at_ms));
            ensure!(
                !is_frozen || domain.plan.urgent && !rollout.parent.is_empty() || rollout.back,
                "a freeze is in force"
            );
            let number = event
                .detail
                .split([' ', ':'])
                .nth(2)
                .and_then(|it| it.parse::<u32>().ok())
                .expect("a wave");
            let next = passed.map_or(1, |(wave, _)| wave + 2);
            ensure!(
                number == next || next == 2 && number == progress.continue_at,
                "wave {next} was skipped"
            );
            self.waves.insert(key, (number - 1, event.at_ms));
        }
        let Some((wave, opened_ms)) = passed else {
            return Ok(());
        };
        let is_judged = |name: &str, of: u32| name == role && of == wave;
        let has_converged = members(world, rollout)
            .iter()
            .any(|it| is_judged(&it.role, it.wave) && it.bucket == Bucket::Converged);
        ensure!(
            !has_converged || event.at_ms - opened_ms >= domain.wave(progress, wave).soak_ms,
            "wave {} has not soaked",
            wave + 1
        );
        self.check_updated(world, rollout, is_judged)
    }

    /// These members really run the target, unless something that an operator can see keeps them from it.
    fn check_updated(
        &self,
        world: &World,
        rollout: &Rollout,
        is_judged: impl Fn(&str, u32) -> bool,
    ) -> Result<(), Violation> {
        let (documents, mut members) = (world.server.documents(), members(world, rollout));
        members.retain(|it| is_judged(&it.role, it.wave));
        let is_lagging = |member: &&Member| {
            let Some(agent) = world.agents.get(&member.id) else {
                return false;
            };
            let delivery = world.server.delivery(member.id).unwrap_or_default();
            let config = |revision: u64, role: &str| {
                let stored = documents
                    .revisions
                    .get(&(rollout.family.clone(), revision))?;
                stored
                    .value
                    .roles
                    .iter()
                    .find(|it| it.name == role)
                    .map(|it| &it.config)
            };
            let is_sent = delivery.family == rollout.family
                && config(delivery.revision, &delivery.role) == config(rollout.to, &member.role);
            let is_updated = is_sent && agent.running == delivery.hash;
            let is_excepted =
                member.bucket.is_named_exception() || !pins_of(world, member.id).is_empty();
            let has_failed = matches!(member.bucket, Bucket::Failed(_));
            !(is_updated || is_excepted || has_failed && self.resumed.contains(&rollout.id))
        };
        let lagging: Vec<_> = members
            .iter()
            .filter(is_lagging)
            .map(|it| (host(it.id), it.bucket))
            .collect();
        // The default gate passes with 99% of a wave.
        ensure!(
            lagging.len() <= members.len() / 100,
            "{lagging:?} do not run the target"
        );
        Ok(())
    }

    /// Called when a `run` command ends.
    pub fn at_rest(&self, world: &World) -> Result<(), Violation> {
        for doc in world
            .server
            .documents()
            .rollouts
            .values()
            .filter(|doc| doc.value.ended_ms == 0)
        {
            let (id, has_just_moved) = (&doc.value.id, wall_ms() < self.last_event_ms + 2_000);
            ensure!(
                has_just_moved || !world.server.cx.waiting.of(id).is_empty(),
                "{id} does not say what it waits for"
            );
            for member in members(world, &doc.value)
                .iter()
                .filter(|it| it.bucket == Bucket::Converged)
            {
                let runs = world
                    .server
                    .delivery(member.id)
                    .is_some_and(|it| it.hash == world.agents[&member.id].running);
                ensure!(
                    runs,
                    "{} is converged in {id}, but runs another config",
                    host(member.id)
                );
            }
        }
        Ok(())
    }
}

// === impl Context ===

impl Context<'_> {
    fn newest_rollout(&self) -> Option<&Rollout> {
        let mut newest_first = self
            .documents
            .of_family(&self.delivery.family)
            .map(|doc| &*doc.value);
        newest_first.find(|rollout| rollout.prepared)
    }

    /// Whether the agent has no wave in its family's newest rollout, and goes with its role.
    fn follows_rollout(&self) -> bool {
        self.newest_rollout().is_some_and(|rollout| {
            let is_done = rollout
                .roles
                .iter()
                .any(|it| it.done && it.role == self.delivery.role);
            let is_member = members(self.world, rollout)
                .iter()
                .any(|it| it.id == self.id);
            let is_late = self
                .previous
                .is_some_and(|it| it.owned_since >= rollout.opening_epoch);
            rollout.roll_back.is_some() && (is_late || !is_member)
                || is_done && !is_member && self.delivery.revision == rollout.to
        })
    }

    /// Whether one of these roles matches the agent in the family's newest target. Other agents keep their config.
    fn is_claimed(&self, id: Id, names: &[&str]) -> bool {
        let target = self
            .newest_rollout()
            .and_then(|it| self.documents.revision(&it.family, it.to));
        target.is_some_and(|doc| {
            doc.value
                .roles
                .iter()
                .any(|role| names.contains(&&*role.name) && matches(self.world, id, &role.selector))
        })
    }

    /// A rollout gives its target only to members whose turn has come.
    fn check_wave(&self) -> Result<(), Violation> {
        let Delivery {
            family,
            role,
            revision,
            rollout: id,
            ..
        } = self.delivery;
        let rollout = self.documents.rollouts.get(id).map(|doc| &*doc.value);
        let is_first = self.previous.is_none_or(|previous| previous.rollout != *id);
        let Some(rollout) = rollout.filter(|it| {
            is_first && it.family == *family && it.to == *revision && it.roll_back.is_none()
        }) else {
            return Ok(());
        };
        ensure!(
            rollout.state() == RolloutState::Running,
            "the rollout is {:?}",
            rollout.state()
        );
        let domain = self.documents.domain(rollout);
        let progress = domain
            .roles
            .iter()
            .find(|it| it.name == *role)
            .expect("the rollout has the role");
        let member = members(self.world, rollout)
            .into_iter()
            .find(|it| it.id == self.id)
            .ok_or("it is not a member")?;
        ensure!(
            member.wave < progress.open_waves || progress.done,
            "wave {} is not open",
            member.wave + 1
        );
        let unfinished = domain
            .roles
            .iter()
            .find(|it| !it.done && progress.after.contains(&it.name));
        ensure!(
            unfinished.is_none() || domain.plan.interleave || rollout.back,
            "an earlier role is not done"
        );

        let is_in_flight = |it: &Delivery| {
            it.rollout == *id
                && it.role == *role
                && matches!(it.state(), DeliveryState::Offered | DeliveryState::Applying)
        };
        let in_flight = self
            .world
            .agents
            .keys()
            .filter_map(|id| self.world.server.delivery(*id))
            .filter(is_in_flight)
            .count();
        let limit = domain
            .wave(progress, progress.open_waves.saturating_sub(1))
            .max_in_flight as usize;
        ensure!(
            limit == 0 || in_flight <= limit,
            "{in_flight} offers are in flight, and the wave allows {limit}"
        );

        let owned_since = self.previous.map_or(u64::MAX, |it| it.owned_since);
        let has_released = |Doc {
                                version,
                                value: pin,
                                ..
                            }: &Doc<Pin>| {
            pin.ended
                && pin.family == *family
                && pin.revision != *revision
                && *version > rollout.opening_epoch.max(owned_since)
        };
        ensure!(
            !pins_of(self.world, self.id).iter().any(has_released),
            "its pin ended during the rollout, so it waits for the next one"
        );
        Ok(())
    }
}

/// Includes ended selector pins, whose agents wait for a later rollout.
pub(super) fn pins_of(world: &World, id: Id) -> Vec<Doc<Pin>> {
    let holds = |doc: &Doc<Pin>| match doc.value.uid.is_empty() {
        true => matches(world, id, &doc.value.selector),
        false => !doc.value.ended && doc.value.uid == uid(id).as_bytes(),
    };
    world
        .server
        .documents()
        .pins
        .values()
        .filter(|doc| holds(doc))
        .cloned()
        .collect()
}

pub(super) fn matches(world: &World, id: Id, selector: &str) -> bool {
    Selector::parse(selector)
        .expect("it was validated")
        .matches(&world.agents[&id].labels)
}

pub(super) struct Member {
    pub id: Id,
    pub role: String,
    pub wave: u32,
    pub bucket: Bucket,
}

pub(super) fn members(world: &World, rollout: &Rollout) -> Vec<Member> {
    let documents = world.server.documents();
    let target = documents
        .revision(&rollout.family, rollout.to)
        .expect("the target is stored");
    let member = |it: partition::MemberView| Member {
        id: id_of(it.uid),
        role: target.value.roles[it.role as usize].name.clone(),
        wave: it.wave,
        bucket: it.bucket,
    };
    world
        .server
        .members(rollout)
        .into_iter()
        .map(member)
        .collect()
}
