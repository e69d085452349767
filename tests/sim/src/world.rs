//! A whole world from one seed: nodes, gateways, agents, people and misfortune, on virtual time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::runtime::SimRuntime;
use openraft::async_runtime::AsyncRuntime;

use crate::agent::Agent;
use crate::chance::Chance;
use crate::cluster::{Cluster, Duty};
use crate::fault::Fault;
use crate::gateway::Gateway;
use crate::invariants::{Broken, Checker, Fact, Known};
use crate::ledger::Change;
use crate::settled::{still_lost, unsettled};
use crate::time::{now_ms, sleep_ms, spawn};
use crate::trouble::{self, Theme};
use crate::types::GroupId;
use crate::{families, operator, owners};

/// How a world is made.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub seed: u64,
    pub fault: Option<Fault>,
    pub theme: Theme,
    /// Three nodes vote in the control group and three others store the partitions, so the control leader stores none.
    pub dedicated: bool,
    /// Agents are relabelled, and a person says whose they are.
    pub owners: bool,
    /// The operator rolls out an overlay. Use [`Plan::with_overlay`].
    pub overlay: bool,
    /// This many families roll out at once. Use [`Plan::with_teams`].
    pub teams: u32,
    /// Every family requires one approval.
    pub approvals: bool,
    /// Of each zone so many agents may be in work at once; 0: as many as one likes.
    pub in_work: u64,
    /// So long things go wrong, and so long nothing does afterwards.
    pub trouble_ms: u64,
    pub settle_ms: u64,
    /// After that there has to be a moment within so long at which nothing is left to do.
    pub rest_within_ms: u64,
}

/// What has been seen, and what did not hold.
#[derive(Debug)]
pub struct Report {
    pub broken: Option<Broken>,
    pub seen: BTreeMap<&'static str, u64>,
    /// A sum of all facts with their times, in order: the same for the same seed.
    pub trace: u64,
}

/// Who sees everything: the checker, the chance of this world and its mistake, if it has one.
#[derive(Clone)]
pub struct Watch(Arc<Inner>);

struct Inner {
    seed: u64,
    /// Every fact is printed.
    told: bool,
    /// See [`Watch::for_evidence`].
    evidence: bool,
    fault: Option<Fault>,
    owners: bool,
    overlay: bool,
    approvals: bool,
    in_work: u64,
    loses_counts_until_ms: u64,
    chance: Arc<Mutex<Chance>>,
    book: Mutex<Book>,
}

#[derive(Default)]
struct Book {
    checker: Checker,
    broken: Option<Broken>,
    trace: u64,
    changes: u64,
}

impl Plan {
    /// A minute and a half of trouble, three quarters of a minute to settle, and three more for whoever waits for room.
    pub fn of(seed: u64) -> Self {
        Plan {
            seed,
            fault: None,
            theme: Theme::of(seed),
            dedicated: matches!(seed % 5, 1 | 2),
            owners: seed.is_multiple_of(3),
            overlay: false,
            teams: 0,
            approvals: matches!(seed % 11, 1 | 5 | 9),
            in_work: if seed % 7 < 3 { 2 } else { 0 },
            trouble_ms: 90_000,
            settle_ms: 45_000,
            rest_within_ms: 180_000,
        }
    }

    /// Whatever the theme, the control leader fails and the partitions' nodes are cut off from the control group.
    pub fn with_teams(seed: u64, teams: u32) -> Self {
        Plan {
            teams,
            dedicated: true,
            owners: false,
            approvals: false,
            in_work: 0,
            trouble_ms: 60_000,
            ..Plan::of(seed)
        }
    }

    /// The faults take as long as they need, and the world goes on until they are over.
    pub fn with_repairs(seed: u64) -> Self {
        Plan {
            theme: Theme::Repairs,
            trouble_ms: 60_000,
            rest_within_ms: 400_000,
            ..Plan::of(seed)
        }
    }

    /// An overlay passes through two stages, which takes longer than one family's rollout.
    pub fn with_overlay(seed: u64) -> Self {
        let plan = Plan::of(seed);
        Plan {
            overlay: true,
            owners: false,
            approvals: false,
            in_work: 0,
            settle_ms: operator::overlay::CALM_MS + plan.settle_ms,
            ..plan
        }
    }
}

// === impl Watch ===

