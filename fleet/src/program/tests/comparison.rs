//! Compares the rules with their previous implementation in `oracle`, on seeded random snapshots and agents.
//!
//! `CASES=2000000 cargo test -p fleet --lib comparison -- --nocapture` also prints what the cases reached. The first
//! `MUTATION_CASES` are rerun with one condition of the oracle inverted, to show that the comparison would notice.

use std::cell::RefCell;
use std::fmt::Debug;
use std::panic::Location;

use super::oracle as old;
use super::*;

const PROBES: usize = 337;
const FAMILIES: [&str; 3] = ["web", "db", "ops"];
const ROLES: [&str; 3] = ["agent", "gateway", "node"];
const SELECTORS: [&str; 6] = ["x = 1", "x = 2", "x = 3", "x in (1, 2)", "y", "x"];
const LABELS: [&str; 8] = ["x=1", "x=1", "x=2", "x=2", "x=3", "x=1,y=1", "y=1", ""];

#[derive(Clone, Copy, Default)]
struct Probe {
    at: Option<&'static Location<'static>>,
    /// Indexed by the condition's value.
    hits: [u64; 2],
    caught: [bool; 2],
}

#[derive(Default)]
struct Coverage {
    probes: Vec<Probe>,
    rules: BTreeMap<&'static str, u64>,
    /// Conditions of the current call whose inversion has not been caught yet.
    to_mutate: Vec<(usize, bool)>,
    mutant: Option<(usize, bool)>,
}

thread_local! {
    static COVERAGE: RefCell<Coverage> = RefCell::default();
}

#[track_caller]
pub fn probe(index: usize, value: bool) -> bool {
    let at = Location::caller();
    COVERAGE.with_borrow_mut(|coverage| {
        if let Some(mutant) = coverage.mutant {
            return value != (mutant == (index, value));
        }
        let probe = &mut coverage.probes[index];
        probe.at = Some(at);
        probe.hits[usize::from(value)] += 1;
        if !probe.caught[usize::from(value)] {
            coverage.to_mutate.push((index, value));
        }
        value
    })
}

pub fn hit<T>(rule: &'static str, result: Option<T>) -> Option<T> {
    if result.is_some() {
        COVERAGE.with_borrow_mut(|coverage| *coverage.rules.entry(rule).or_default() += 1);
    }
    result
}

struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)) % bound
    }

    fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    fn pick<'t, T>(&mut self, items: &'t [T]) -> &'t T {
        &items[self.below(items.len() as u64) as usize]
    }

    fn maybe<T>(&mut self, percent: u64, make: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.chance(percent).then(|| make(self))
    }

    fn revision(&mut self) -> RevisionNumber {
        RevisionNumber(1 + self.below(4))
    }

    fn epoch(&mut self) -> Epoch {
        Epoch(1 + self.below(6))
    }

    fn roles<C: FromIterator<String>>(&mut self, percent: u64) -> C {
        let roles = ROLES.iter().filter(|_| self.chance(percent));
        roles.map(|role| (*role).to_owned()).collect()
    }

    fn selector(&mut self) -> Selector {
        Selector::parse(self.pick::<&str>(&SELECTORS)).unwrap()
    }

    /// Each revision changes some roles of the one before it.
    fn revisions(&mut self, family: &str) -> BTreeMap<RevisionNumber, Vec<ProgramRole>> {
        let new = |at: usize| ProgramRole {
            baseline: hash(&format!("{family} {at} baseline")),
            ..role(ROLES[at], SELECTORS[at], &format!("{family} {at}"))
        };
        let mut roles = [0, 1, 2].map(|at| (self.chance([90, 60, 25][at]), new(at)));
        let mut revisions = BTreeMap::new();
        for number in 1..=4 {
            for (exists, role) in &mut roles {
                *exists ^= self.chance(15);
                if self.chance(25) {
                    role.selector = self.selector();
                }
                if self.chance(75) {
                    role.delivery = hash(&format!("{family} {} {}", role.name, self.below(5)));
                }
                role.needs = Arc::default();
                if self.chance(25) {
                    redacting(role);
                }
            }
            let existing = roles.iter().filter(|role| role.0);
            let existing = existing.map(|role| role.1.clone()).collect();
            if self.chance(95) {
                revisions.insert(RevisionNumber(number), existing);
            }
        }
        revisions
    }

    /// Mostly a state that a rollout can be in, but any combination of fields can occur.
    fn rollout(&mut self, family: &str, stable: Option<RevisionNumber>) -> ProgramRollout {
        let returning = self.chance(45);
        let opened = self.epoch();
        let next = RevisionNumber(stable.map_or(1, |stable| stable.0 + 1).min(4));
        let roll_back = self.maybe(if returning { 95 } else { 10 }, |r| RollBack {
            scope: match r.chance(80) {
                true => Scope::All,
                false => Scope::Wave {
                    role: (*r.pick(&ROLES)).into(),
                    wave: r.below(2) as u32,
                },
            },
            open_roles: r.roles(70),
            halted: r.chance(15),
        });
        let (waves, kept): (Vec<_>, Vec<_>) = (self.roles(85), self.roles(10));
        ProgramRollout {
            id: format!("{family}-open"),
            from: self.maybe(8, Self::revision).or(stable),
            way_back: self.maybe(15, Self::revision),
            to: self.maybe(35, Self::revision).unwrap_or(next),
            running: self.chance(if returning { 4 } else { 65 }),
            open_waves: (waves.into_iter().map(|r| (r, self.below(3) as u32))).collect(),
            roll_back,
            passed: self.chance(20),
            done: self.roles(25),
            in_use: self.roles(20),
            kept: kept.into_iter().map(|r| (r, self.revision())).collect(),
            opened,
            since: self.maybe(50, Self::epoch).unwrap_or(opened).min(opened),
            returning,
            ended: self.chance(if returning { 45 } else { 3 }),
        }
    }

    fn family(&mut self, name: &str) -> ProgramFamily {
        let stable = self.maybe(85, Self::revision);
        let ids = ["open", "undone", "replaced"].map(|id| format!("{name}-{id}"));
        let undone = self.maybe(60, |r| Undone {
            rollout: ids[usize::from(r.chance(85))].clone(),
            to: r.revision(),
            since: r.epoch(),
        });
        ProgramFamily {
            name: name.into(),
            precedence: 0,
            approvals: Approvals {
                required: self.chance(20).into(),
                given: self.chance(50).into(),
            },
            stable,
            revisions: self.revisions(name),
            owner_change: *self.pick(&[OwnerChange::Ask, OwnerChange::Auto]),
            rollout: self.maybe(80, |r| r.rollout(name, stable)),
            undone: undone.into_iter().collect(),
            unfinished: ids.into_iter().filter(|_| self.chance(55)).collect(),
        }
    }

    fn pin(&mut self) -> ProgramPin {
        ProgramPin {
            family: (*self.pick(&FAMILIES)).into(),
            target: match self.chance(25) {
                true => PinTarget::Agent([self.below(2) as u8; 16]),
                false => PinTarget::Selected(self.selector()),
            },
            revision: self.revision(),
        }
    }

    fn program(&mut self) -> Program {
        let names = &FAMILIES[..1 + self.below(3) as usize];
        let lapsed = |r: &mut Self| Lapsed {
            pin: r.pin(),
            ended: r.epoch(),
        };
        Program {
            pins: (0..2).filter_map(|_| self.maybe(30, Self::pin)).collect(),
            lapsed: (0..2).filter_map(|_| self.maybe(40, lapsed)).collect(),
            ..program(names.iter().map(|name| self.family(name)).collect())
        }
    }

    fn owner<'a>(&mut self, program: &'a Program) -> Owner<'a> {
        let family = self.pick(&program.families).name.as_str();
        let family = if self.chance(4) { "deleted" } else { family };
        (family, ROLES[*self.pick(&[0, 0, 0, 1, 1, 2])])
    }

    fn places<'a>(&mut self, program: &'a Program, owner: Option<Owner<'a>>) -> Vec<Place<'a>> {
        let mut places = vec![];
        for family in &program.families {
            let Some(rollout) = family.rollout.as_ref().filter(|_| self.chance(55)) else {
                continue;
            };
            let other = self.owner(program);
            let usual = owner.filter(|_| self.chance(80)).unwrap_or(other);
            let taken_from = match usual.0 == family.name {
                true => self.maybe(30, |r| r.owner(program)),
                false => self.maybe(80, |r| (usual.0, r.pick(&[usual, usual, other]).1)),
            };
            places.push(Place {
                rollout: &rollout.id,
                role: usual.1,
                wave: self.below(2) as u32,
                taken_from,
            });
        }
        places
    }

    fn agent<'a>(&mut self, program: &'a Program, pool: &'a Pool) -> Subject<'a, Labels> {
        let owner = self.maybe(88, |r| r.owner(program));
        let family = owner.and_then(|owner| program.family(owner.0));
        let rollout = family.and_then(|family| family.rollout.as_ref());
        let undone = family.and_then(|family| family.undone.first());
        let unfinished = family.and_then(|family| family.unfinished.last());
        let (any, stable) = (self.revision(), family.and_then(|family| family.stable));
        let (delivered_in, revision) = match self.below(9) {
            0 => ("", stable),
            1 | 2 => ("", rollout.map(|r| r.to)),
            3 => ("", None),
            4 | 5 => rollout.map_or(("", None), |r| (&r.id, *self.pick(&[Some(r.to), r.from]))),
            6 => undone.map_or(("", None), |u| (&u.rollout, Some(u.to))),
            7 => (unfinished.map_or("", |id| id), None),
            _ => ("completed", None),
        };
        let revision = revision.filter(|_| self.chance(90)).unwrap_or(any);
        let role = (family.zip(owner)).and_then(|(family, owner)| family.role(revision, owner.1));
        let foreign = self.pick(&program.families).roles(self.revision()).first();
        let delivery = match self.below(20) {
            0 | 1 => Some(stop_delivery()),
            2 | 3 => role.map(|role| role.baseline),
            4 => foreign.map(|role| role.delivery),
            _ => role.or(foreign).map(|role| role.delivery),
        };
        let is_configured = self.chance(if owner.is_some() { 98 } else { 10 });
        let granted = self.maybe(20, |r| r.owner(program));
        let granted = granted.map(|other| owner.filter(|_| self.chance(40)).unwrap_or(other));
        Subject {
            uid: [self.below(2) as u8; 16],
            facts: self.pick(&pool.labels),
            owner,
            delivery: delivery.filter(|_| is_configured),
            revision: (is_configured && self.chance(92)).then_some(revision),
            delivered_in,
            owned_since: is_configured.then(|| self.epoch()),
            granted,
            resolved: self.maybe(if granted.is_some() { 90 } else { 8 }, Self::epoch),
            kept_from: &pool.families[..self.below(3) as usize],
            stopped: self.chance(1),
            components: self.chance(35).then_some(&pool.build),
            place: None,
        }
    }
}

