//! Random rollouts of an overlay. Teams release and go back, operators halt, canaries fail, and the controller is replaced.

use control::controller::Verb;
use control::documents::lookup;
use control::ops::{self, Caller};
use fleet::governance::actor::Role;
use otelconfig::add::overlay::FILE;
use partition::control::Documents;
use proto::api;
use proto::store::{self, RolloutState};
use sim::chance::Chance;
use sim::time::sleep_ms;

use super::agent::{POLL_SECONDS, Reaction};
use super::{Agent, Id, Offer, World, manifests};
use crate::seeds::seeds;

/// Stages of 1, 1 and 10 families.
const FAMILIES: u32 = 12;
const AGENTS_EACH: u32 = 3;
const NAME: &str = "overlay/mask";

const OVERLAY: &str = "apiVersion: muster/v1
kind: Overlay
metadata: {name: mask}
spec:
  config: 'processors: {redaction/mask: {allow_all_keys: true}}'
  insert: [{processor: redaction/mask}]
";

struct Operator;

impl Caller for Operator {
    fn name(&self) -> &str {
        "operator"
    }

    fn role(&self) -> Role {
        Role::Editor
    }
}

struct Incident<'a> {
    world: &'a mut World,
    seed: u64,
    chance: Chance,
    seconds: u32,
    seen: Vec<&'static str>,
}

#[test]
fn overlays_keep_their_stages_halts_and_adoption_whatever_happens() {
    let run = |seed| {
        super::run(async |script| {
            let mut incident = Incident {
                world: &mut script.world,
                seed,
                chance: Chance::new(seed),
                seconds: 0,
                seen: vec![],
            };
            Box::pin(incident.play()).await;
            incident.seen
        })
    };
    let seen: Vec<_> = seeds(12).flat_map(run).collect();
    for what in [
        "completed",
        "rolled back",
        "halted by a gate",
        "halted with several children",
        "released after adoption",
        "went back after adoption",
    ] {
        assert!(seen.contains(&what), "no incident shows `{what}`");
    }
}

fn family(number: u32) -> String {
    format!("team-{number:02}")
}

fn has_overlay(revision: &store::Revision) -> bool {
    revision
        .roles
        .iter()
        .all(|role| role.config.contains_key(FILE))
}

fn has_adopted(documents: &Documents, family: &str) -> bool {
    documents.stable_revision(family).is_some_and(has_overlay)
}