impl Watch {
    /// For a world whose nodes record evidence. It has a checker of its own, since its pods bypass the gateways.
    pub(crate) fn for_evidence(plan: &Plan) -> Self {
        Watch::new(plan, true)
    }

    pub fn records_evidence(&self) -> bool {
        self.0.evidence
    }

    pub(crate) fn new(plan: &Plan, evidence: bool) -> Self {
        Watch(Arc::new(Inner {
            evidence,
            seed: plan.seed,
            told: std::env::var_os("MUSTER_SIM_TRACE").is_some(),
            fault: plan.fault,
            owners: plan.owners,
            overlay: plan.overlay,
            approvals: plan.approvals,
            in_work: plan.in_work,
            loses_counts_until_ms: match plan.theme {
                Theme::LostCounts => plan.trouble_ms,
                _ => 0,
            },
            chance: Arc::new(Mutex::new(Chance::new(plan.seed))),
            book: Mutex::default(),
        }))
    }

    fn book(&self) -> MutexGuard<'_, Book> {
        self.0.book.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn seed(&self) -> u64 {
        self.0.seed
    }

    pub fn fault(&self) -> Option<Fault> {
        self.0.fault
    }

    /// Do agents change hands?
    pub fn has_owners(&self) -> bool {
        self.0.owners
    }

    pub fn has_overlay(&self) -> bool {
        self.0.overlay
    }

    /// Agents of one zone that may update at once; 0: no limit.
    pub fn budget(&self) -> u64 {
        self.0.in_work
    }

    /// Decides whether the controller's next request for a count is lost.
    pub fn loses_count(&self) -> bool {
        now_ms() < self.0.loses_counts_until_ms && self.chance().one_in(2)
    }

    pub fn approvals(&self) -> u32 {
        self.0.approvals.into()
    }

    /// A change as replicas apply it: where the fence is forgotten, they do not learn by which program it offers.
    pub fn fenced(&self, change: &Change) -> Change {
        let mut change = change.clone();
        if self.fault() == Some(Fault::FenceForgotten) {
            change.entry.epoch = 0;
        }
        change
    }

    pub fn shared_chance(&self) -> Arc<Mutex<Chance>> {
        Arc::clone(&self.0.chance)
    }

    pub fn chance(&self) -> MutexGuard<'_, Chance> {
        self.0.chance.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// It happened: do all invariants hold?
    pub fn note(&self, fact: Fact) {
        let now = now_ms();
        let mut book = self.book();
        let text = format!("{now} {}", fact.brief());
        if self.0.told {
            eprintln!("{text}");
        }
        book.trace = fold(book.trace, &text);
        if book.broken.is_some() || self.0.evidence {
            return;
        }
        if let Err((invariant, what)) = book.checker.check(now, &fact) {
            book.broken = Some(Broken {
                invariant,
                what,
                at_ms: now,
            });
        }
    }

    /// Keeps the highest `count` in [`Report::seen`].
    pub fn record_peak(&self, what: &'static str, count: u64) {
        let mut book = self.book();
        let peak = book.checker.seen.entry(what).or_default();
        *peak = count.max(*peak);
    }

    /// How often this has happened so far.
    pub fn seen(&self, what: &str) -> u64 {
        self.book().checker.seen.get(what).copied().unwrap_or(0)
    }

    /// The number of a new proposal.
    pub fn next_change(&self) -> u64 {
        let mut book = self.book();
        book.changes += 1;
        book.changes
    }

    /// What a read that begins now has to see at least.
    pub fn known(&self, group: GroupId) -> Known {
        self.book().checker.known(group)
    }

    /// Agents that have lost a message so long ago and were not asked for it.
    pub fn unasked(&self, ms: u64) -> Vec<u32> {
        self.book().checker.unasked(now_ms(), ms)
    }

    /// An agent that was taken over and is not given back, though all of that rollout went back.
    pub fn owed(&self) -> Option<String> {
        self.book().checker.owed()
    }

    /// Agents that nobody has answered for so long.
    pub fn unanswered(&self, ms: u64) -> Vec<u32> {
        self.book().checker.unanswered(now_ms(), ms)
    }

    /// Has a rollout gone on within so long?
    pub fn moved_within(&self, ms: u64) -> bool {
        self.book().checker.moved_within(now_ms(), ms)
    }

    /// Can nobody take this agent for lost?
    pub fn is_there(&self, agent: u32) -> bool {
        self.book().checker.is_there(now_ms(), agent)
    }

