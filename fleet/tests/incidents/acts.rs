//! What operators and hosts do.

use std::collections::BTreeMap;

use fleet::governance::supersede::How;
use fleet::program::{PinTarget, ProgramPin, RevisionNumber};
use fleet::rollout::{Direction, PlanSpec, WaveSpec};
use fleet::selector::Selector;
use fleet::waves::{Size, WHOLE};

use super::{Incident, OPS, WEB};
use crate::world::operator::Start;
use crate::world::{Agent, Family, FamilyRole, Id, Reaction, delivery, uid};

/// What a role is called in one revision or another.
pub type Kind = [&'static str; 2];

pub const GATEWAYS: Kind = ["gateway", "gw"];
pub const AGENTS: Kind = ["agent", "node"];
const BATCH: Kind = ["batch", "jobs"];

impl Incident {
    /// A family with or without gateways, and maybe another one that wants some of its agents.
    pub fn found(&mut self) {
        let with_gateways = self.random.one_in(2);
        let roles = roles(with_gateways, "role = agent", ["gateway", "agent", "batch"]);
        let web = Family::new(1, roles);
        self.world.families.insert(WEB.to_owned(), web);
        if self.random.one_in(4) {
            let roles = vec![role("agent", "role = agent, zone = a", &[])];
            let ops = Family::new(2, roles);
            self.world.families.insert(OPS.to_owned(), ops);
        }
        if with_gateways {
            self.join("gateway", 4);
            self.join("batch", 3);
        }
        self.join("agent", 20);
    }

    pub fn act(&mut self) {
        let family = match self.random.one_in(4) && self.world.families.contains_key(OPS) {
            true => OPS,
            false => WEB,
        };
        self.sent.clear();
        let newest = self.world.families[family].rollout.clone();
        let order = |incident: &mut Self, give: &dyn Fn(&mut Self, &str) -> bool| {
            newest.as_ref().is_some_and(|id| give(incident, id))
        };
        let kind = self.random.below(46);
        let (told, done) = match kind {
            0..5 => ("start", self.start_any(family, false)),
            5..10 => ("start what is bad", self.start_any(family, true)),
            10..15 => ("back", self.back(family)),
            15 => ("halt", order(self, &|i, id| i.world.halt(id))),
            16 => ("pause", order(self, &|i, id| i.world.pause(id))),
            17..20 => ("resume", order(self, &|i, id| i.world.resume(id))),
            20..23 => ("roll back", order(self, &|i, id| i.world.roll_back(id))),
            23..25 => ("hosts come", self.grow()),
            25..27 => ("hosts sleep", self.sleep()),
            27..31 => ("hosts wake", self.wake()),
            31 => ("hold a role", self.hold()),
            32 => ("hold one", self.hold_one()),
            33..35 => ("let go", self.let_go()),
            35..37 => ("label", self.label()),
            37..40 => ("label back", self.label_back()),
            40 => ("stop collectors", self.stop()),
            41..43 => ("start collectors", self.start_again()),
            43 => ("ask again", self.retry()),
            _ => ("write other roles", self.reshape()),
        };
        self.tell(&format!("{told} ({family}): {done}"));
    }

    fn join(&mut self, role: &str, hosts: u32) {
        for _ in 0..hosts {
            let zone = if self.next_id.is_multiple_of(3) {
                "a"
            } else {
                "b"
            };
            let labels = [("role", role), ("zone", zone)];
            let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned()));
            let agent = Agent::new(BTreeMap::from(labels), self.world.now_ms);
            self.world.agents.insert(self.next_id, agent);
            self.next_id += 1;
        }
    }

    fn grow(&mut self) -> bool {
        let roles = ["agent", "agent", "gateway", "gateway", "batch"];
        let role = self.random.pick(&roles).unwrap_or("agent");
        self.join(role, 5);
        true
    }

    /// Up to so many hosts.
    fn some(&mut self, hosts: usize) -> Vec<Id> {
        let all: Vec<Id> = self.world.agents.keys().copied().collect();
        let some = (0..hosts).filter_map(|_| self.random.pick(&all));
        some.collect()
    }

    fn sleep(&mut self) -> bool {
        for id in self.some(4) {
            self.agent(id).asleep = true;
            self.owed.insert(id);
        }
        true
    }

    fn wake(&mut self) -> bool {
        let agents = self.world.agents.values_mut();
        agents.for_each(|agent| agent.asleep = false);
        true
    }

    fn agent(&mut self, id: Id) -> &mut Agent {
        self.world.agents.get_mut(&id).expect("it is there")
    }

    fn hold(&mut self) -> bool {
        let selector = self.random.pick(&["role = agent", "role = gateway"]);
        let selector = Selector::parse(selector.unwrap_or_default()).expect("a selector");
        self.pin(PinTarget::Selected(selector))
    }

    fn hold_one(&mut self) -> bool {
        let one = self.some(1)[0];
        self.pin(PinTarget::Agent(uid(one)))
    }

    fn pin(&mut self, target: PinTarget) -> bool {
        let Some(stable) = self.world.families[WEB].stable else {
            return false;
        };
        let revision = self.random.pick(&[1, stable]).unwrap_or(stable);
        self.world.pins.push(ProgramPin {
            family: WEB.to_owned(),
            target,
            revision: RevisionNumber(revision),
        });
        self.world.epoch += 1;
        true
    }

    /// All pins end. Who was brought somewhere by its own gets what it has missed; whom a selector held waits for a wave.
    fn let_go(&mut self) -> bool {
        let over = std::mem::take(&mut self.world.pins);
        let any = !over.is_empty();
        let (single, selected): (Vec<_>, Vec<_>) = over
            .into_iter()
            .partition(|pin| matches!(pin.target, PinTarget::Agent(_)));
        for pin in single {
            let ids = self.world.agents.keys().copied();
            let held = ids.filter(|id| pin.target == PinTarget::Agent(uid(*id)));
            self.owed.extend(held);
        }
        self.world.lapse(selected);
        any
    }

    fn label(&mut self) -> bool {
        for id in self.some(3) {
            let role = self.random.pick(&["agent", "gateway", "batch", "nobody"]);
            self.relabel(id, role.unwrap_or("nobody"));
        }
        true
    }

    fn relabel(&mut self, id: Id, role: &str) {
        let agent = self.agent(id);
        agent.labels.insert("role".to_owned(), role.to_owned());
        // Who comes back to its role gets what that has by now.
        let owner = agent.owner.as_ref();
        match owner.is_some_and(|(_, own)| called(own) == role) {
            true => self.owed.insert(id),
            false => self.apart.insert(id),
        };
    }

    fn label_back(&mut self) -> bool {
        let agents = self.world.agents.iter();
        let owned = agents.filter_map(|(id, agent)| Some((*id, called(&agent.owner.as_ref()?.1))));
        for (id, role) in owned.collect::<Vec<_>>() {
            self.relabel(id, role);
        }
        true
    }

    fn stop(&mut self) -> bool {
        for id in self.some(2) {
            self.agent(id).stopped = true;
            self.apart.insert(id);
        }
        self.world.epoch += 1;
        true
    }

    fn start_again(&mut self) -> bool {
        let agents = self.world.agents.iter_mut();
        for (id, agent) in agents.filter(|(_, agent)| agent.stopped) {
            agent.stopped = false;
            self.owed.insert(*id);
        }
        self.world.epoch += 1;
        true
    }

    fn retry(&mut self) -> bool {
        let refuses = |(id, agent): (&Id, &Agent)| (!agent.refused.is_empty()).then_some(*id);
        let refusing: Vec<Id> = self.world.agents.iter().filter_map(refuses).collect();
        refusing.iter().for_each(|id| self.world.retry(*id));
        self.owed.extend(&refusing);
        !refusing.is_empty()
    }

    fn start_any(&mut self, family: &str, bad: bool) -> bool {
        let half = wave(Size::Percent(WHOLE / 2), 10);
        let rest = wave(Size::Percent(WHOLE), 10);
        let plans = [
            vec![wave(Size::Count(1), 3600), rest.clone()],
            vec![wave(Size::Count(1), 10), half.clone(), rest.clone()],
            vec![
                wave(Size::Count(1), 10),
                wave(Size::Percent(WHOLE / 2), 3600),
                rest,
            ],
        ];
        let mut plan = plans[self.random.below(3) as usize].clone();
        if self.random.one_in(4) {
            let all = Some(Size::Percent(WHOLE));
            plan.iter_mut().for_each(|wave| wave.max_unreachable = all);
        }
        let reactions = [Reaction::Crash, Reaction::Reject, Reaction::Sicken];
        let reaction = self.random.pick(&reactions).filter(|_| bad);
        self.start(family, PlanSpec::of(plan), reaction)
    }

    /// The next revision has other roles: some are renamed, or take fewer agents, or more.
    fn reshape(&mut self) -> bool {
        let web = self.world.families.get_mut(WEB).expect("it is there");
        let with_gateways = web.roles.len() > 1;
        let agents = [
            "role = agent",
            "role = agent, zone = b",
            "role in (agent, nobody)",
        ];
        let agents = self.random.pick(&agents).unwrap_or_default();
        let mut name = |kind: &Kind| self.random.pick(kind).unwrap_or_default();
        let names = [name(&GATEWAYS), name(&AGENTS), name(&BATCH)];
        web.draft = Some(roles(with_gateways, agents, names));
        true
    }

    /// A new revision, which all or one cannot run if there is a `reaction`.
    pub fn start(&mut self, family: &str, plan: PlanSpec, reaction: Option<Reaction>) -> bool {
        let to = self.world.families[family].latest + 1;
        let all: Vec<Id> = self.world.agents.keys().copied().collect();
        let only = self.random.pick(&all).filter(|_| self.random.one_in(2));
        let concerned = all.iter().filter(|id| only.is_none_or(|only| only == **id));
        for (id, reaction) in concerned.zip(std::iter::repeat(reaction)) {
            let Some(reaction) = reaction else { continue };
            for role in [GATEWAYS, AGENTS, BATCH].concat() {
                let hash = delivery(family, role, to);
                self.world.reactions.insert((*id, hash), reaction);
            }
        }
        let how = [How::Restart, How::Restart, How::Continue];
        let how = self.random.pick(&how);
        let record = &self.world.families[family];
        let roles = record.draft.as_ref().unwrap_or(&record.roles).clone();
        let members = self.world.members_of(family, &roles).len() as u64;
        let started = self.world.start(&Start {
            family,
            plan,
            reach: Some(members),
            supersede: how,
            to: None,
            direction: Direction::Forward,
        });
        if let Err(why) = &started {
            self.tell(why);
        }
        started.is_ok()
    }

    fn back(&mut self, family: &str) -> bool {
        let to = 1 + self.random.below(3);
        let stable = self.world.families[family].stable;
        let started = self.world.back(family, to, Some(How::Restart));
        if started.is_ok() {
            let stable = stable.map(|stable| (family.to_owned(), stable));
            self.bad.extend(stable);
            self.bad.remove(&(family.to_owned(), to));
        }
        started.is_ok()
    }
}

/// What the hosts of a role have as their label.
fn called(role: &str) -> &'static str {
    let mut kinds = [GATEWAYS, AGENTS, BATCH].into_iter();
    kinds.find(|kind| kind.contains(&role)).expect("a role")[0]
}

/// Those of the family, with or without gateways.
fn roles(with_gateways: bool, agents: &str, names: [&str; 3]) -> Vec<FamilyRole> {
    let [gateway, agent, batch] = names;
    match with_gateways {
        true => vec![
            role(gateway, "role = gateway", &[]),
            role(agent, agents, &[gateway]),
            role(batch, "role = batch", &[]),
        ],
        false => vec![role(agent, agents, &[])],
    }
}

fn role(name: &str, selector: &str, after: &[&str]) -> FamilyRole {
    let selector = Selector::parse(selector).expect("a selector");
    let after = after.iter().map(|role| (*role).to_owned()).collect();
    (name.to_owned(), selector, after)
}

pub fn wave(size: Size, soak_s: u64) -> WaveSpec {
    WaveSpec::of(size, soak_s * 1000)
}
