//! A person at the control group: starts rollouts and changes her mind.

use std::sync::Arc;

use control::controller::{Verb, VerbError, verbs};
use control::{Context, preview};
use fleet::program::OwnerChange;
use fleet::rollout::{OnStop, PlanSpec, State, WaveSpec};
use fleet::waves::{Size, WHOLE};
use partition::control::{
    BUDGET_KEY, Settings, budget_to_store, plan_to_store, revision_key, settings_to_store,
};
use partition::ledger::{act, entry, put, put_any, table};
use proto::api::PreviewRequest;
use proto::store::{self, Entry, RevisionState, Write};

use crate::cluster::Cluster;
use crate::families::{FAMILIES, ROLE, delivery, revision};
use crate::invariants::Fact;
use crate::network::Place;
use crate::server::Server;
use crate::time::{now_ms, sleep_ms, wall_ms};

/// What she asks for. Verbs and previews are the server's; the rest stands in for the API's handlers.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Order {
    /// Sets the world's budget.
    Budget,
    /// Creates a family whose first revision is stable from the beginning.
    Found {
        family: &'static str,
    },
    /// Sets whether the family's agents go to a claimant by themselves.
    Policy {
        family: &'static str,
        owner_change: OwnerChange,
    },
    /// Rolls a new revision out.
    Start {
        family: &'static str,
    },
    Verb {
        verb: Verb,
        rollout: String,
    },
}

/// A call takes so long at most; it is repeated with the same key.
const CALL_MS: u64 = 12_000;

/// An order that nobody has answered may still be under way for so long.
const UNDER_WAY_MS: u64 = 20_000;

/// Gives orders until then.
pub async fn live(cluster: Arc<Cluster>, until_ms: u64) {
    let mut once = 0;
    while cluster.watch.budget().is_some() && !give(&cluster, &Order::Budget, once).await {}
    if cluster.watch.has_owners() {
        // Whoever is to change hands has to be somebody's.
        for (family, ..) in FAMILIES {
            once += 1;
            give(&cluster, &Order::Found { family }, once).await;
        }
        // In some worlds nobody has to be asked, as long as she leaves it so.
        if cluster.watch.chance().one_in(3) {
            for (family, ..) in FAMILIES {
                once += 1;
                let owner_change = OwnerChange::Auto;
                give(
                    &cluster,
                    &Order::Policy {
                        family,
                        owner_change,
                    },
                    once,
                )
                .await;
            }
        }
    }
    loop {
        let pause = cluster.watch.chance().between(300, 3_000);
        sleep_ms(pause).await;
        if now_ms() >= until_ms {
            return;
        }
        once += 1;
        let Some(order) = choose(&cluster) else {
            continue;
        };
        if !give(&cluster, &order, once).await {
            // Whatever becomes of it has become of it before the next order.
            sleep_ms(UNDER_WAY_MS).await;
        }
    }
}

/// By what any replica shows, which may be old.
fn choose(cluster: &Cluster) -> Option<Order> {
    let ids: Vec<u64> = cluster.node_ids().collect();
    let mut chance = cluster.watch.chance();
    let control = cluster.process(chance.pick(&ids))?.control();
    let (family, ..) = chance.pick(&FAMILIES);
    if cluster.watch.has_owners() && chance.one_in(8) {
        let owner_change = chance.pick(&[OwnerChange::Ask, OwnerChange::Auto]);
        return Some(Order::Policy {
            family,
            owner_change,
        });
    }
    let mut open = control.rollouts().filter(|doc| !doc.moves.state.is_final());
    let Some(doc) = open.find(|doc| doc.family == family) else {
        return Some(Order::Start { family });
    };
    let verb = match doc.moves.state {
        State::Running => chance.pick(&[
            None,
            Some(Verb::Halt),
            Some(Verb::Halt),
            Some(Verb::Halt),
            Some(Verb::Pause),
            Some(Verb::RollBack),
        ])?,
        State::Halted | State::Paused => {
            chance.pick(&[Verb::Resume, Verb::Resume, Verb::Resume, Verb::RollBack])
        }
        _ => return None,
    };
    let rollout = doc.id.clone();
    Some(Order::Verb { verb, rollout })
}

/// Asks one node after another until one answers. False: nobody did.
async fn give(cluster: &Arc<Cluster>, order: &Order, once: u64) -> bool {
    let hash = match order {
        Order::Verb { rollout, .. } => rollout
            .rsplit_once('-')
            .and_then(|(family, number)| Some(delivery(family, number.parse().ok()?))),
        _ => None,
    };
    if let (
        Order::Verb {
            verb: Verb::Resume, ..
        },
        Some(hash),
    ) = (order, hash)
    {
        // From now on it may be running again.
        cluster.watch.note(Fact::Resuming { hash });
    }
    let nodes = cluster.node_ids();
    for node in nodes.clone().cycle().take(3 * nodes.len()) {
        let what = order.clone();
        let work = move |server| carry_out(server, what, once);
        let answer = cluster.call(CALL_MS, (Place::Outside, node), work).await;
        match (answer, order.clone(), hash) {
            (Some(true), Order::Verb { verb, .. }, Some(hash)) if verb != Verb::Resume => {
                cluster.watch.note(Fact::Stands { verb, hash });
                return true;
            }
            (Some(true), order, _) => {
                cluster.watch.note(Fact::Ordered {
                    what: format!("{order:?}"),
                });
                return true;
            }
            (Some(false), ..) => return true,
            (None, ..) => {}
        }
        sleep_ms(100).await;
    }
    false
}