struct Pool {
    labels: [Labels; 8],
    families: [String; 3],
    build: Available,
}

fn old_program(program: &Program) -> old::Program {
    macro_rules! convert {
        ($from:expr => $to:ident { $($field:ident)* } $($rest:tt)*) => {
            old::$to { $($field: Clone::clone(&$from.$field),)* $($rest)* }
        };
    }
    let rollout = |r: &ProgramRollout| {
        convert!(r => ProgramRollout {
            id from way_back to running open_waves roll_back passed done in_use kept opened since returning ended
        })
    };
    let family = |f: &ProgramFamily| {
        convert!(f => ProgramFamily { name precedence approvals stable revisions owner_change undone unfinished }
            rollout: f.rollout.as_ref().map(rollout))
    };
    convert!(program => Program { epoch pins lapsed resources } families: program.families.iter().map(family).collect())
}

fn old_subject<'a>(agent: &Subject<'a, Labels>) -> old::Subject<'a, Labels> {
    old::Subject {
        uid: agent.uid,
        facts: agent.facts,
        owner: agent.owner,
        delivery: agent.delivery,
        revision: agent.revision,
        delivered_in: agent.delivered_in,
        owned_since: agent.owned_since,
        granted: agent.granted,
        resolved: agent.resolved,
        kept_from: agent.kept_from,
        stopped: agent.stopped,
        components: agent.components,
        place: agent.place,
    }
}