    pub fn is_broken(&self) -> bool {
        self.book().broken.is_some()
    }
}

/// FNV-1a of the time and of what tells one fact from another.
fn fold(trace: u64, text: &str) -> u64 {
    text.bytes()
        .fold(trace ^ 0xcbf2_9ce4_8422_2325, |sum, byte| {
            (sum ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        })
}

/// Lets a world live, and tells what was seen.
pub fn run(plan: Plan) -> Report {
    let watch = Watch::new(&plan, false);
    let mut runtime = SimRuntime::with_seed(plan.seed);
    crate::time::simulate(plan.seed, 4);
    let mut nodes = match plan.dedicated {
        true => [[Duty::Control; 3], [Duty::Partitions; 3]].concat(),
        false => vec![Duty::All; if plan.seed % 5 == 4 { 5 } else { 3 }],
    };
    // A spare.
    nodes.extend(
        nodes
            .last()
            .copied()
            .filter(|_| plan.theme == Theme::Repairs),
    );
    let cluster = Cluster::new(watch.clone(), &nodes);
    runtime.block_on(live(plan, Arc::clone(&cluster)));
    cluster.forget();
    let book = watch.book();
    Report {
        broken: book.broken.clone(),
        seen: book.checker.seen.clone(),
        trace: book.trace,
    }
}

async fn live(plan: Plan, cluster: Arc<Cluster>) {
    let watch = cluster.watch.clone();
    if plan.in_work > 0 {
        let in_work = plan.in_work;
        watch.note(Fact::Limited { in_work });
    }
    if plan.approvals {
        watch.note(Fact::ApprovalsRequired);
    }
    if plan.overlay {
        watch.note(Fact::OverlayPlanned);
    }
    cluster.initialize().await;
    let gateways: Vec<Arc<Gateway>> = (0..2).map(|id| Gateway::start(id, &cluster)).collect();
    if plan.teams > 0 {
        Box::pin(start_teams(plan, &cluster, &gateways)).await;
    } else {
        start_few_families(plan, &cluster, gateways);
    }
    let end = plan.trouble_ms + plan.settle_ms;
    while now_ms() < end && !watch.is_broken() {
        sleep_ms(50).await;
        note_stopped(&cluster);
    }
    if let Some(what) = still_lost(&cluster) {
        watch.note(Fact::Unsettled { what });
    }
    // An agent that has just come back, or found no room each time it spoke, is late by chance and not for ever.
    while let Some(what) = unsettled(&cluster)
        && !watch.is_broken()
    {
        if now_ms() > end + plan.rest_within_ms {
            watch.note(Fact::Unsettled { what });
        }
        sleep_ms(1_000).await;
        note_stopped(&cluster);
    }
}

fn start_few_families(plan: Plan, cluster: &Arc<Cluster>, gateways: Vec<Arc<Gateway>>) {
    let watch = &cluster.watch;
    let agents = watch.chance().between(8, 20);
    let agents = u32::try_from(agents).expect("a few");
    for id in 1..=agents {
        let agent = Agent::new(id, watch.clone(), gateways.clone());
        let _beside = spawn(agent.live());
    }
    if plan.overlay {
        let _operator = spawn(operator::overlay::live(cluster.clone(), plan.trouble_ms));
    } else {
        let _operator = spawn(operator::live(cluster.clone(), plan.trouble_ms));
    }
    if plan.owners {
        let _another = spawn(owners::live(Arc::clone(cluster), agents, plan.trouble_ms));
    }
    let _trouble = spawn(trouble::run(
        Arc::clone(cluster),
        gateways,
        plan.theme,
        plan.trouble_ms,
    ));
}

async fn start_teams(plan: Plan, cluster: &Arc<Cluster>, gateways: &[Arc<Gateway>]) {
    for id in families::agents_of_teams(plan.teams) {
        let _beside = spawn(Agent::new(id, cluster.watch.clone(), gateways.to_vec()).live());
    }
    operator::teams::start(cluster, plan.teams, plan.trouble_ms).await;
    let _trouble = spawn(trouble::regions::run(Arc::clone(cluster), plan.trouble_ms));
}

/// A replica that has stopped by itself is a fact, too.
fn note_stopped(cluster: &Cluster) {
    for node in cluster.node_ids() {
        if let Some(process) = cluster.process(node)
            && let Some((group, why)) = process.stopped()
        {
            cluster.watch.note(Fact::Stopped { node, group, why });
        }
    }
}