/// Carries an order out, once for `once`. None: not answered. False: refused.
async fn carry_out(server: Arc<Server>, order: Order, once: u64) -> Option<bool> {
    let (cx, watch, key) = (&server.context, &server.process.watch, once.to_string());
    cx.control_ledger.linearize().await.ok()?;
    if cx.control_ledger.has_done(&key).ok()? {
        return Some(true);
    }
    let change = match order {
        Order::Verb { verb, rollout } => {
            return match verbs::order(cx, &rollout, verb, "anna", "", &key).await {
                Ok(_) => Some(true),
                Err(VerbError::Unknown(_) | VerbError::State { .. }) => Some(false),
                Err(VerbError::Read(_) | VerbError::Store { .. }) => None,
            };
        }
        Order::Budget => {
            let budget = budget_to_store(&watch.budget()?);
            entry(vec![put_any(table::BUDGET, BUDGET_KEY, &budget)], vec![])
        }
        Order::Found { family } => {
            let mut first = revision(family, 1);
            first.set_state(RevisionState::Active);
            let found = |stored: &mut store::Family| {
                (stored.stable, stored.target, stored.latest) = (1, 1, 1)
            };
            let writes = vec![
                edit(cx, family, found),
                put_any(table::REVISION, revision_key(family, 1), &first),
            ];
            entry(writes, vec![])
        }
        Order::Policy {
            family,
            owner_change,
        } => {
            let settings = settings_to_store(&Settings {
                owner_change,
                ..Settings::default()
            });
            entry(
                vec![edit(cx, family, |stored| stored.settings = settings)],
                vec![],
            )
        }
        Order::Start { family } => match start(cx, family, 1 + watch.next_change()).await? {
            Some(change) => change,
            None => return Some(false),
        },
    };
    let change = Entry {
        idempotency_key: key,
        ..change
    };
    // A key keeps its conflict, too, so repeating the order would not help.
    match cx.control_ledger.propose(change).await {
        Ok(_) => Some(true),
        Err(partition::ledger::ProposeError::Conflict(_)) => Some(false),
        Err(_) => None,
    }
}

/// Changes a family, or creates it.
fn edit(cx: &Context, name: &str, change: impl FnOnce(&mut store::Family)) -> Write {
    let stored = cx.control.read().families.get(name).cloned();
    let (version, mut family) = match stored {
        Some(doc) => (doc.version, store::Family::clone(&doc.value)),
        None => (0, store::Family::default()),
    };
    (family.name, family.precedence) = (name.to_owned(), revision(name, 0).precedence);
    change(&mut family);
    put(table::FAMILY, name, version, &family)
}

/// Stores and previews a revision, and returns the entry that plans its rollout. Outer none: a group is unavailable.
/// Inner: a rollout is open, or no agent matches.
async fn start(cx: &Context, family: &str, to: u64) -> Option<Option<Entry>> {
    let last = cx.control.read().find_rollout(family).cloned();
    if last.is_some_and(|last| !partition::control::rollout_state(last.value.state()).is_final()) {
        return Some(None);
    }
    let writes = vec![
        edit(cx, family, |stored| stored.latest = to),
        put(
            table::REVISION,
            revision_key(family, to),
            0,
            &revision(family, to),
        ),
    ];
    let version = cx
        .control_ledger
        .propose(entry(writes, vec![]))
        .await
        .ok()?;
    let sizes = [
        Size::Count(1),
        Size::Percent(WHOLE / 2),
        Size::Percent(WHOLE),
    ];
    let plan = PlanSpec {
        on_stop: OnStop::Default,
        ..PlanSpec::of(sizes.map(|size| WaveSpec::of(size, 1_000)).to_vec())
    };
    let asked = PreviewRequest {
        family: family.to_owned(),
        revision: to,
        ..PreviewRequest::default()
    };
    cx.catch_up().await.is_empty().then_some(())?;
    let made = preview::make_with(cx, &asked, plan.clone()).ok()?;
    if made.shown.members == 0 {
        return Some(None);
    }
    preview::keep(cx, &made.kept).await.ok()?;
    let rollout = store::Rollout {
        // The newest sorts last, and the checker reads the revision from it.
        id: format!("{family}-{to:06}"),
        family: family.to_owned(),
        to,
        plan: Some(plan_to_store("sim", &plan)),
        state: store::RolloutState::Planned.into(),
        roles: vec![store::RoleProgress {
            role: ROLE.to_owned(),
            ..store::RoleProgress::default()
        }],
        preview: made.kept.id,
        created_ms: wall_ms(),
        opening_epoch: cx.control.read().epoch().0,
        ..store::Rollout::default()
    };
    let writes = vec![
        // Another start in between has written the family.
        Write {
            expect: version,
            ..edit(cx, family, |stored| stored.target = to)
        },
        put(table::ROLLOUT, rollout.id.as_str(), 0, &rollout),
    ];
    let started = act(
        "anna",
        "rollout.start",
        format!("rollout/{}", rollout.id),
        String::new(),
    );
    Some(Some(entry(writes, vec![started])))
}
