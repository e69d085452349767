//! An operator who applies, starts, approves, supersedes and stops rollouts through [`control::ops`], as the API does.

pub mod overlay;
pub mod teams;

use std::sync::Arc;

use control::Context;
use control::controller::{Verb, VerbError};
use control::documents::{lookup, refusals};
use control::ops::{self, Caller, Error};
use fleet::desired_state::OwnerChange;
use fleet::governance::actor::Role;
use fleet::rollout::State;
use partition::control::{Settings, revision_key, settings_in_force, settings_to_store};
use partition::ledger::{ProposeError, entry, once, put, put_any, table};
use primitives::digest::Digest;
use proto::api;
use proto::store::{self, RevisionState};

use crate::cluster::Cluster;
use crate::families::{self, FAMILIES, OVERLAY, PLAN, delivery};
use crate::invariants::Fact;
use crate::network::Place;
use crate::server::Server;
use crate::time::{now_ms, sleep_ms};

/// Writes every revision, and so may approve none.
const AUTHOR: &str = "author";
const APPROVER: &str = "approver";

/// After this a call is repeated with the same idempotency key.
const CALL_MS: u64 = 12_000;

/// How long an order without a response may still take effect.
const IN_FLIGHT_MS: u64 = 20_000;

#[derive(Clone, Debug)]
enum Order {
    ApplyBudget(u64),
    /// Makes a family's first revision stable without a rollout, so that agents have an owner from the beginning.
    Bootstrap(&'static str),
    /// Changes a family's `ownerChange` at once. Rolling it out in a revision would take too long to happen often.
    SetPolicy(&'static str, OwnerChange),
    /// Applies a new revision, previews it and starts it.
    Release {
        family: &'static str,
        supersede: &'static str,
    },
    Approve {
        family: &'static str,
        revision: u64,
        by: &'static str,
    },
    /// Returns a family to its first revision.
    Back(&'static str),
    ApplyOverlay,
    StartOverlay,
    SteerOverlay(Verb),
    /// `target` is the delivery hash of the rollout's revision.
    Steer {
        verb: Verb,
        rollout: String,
        target: Digest,
    },
}

pub struct Author;

impl Caller for Author {
    fn name(&self) -> &str {
        AUTHOR
    }

    fn role(&self) -> Role {
        Role::Editor
    }
}

pub async fn live(cluster: Arc<Cluster>, until_ms: u64) {
    let (watch, mut key) = (&cluster.watch, 0);
    while watch.budget() > 0 && !send(&cluster, &Order::ApplyBudget(watch.budget()), key).await {}
    let mut setup = Vec::new();
    if watch.has_owners() {
        setup.extend(FAMILIES.map(|(family, ..)| Order::Bootstrap(family)));
        if watch.chance().one_in(3) {
            setup.extend(FAMILIES.map(|(family, ..)| Order::SetPolicy(family, OwnerChange::Auto)));
        }
    }
    for order in setup {
        key += 1;
        send(&cluster, &order, key).await;
    }
    let names = FAMILIES.map(|(family, ..)| family);
    give_orders(&cluster, &names, key, 3_000, until_ms).await;
}

/// One at a time, with idempotency keys above `key`.
async fn give_orders(
    cluster: &Arc<Cluster>,
    names: &[&'static str],
    mut key: u64,
    pause_ms_max: u64,
    until_ms: u64,
) {
    loop {
        let pause = cluster
            .watch
            .chance()
            .between(pause_ms_max / 10, pause_ms_max);
        sleep_ms(pause).await;
        if now_ms() >= until_ms {
            return;
        }
        key += 1;
        if let Some(order) = choose(cluster, names)
            && !send(cluster, &order, key).await
        {
            sleep_ms(IN_FLIGHT_MS).await;
        }
    }
}

/// Decides by what a random replica shows, which may be stale.
fn choose(cluster: &Cluster, names: &[&'static str]) -> Option<Order> {
    let ids: Vec<u64> = cluster.node_ids().collect();
    let mut chance = cluster.watch.chance();
    let control = cluster.process(chance.pick(&ids))?.control();
    let family = chance.pick(names);
    if cluster.watch.has_owners() && chance.one_in(8) {
        let policy = chance.pick(&[OwnerChange::Ask, OwnerChange::Auto]);
        return Some(Order::SetPolicy(family, policy));
    }
    let open = control
        .rollouts()
        .filter(|doc| doc.family == family && !doc.moves.state.is_final());
    let newest = open.last();
    let Some(doc) = newest.filter(|_| !chance.one_in(8)) else {
        // Without `supersede`, an open rollout must refuse the start.
        let supersede = newest.map_or("", |_| chance.pick(&["", "restart", "restart", "continue"]));
        return Some(Order::Release { family, supersede });
    };
    use Verb::{Halt, Pause, Resume, RollBack};
    let verb = match doc.moves.state {
        State::AwaitingApproval => {
            let (revision, by) = (doc.to, chance.pick(&[AUTHOR, APPROVER, APPROVER, APPROVER]));
            return Some(Order::Approve {
                family,
                revision,
                by,
            });
        }
        State::Running if chance.one_in(6) => return None,
        State::Running => chance.pick(&[Halt, Halt, Halt, Pause, RollBack]),
        State::Halted | State::Paused => chance.pick(&[Resume, Resume, Resume, RollBack]),
        _ => return None,
    };
    let (rollout, target) = (doc.id.clone(), delivery(family, doc.to));
    Some(Order::Steer {
        verb,
        rollout,
        target,
    })
}

/// Tries one node after another. False if none responded.
async fn send(cluster: &Arc<Cluster>, order: &Order, key: u64) -> bool {
    // An order that lifts a restriction may take effect without ever being acknowledged.
    match *order {
        Order::Steer {
            verb: Verb::Resume,
            target,
            ..
        } => cluster.watch.note(Fact::Resuming { hash: target }),
        Order::Approve {
            family,
            revision,
            by: APPROVER,
        } => cluster.watch.note(Fact::Approving { family, revision }),
        Order::SteerOverlay(Verb::Resume) => cluster.watch.note(Fact::OverlayResuming),
        _ => {}
    }
    let nodes = cluster.node_ids();
    for node in nodes.clone().cycle().take(3 * nodes.len()) {
        let sent = order.clone();
        let work = move |server| serve(server, sent, key);
        let Some(is_done) = cluster.call(CALL_MS, (Place::Outside, node), work).await else {
            sleep_ms(100).await;
            continue;
        };
        match *order {
            _ if !is_done => {}
            Order::SteerOverlay(Verb::Halt) => cluster.watch.note(Fact::OverlayHalted),
            Order::Steer { verb, target, .. } if verb != Verb::Resume => {
                cluster.watch.note(Fact::Stands { verb, hash: target })
            }
            _ => cluster.watch.note(Fact::Ordered {
                what: format!("{order:?}"),
            }),
        }
        return true;
    }
    false
}

/// False if the order was refused, and `None` if it should be retried.
async fn serve(server: Arc<Server>, order: Order, key: u64) -> Option<bool> {
    server.context.control_ledger.linearize().await.ok()?;
    match Box::pin(perform(&server, order, key.to_string())).await {
        Ok(()) => Some(true),
        Err(Error::Invalid(error)) => panic!("the operator sends only valid requests: {error}"),
        Err(
            Error::NotFound(_)
            | Error::Refused(_)
            | Error::Conflict(_)
            | Error::Store(ProposeError::Conflict(_)),
        )
        | Err(Error::Verb(VerbError::Unknown(_) | VerbError::State { .. })) => Some(false),
        Err(Error::Preview(control::preview::Error::Unassignable(_))) => Some(false),
        Err(_) => None,
    }
}

async fn perform(server: &Server, order: Order, key: String) -> ops::Result<()> {
    let cx = &server.context;
    match order {
        Order::ApplyBudget(agents) => {
            apply(cx, families::budget_manifest(agents), None, &key).await
        }
        Order::Bootstrap(family) => {
            apply_revision(server, family, &key).await?;
            let mut first = lookup::revision(&cx.control.read(), family, 1)?.clone();
            first.set_state(RevisionState::Active);
            let write = put_any(table::REVISION, revision_key(family, 1), &first);
            edit(cx, family, key, vec![write], |it| {
                (it.stable, it.target) = (1, 1)
            })
            .await
        }
        Order::SetPolicy(family, owner_change) => {
            let settings = settings_to_store(&Settings {
                owner_change,
                ..Settings::default()
            });
            edit(cx, family, key, vec![], |it| it.settings = settings).await
        }
        Order::Release { family, supersede } => {
            apply_revision(server, family, &key).await?;
            start(cx, family, supersede, key).await
        }
        Order::Approve {
            family,
            revision,
            by,
        } => {
            let request = api::ApproveRequest {
                family: family.to_owned(),
                revision,
                idempotency_key: key,
                ..Default::default()
            };
            ops::approval::approve(cx, &request, by).await.map(drop)
        }
        Order::Steer { verb, rollout, .. } => steer(cx, verb, rollout, key).await,
        Order::Back(family) => {
            let request = api::StartRolloutRequest {
                family: family.to_owned(),
                revision: 1,
                back: true,
                plan: PLAN.to_owned(),
                idempotency_key: key,
                ..Default::default()
            };
            ops::start(cx, request, &Author).await.map(drop)
        }
        Order::ApplyOverlay => apply(cx, families::OVERLAY_MANIFEST.to_owned(), None, &key).await,
        // One key, so that a stale replica cannot lead the operator to start a second rollout.
        Order::StartOverlay => start(cx, OVERLAY, "", "overlay".to_owned()).await,
        Order::SteerOverlay(verb) => steer(cx, verb, OVERLAY.to_owned(), key).await,
    }
}

async fn steer(cx: &Context, verb: Verb, id: String, key: String) -> ops::Result<()> {
    let request = api::RolloutVerb {
        id,
        idempotency_key: key,
        ..Default::default()
    };
    ops::steer(cx, verb, &request, &Author).await.map(drop)
}

/// The checker derives a revision's config from its number, so the apply must not get another number than expected.
async fn apply_revision(server: &Server, family: &str, key: &str) -> ops::Result<()> {
    let cx = &server.context;
    if cx.control_ledger.has_done(&once("apply", "", key))? {
        return Ok(());
    }
    let stored = lookup::family(&cx.control.read(), family)
        .cloned()
        .unwrap_or_default();
    let (policy, approvals) = (
        settings_in_force(&stored).owner_change,
        server.process.watch.approvals(),
    );
    let yaml = families::manifests(family, stored.latest + 1, policy, approvals);
    apply(cx, yaml, Some((family.to_owned(), stored.latest)), key).await
}

pub async fn apply(
    cx: &Context,
    yaml: String,
    expected: Option<(String, u64)>,
    key: &str,
) -> ops::Result<()> {
    let request = api::ApplyRequest {
        manifests: vec![api::Manifest {
            yaml,
            ..Default::default()
        }],
        expected_revisions: expected.into_iter().collect(),
        idempotency_key: key.to_owned(),
        ..Default::default()
    };
    let no_collectors = |_| std::future::ready(Default::default());
    ops::apply(cx, &request, &Author, no_collectors)
        .await
        .map(drop)
}

/// Starts the latest revision from its preview, and confirms the reach if the preview asks for that.
pub async fn start(cx: &Context, family: &str, supersede: &str, key: String) -> ops::Result<()> {
    let request = api::PreviewRequest {
        family: family.to_owned(),
        plan: PLAN.to_owned(),
        supersede: supersede.to_owned(),
        ..Default::default()
    };
    let preview = ops::preview(cx, request).await?;
    let request = api::StartRolloutRequest {
        reach: if preview.needs_reach {
            preview.members
        } else {
            0
        },
        preview: preview.id,
        idempotency_key: key,
        ..Default::default()
    };
    ops::start(cx, request, &Author).await.map(drop)
}

/// Changes a family directly, in one entry with `writes`.
async fn edit(
    cx: &Context,
    name: &str,
    key: String,
    mut writes: Vec<store::Write>,
    change: impl FnOnce(&mut store::Family),
) -> ops::Result<()> {
    let doc = cx.control.read().families.get(name).cloned();
    let doc = doc.ok_or_else(|| refusals::NotFound::Family(name.to_owned()))?;
    let mut family = store::Family::clone(&doc.value);
    change(&mut family);
    writes.push(put(table::FAMILY, name, doc.version, &family));
    let entry = store::Entry {
        idempotency_key: key,
        ..entry(writes, vec![])
    };
    cx.control_ledger.propose(entry).await?;
    Ok(())
}