impl Incident<'_> {
    async fn play(&mut self) {
        self.apply(manifests::plan("quick", "1 soak 5s | 100% soak 5s"))
            .await;
        for id in 1..=FAMILIES * AGENTS_EACH {
            let labels = [("team".to_owned(), family(id % FAMILIES))];
            self.world.agents.insert(id, Agent::new(id, labels.into()));
            self.world.check_in(id).await;
        }
        for number in 0..FAMILIES {
            self.release(number).await;
        }
        self.run(90).await;
        self.apply(OVERLAY.to_owned()).await;
        self.start(NAME, 0).await.expect("the overlay starts");
        if self.seed.is_multiple_of(2) {
            // Revision 2 is the composed one, unless the team releases first.
            let bad = self.chance.below(FAMILIES.into()) as u32;
            let hosts = (1..=FAMILIES * AGENTS_EACH).filter(|id| id % FAMILIES == bad);
            self.world
                .reactions
                .extend(hosts.map(|id| ((id, family(bad), 2), Reaction::Reject)));
        }
        for _ in 0..40 {
            let seconds = self.chance.between(1, 12) as u32;
            self.run(seconds).await;
            Box::pin(self.act()).await;
        }
        self.settle().await;
    }

    async fn act(&mut self) {
        let (number, parent) = (self.chance.below(FAMILIES.into()) as u32, self.parent());
        let documents = self.world.server.documents();
        let is_adopted = has_adopted(&documents, &family(number));
        let state = parent.state();
        if state == RolloutState::Halted && !parent.held_by_person {
            self.seen.push("halted by a gate");
        }
        match self.chance.below(8) {
            _ if state == RolloutState::Halted
                && self.seed.is_multiple_of(3)
                && parent.roll_back.is_none() =>
            {
                self.steer(NAME, Verb::RollBack).await
            }
            0..=3 if state == RolloutState::Halted => self.steer(NAME, Verb::Resume).await,
            0 | 1 => self.world.server.restart_controller(),
            2 | 3 if self.release(number).await && is_adopted => {
                self.seen.push("released after adoption")
            }
            4 if self.start(&family(number), 1).await.is_ok() && is_adopted => {
                self.seen.push("went back after adoption")
            }
            5 => {
                let children = documents.rollouts.values().map(|doc| &doc.value);
                let open: Vec<_> = children
                    .filter(|it| it.parent == parent.id && lookup::is_open(it))
                    .collect();
                self.seen
                    .extend((open.len() > 1).then_some("halted with several children"));
                if let Some(child) = open.first() {
                    self.steer(&child.id, Verb::Halt).await;
                }
            }
            _ => {}
        }
    }

    /// Resumes until the overlay's rollout has ended, and checks what every family ends with.
    async fn settle(&mut self) {
        self.world.reactions.clear();
        for _ in 0..40 {
            let hosts: Vec<Id> = self.world.agents.keys().copied().collect();
            for id in hosts {
                self.world
                    .server
                    .edit(id, |it| _ = ops::retry::clear_failures(it))
                    .await;
            }
            self.steer(NAME, Verb::Resume).await;
            // A team's own rollout that a gate has stopped would keep its family busy.
            for number in 0..FAMILIES {
                self.steer(&family(number), Verb::Resume).await;
            }
            self.run(30).await;
            if !lookup::is_open(&self.parent()) {
                break;
            }
        }
        let (parent, documents) = (self.parent(), self.world.server.documents());
        let is_complete = parent.state() == RolloutState::Completed;
        assert!(
            is_complete || parent.state() == RolloutState::RolledBack,
            "seed {}: {parent:#?}",
            self.seed
        );
        for name in (0..FAMILIES).map(family) {
            assert_eq!(
                has_adopted(&documents, &name),
                is_complete,
                "seed {}: {name}",
                self.seed
            );
        }
        self.seen.push(if is_complete {
            "completed"
        } else {
            "rolled back"
        });
    }

    async fn run(&mut self, seconds: u32) {
        for _ in 0..seconds {
            sleep_ms(1_000).await;
            self.seconds += 1;
            self.check_stages();
            let hosts = self.world.agents.keys().copied();
            let due: Vec<Id> = hosts
                .filter(|id| (self.seconds + id).is_multiple_of(POLL_SECONDS))
                .collect();
            for id in due {
                let before = self.world.server.documents();
                if let Some(offer) = self.world.check_in(id).await {
                    self.check_offer(&before, &offer);
                }
            }
        }
    }

    fn check_stages(&self) {
        let (parent, documents) = (self.parent(), self.world.server.documents());
        let has_child = |name: &String| {
            documents
                .of_family(name)
                .any(|it| !it.value.parent.is_empty())
        };
        let started = (0..FAMILIES).map(family).filter(has_child).count();
        let done = (0..FAMILIES)
            .map(family)
            .filter(|it| has_adopted(&documents, it))
            .count();
        let allowed = if done < 2 { done + 1 } else { usize::MAX };
        assert!(
            started <= allowed || parent.roll_back.is_some(),
            "seed {}: {started} families started after {done} completed",
            self.seed
        );
    }

    fn check_offer(&self, before: &Documents, Offer { delivery, .. }: &Offer) {
        let Some(parent) = before.find_rollout(NAME).map(|doc| &doc.value) else {
            return;
        };
        let seed = self.seed;
        let is_masked = before
            .revisions
            .get(&(delivery.family.clone(), delivery.revision))
            .is_some_and(|it| has_overlay(&it.value));
        let is_adopted = has_adopted(before, &delivery.family);
        assert!(
            is_masked || !is_adopted || parent.roll_back.is_some(),
            "seed {seed}: no overlay in {delivery:?}"
        );
        let is_stopped = parent.state() == RolloutState::Halted && parent.roll_back.is_none();
        assert!(
            !is_masked || is_adopted || !is_stopped,
            "seed {seed}: offered during a halt: {delivery:?}"
        );
    }

    fn parent(&self) -> store::Rollout {
        lookup::rollout(&self.world.server.documents(), NAME)
            .cloned()
            .unwrap_or_default()
    }

    /// Applies and starts a team's next revision. False if the start is refused.
    async fn release(&mut self, number: u32) -> bool {
        let name = family(number);
        let definition = format!("{number}: agent <- team = {name}");
        self.apply(manifests::family(&name, &definition, self.seconds.into()))
            .await;
        self.start(&name, 0).await.is_ok()
    }

    async fn apply(&self, yaml: String) {
        let manifests = vec![api::Manifest {
            yaml,
            ..Default::default()
        }];
        let request = api::ApplyRequest {
            manifests,
            ..Default::default()
        };
        let no_collectors = |_| std::future::ready(Default::default());
        Box::pin(ops::apply(
            &self.world.server.cx,
            &request,
            &Operator,
            no_collectors,
        ))
        .await
        .expect("the manifest is valid");
    }

    /// Goes back to a revision other than 0.
    async fn start(&self, family: &str, revision: u64) -> ops::Result<store::Rollout> {
        let request = api::StartRolloutRequest {
            family: family.to_owned(),
            plan: "quick".to_owned(),
            back: revision != 0,
            revision,
            ..Default::default()
        };
        Box::pin(ops::start(&self.world.server.cx, request, &Operator)).await
    }

    /// An order that the rollout's state refuses is part of the game.
    async fn steer(&self, id: &str, verb: Verb) {
        let request = api::RolloutVerb {
            id: id.to_owned(),
            ..Default::default()
        };
        let _ = Box::pin(ops::steer(&self.world.server.cx, verb, &request, &Operator)).await;
    }
}