fn agree<T: PartialEq + Debug>(new: T, old: impl Fn() -> T, mutate: bool, case: &dyn Debug) {
    assert_eq!(new, old(), "{case:#?}");
    let mutants = COVERAGE.with_borrow_mut(|coverage| std::mem::take(&mut coverage.to_mutate));
    for (index, value) in mutants.into_iter().filter(|_| mutate) {
        COVERAGE.with_borrow_mut(|coverage| coverage.mutant = Some((index, value)));
        let caught = new != old();
        COVERAGE.with_borrow_mut(|coverage| {
            coverage.mutant = None;
            coverage.probes[index].caught[usize::from(value)] |= caught;
        });
    }
}

fn compare<'a>(
    agent: &Subject<'a, Labels>,
    places: &[Place<'a>],
    (program, before): (&'a Program, &'a old::Program),
    keep: bool,
    mutate: bool,
) {
    let (was, case) = (old_subject(agent), (agent, places, program));
    macro_rules! fields {
        ($d:expr) => {{
            let d = $d;
            (
                d.owner,
                d.revision,
                d.delivery,
                d.offerable,
                d.reason,
                d.conditions,
            )
        }};
    }
    macro_rules! outcome {
        ($say:path, $agent:expr, $program:expr) => {{
            let claims = $program.claims($agent.facts);
            let result = $say(keep, $agent.whose(), &claims, places, $program);
            let result = result.map_err(|error| error.to_string());
            result.map(|it| {
                (
                    it.to_string(),
                    it.granted(),
                    it.kept_from(&claims, places, $program),
                )
            })
        }};
    }
    let new = fields!(desired(agent, program));
    agree(new, || fields!(old::desired(&was, before)), mutate, &case);
    let new = claimed_beside(agent, program);
    agree(new, || old::claimed_beside(&was, before), mutate, &case);
    let new = program.place_that_counts(agent.whose(), places);
    agree(
        new,
        || before.place_that_counts(was.whose(), places),
        mutate,
        &case,
    );
    let new = outcome!(crate::program::overrides::say, agent, program);
    agree(new, || outcome!(old::word::say, was, before), mutate, &case);
}

#[test]
fn the_rules_agree_with_their_previous_implementation() {
    let setting = |name, default| std::env::var(name).map_or(default, |n| n.parse().unwrap());
    let (cases, mutated): (u64, u64) = (setting("CASES", 20_000), setting("MUTATION_CASES", 0));
    COVERAGE.with_borrow_mut(|coverage| coverage.probes = vec![Probe::default(); PROBES]);
    let pool = Pool {
        labels: LABELS.map(labels),
        families: FAMILIES.map(str::to_owned),
        build: Available::from_report([("processors", "batch")]),
    };
    let mut random = Random(setting("SEED", 1));
    for first in (0..cases).step_by(25) {
        let program = random.program();
        let before = old_program(&program);
        for _ in 0..25 {
            let mut agent = random.agent(&program, &pool);
            let places = random.places(&program, agent.owner);
            agent.place = match random.chance(15) {
                true => places.first().copied(),
                false => program.place_that_counts(agent.whose(), &places),
            };
            let keep = random.chance(50);
            compare(&agent, &places, (&program, &before), keep, first < mutated);
        }
    }
    COVERAGE.with_borrow(|coverage| {
        println!("{cases} cases agree");
        for (rule, hits) in &coverage.rules {
            println!("rule {rule}: {hits}");
        }
        for (index, Probe { at, hits, caught }) in coverage.probes.iter().enumerate() {
            let at = at.map_or("unreached".to_owned(), ToString::to_string);
            println!("condition {index} at {at}: hits {hits:?}, inversion caught {caught:?}");
        }
    });
}
