//! What goes wrong: processes die, the power fails, links break, messages are lost, disks are slow.

pub(crate) mod regions;
mod repair;

use std::sync::Arc;

use crate::cluster::Cluster;
use crate::disk::End;
use crate::gateway::Gateway;
use crate::invariants::Fact;
use crate::maintenance;
use crate::network::Place;
use crate::time::{now_ms, sleep_ms, spawn};
use crate::types::{CONTROL, GroupId};

/// One kind of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trouble {
    // ---- nodes ----
    Kill,
    PowerCut,
    /// Of all nodes at once.
    Blackout,
    /// As that, while all disks are busy.
    BlackoutUnderLoad,
    /// Of all nodes and all gateways.
    Outage,
    SlowDisk,
    /// A leader hands its group over.
    LeadMoves,
    /// A process stands still, and goes on.
    Freeze,
    /// A node stops gracefully, just as it is offered a group, and starts again.
    Restart,
    /// A node joins or is removed.
    Resize,
    /// A new node takes the place of a running one.
    Replace,
    /// A node and its disk are gone for good; another one takes its place.
    DiskLost,
    /// A node restarts with a clock that is hours off.
    WrongClock,
    // ---- links ----
    /// A firewall drops the connections that other nodes open to this one.
    PortClosed,
    /// Or those that one node opens to another.
    OneWayRule,
    /// A node that nobody hears.
    Mute,
    /// A node that hears nobody.
    Deaf,
    OneWay,
    Apart,
    /// Who leads a partition does not hear what is decided.
    LeadersApart,
    Alone,
    /// Who leads a partition and a gateway hear each other and agents, and nobody else: a zone is cut off.
    Island,
    Loss,
    Delay,
    // ---- gateways ----
    NoGateway,
    GatewayRestarts,
    GatewaysRestart,
    GatewayFreezes,
}

use Trouble::{
    Alone, Apart, Blackout, BlackoutUnderLoad, Deaf, Delay, DiskLost, Freeze, GatewayFreezes,
    GatewayRestarts, GatewaysRestart, Island, Kill, LeadMoves, LeadersApart, Loss, Mute, NoGateway,
    OneWay, OneWayRule, Outage, PortClosed, PowerCut, Replace, Resize, Restart, SlowDisk,
    WrongClock,
};

const NODES: &[Trouble] = &[
    Kill,
    PowerCut,
    Blackout,
    BlackoutUnderLoad,
    Outage,
    SlowDisk,
    LeadMoves,
    Freeze,
    Restart,
    Resize,
    Replace,
    DiskLost,
    WrongClock,
];
const LINKS: &[Trouble] = &[
    PortClosed,
    OneWayRule,
    Mute,
    Deaf,
    OneWay,
    Apart,
    LeadersApart,
    Alone,
    Loss,
    Delay,
];
const GATEWAYS: &[Trouble] = &[NoGateway, GatewayRestarts, GatewaysRestart, GatewayFreezes];

/// Nodes are down for so long, at most.
const DOWN_MS: u64 = 6_000;

/// Leaders that cannot hear each other are left alone for so long: leases and grants run out, and somebody halts.
const APART_MS: u64 = 12_000;

/// An island's gateway is cut off so much earlier than its node, at most: the others may have given it up by then.
const EARLIER_MS: u64 = 20_000;

/// An island lasts until whoever leads beyond it has missed its agents.
const ISLAND_MS: u64 = 45_000;

/// A process stands still for so long, at most: longer than leases, and than who is silent takes to be lost.
const STILL_MS: u64 = 25_000;

const HOUR_MS: i64 = 3_600_000;

/// Slow disks are so much slower.
const SLOWNESS: u64 = 60;

/// Which kinds a world has: all at once leave no time for what needs some.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Theme {
    Nodes,
    Links,
    /// Leaders that do not hear each other, and move.
    Leaders,
    /// A leader that is cut off together with a gateway.
    Islands,
    /// Planned changes on a healthy cluster.
    Maintenance,
    /// Unfit, dead, flapping and wiped nodes, with no operator. Use `Plan::with_repairs`.
    Repairs,
    /// Half of the controller's requests for a count are lost, so a partition keeps a quota that was to be withdrawn.
    LostCounts,
    /// Nothing at all, but for messages that agents lose.
    Calm,
    Everything,
}

/// Makes trouble until then, and mends everything.
pub async fn run(cluster: Arc<Cluster>, gateways: Vec<Arc<Gateway>>, theme: Theme, until_ms: u64) {
    if theme == Theme::Repairs {
        return Box::pin(repair::run(cluster, gateways)).await;
    }
    if theme == Theme::Maintenance {
        cluster.watch.note(Fact::Faultless);
    }
    let kinds = theme.kinds();
    while !kinds.is_empty() {
        let (pause, kind, heals) = {
            let mut chance = cluster.watch.chance();
            (
                chance.between(200, 4_000),
                chance.pick(&kinds),
                chance.one_in(5),
            )
        };
        sleep_ms(pause).await;
        if now_ms() >= until_ms {
            break;
        }
        let what = if heals {
            "mended".to_owned()
        } else {
            format!("{kind:?}")
        };
        cluster.watch.note(Fact::Trouble { what });
        if heals {
            mend(&cluster);
        } else {
            happen(&cluster, &gateways, kind, until_ms).await;
        }
    }
    mend(&cluster);
}

impl Theme {
    /// Of the world with this seed.
    pub fn of(seed: u64) -> Self {
        match seed % 4 {
            0 => Theme::Everything,
            1 if seed % 12 == 9 => Theme::Maintenance,
            1 => Theme::Nodes,
            2 => Theme::Leaders,
            _ if seed % 16 == 15 => Theme::Islands,
            _ => Theme::Links,
        }
    }

    fn kinds(self) -> Vec<Trouble> {
        match self {
            Theme::Nodes => NODES.to_vec(),
            Theme::Links => LINKS.to_vec(),
            Theme::Islands => vec![Island, LeadMoves, GatewayRestarts, Delay],
            Theme::Maintenance => vec![Restart, Restart, Resize, Replace, LeadMoves],
            Theme::Calm | Theme::LostCounts | Theme::Repairs => vec![],
            Theme::Leaders => vec![
                LeadersApart,
                LeadersApart,
                LeadMoves,
                Freeze,
                GatewayRestarts,
            ],
            Theme::Everything => [NODES, LINKS, GATEWAYS].concat(),
        }
    }
}

fn mend(cluster: &Cluster) {
    cluster.network.heal();
    cluster.watch.note(Fact::Mended);
    for node in cluster.node_ids() {
        cluster.slow_down(node, 1);
        cluster.set_clock(node, 0);
    }
}

async fn happen(cluster: &Arc<Cluster>, gateways: &[Arc<Gateway>], kind: Trouble, until_ms: u64) {
    let nodes: Vec<u64> = cluster.node_ids().collect();
    let (one, other, gateway) = {
        let mut chance = cluster.watch.chance();
        let gateway = usize::try_from(chance.below(gateways.len() as u64)).unwrap_or(0);
        (chance.pick(&nodes), chance.pick(&nodes), &gateways[gateway])
    };
    let network = &cluster.network;
    let (here, there) = (Place::Node(one), Place::Node(other));
    let apart = |a, b| {
        network.cut(a, b);
        network.cut(b, a);
    };
    let everybody = || nodes.iter().map(|node| Place::Node(*node));
    let black_out = || {
        nodes
            .iter()
            .for_each(|node| fall(cluster, *node, End::PowerCut))
    };
    let restart_gateways = || gateways.iter().for_each(|gateway| gateway.restart());
    let unheard = |gateway: &Gateway, ms: u64| {
        let (gateway, until_ms) = (gateway.id, now_ms().saturating_add(ms));
        cluster.watch.note(Fact::Unheard { gateway, until_ms });
    };
    match kind {
        Kill => fall(cluster, one, End::Kill),
        PowerCut => fall(cluster, one, End::PowerCut),
        Blackout => black_out(),
        Outage => {
            black_out();
            restart_gateways();
        }
        BlackoutUnderLoad => black_out_under_load(cluster, nodes),
        LeadMoves => maintenance::move_leader(cluster, one),
        Freeze => {
            let ms = still(cluster);
            network.freeze(here, ms);
            gateways.iter().for_each(|gateway| unheard(gateway, ms));
        }
        Restart => maintenance::restart(cluster, one),
        Resize => maintenance::resize(cluster, gateways, one),
        Replace => maintenance::replace(cluster, gateways, one),
        DiskLost => maintenance::lose_disk(cluster, gateways, one),
        GatewayFreezes => {
            let ms = still(cluster);
            network.freeze(Place::Gateway(gateway.id), ms);
            unheard(gateway, ms);
        }
        SlowDisk => cluster.slow_down(one, SLOWNESS),
        WrongClock => {
            // One clock at a time, because a majority with the same wrong time would be believed.
            nodes.iter().for_each(|node| cluster.set_clock(*node, 0));
            let hours = cluster.watch.chance().pick(&[9, -9]);
            cluster.set_clock(one, hours * HOUR_MS);
            fall(cluster, one, End::Kill);
        }
        PortClosed => everybody().for_each(|node| network.block(node, here)),
        OneWayRule => network.block(here, there),
        Mute => everybody().for_each(|node| network.cut(here, node)),
        Deaf => everybody().for_each(|node| network.cut(node, here)),
        OneWay => network.cut(here, there),
        Apart => apart(here, there),
        LeadersApart => {
            let group = cluster.watch.chance().pick(&[GroupId(1), GroupId(2)]);
            if let (Some(here), Some(there)) = (leader(cluster, CONTROL), leader(cluster, group)) {
                apart(Place::Node(here), Place::Node(there));
            }
            sleep_ms(APART_MS).await;
        }
        Island => {
            let here = leader(cluster, GroupId(1)).map_or(here, Place::Node);
            let others = || everybody().filter(|node| *node != here);
            others().for_each(|node| apart(node, Place::Gateway(gateway.id)));
            unheard(gateway, u64::MAX);
            let earlier = cluster.watch.chance().below(EARLIER_MS);
            sleep_ms(earlier).await;
            others().for_each(|node| apart(node, here));
            sleep_ms(ISLAND_MS.min(until_ms.saturating_sub(now_ms()))).await;
            mend(cluster);
        }
        Alone => everybody().for_each(|node| apart(here, node)),
        Loss => network.weather(10, 100),
        Delay => network.weather(50, 400),
        NoGateway => {
            apart(here, Place::Gateway(gateway.id));
            unheard(gateway, u64::MAX);
        }
        GatewayRestarts => gateway.restart(),
        GatewaysRestart => restart_gateways(),
    }
}

/// For how long.
fn still(cluster: &Cluster) -> u64 {
    cluster.watch.chance().between(500, STILL_MS)
}

fn leader(cluster: &Cluster, group: GroupId) -> Option<u64> {
    Some(cluster.leader(group)?.process.node)
}

fn black_out_under_load(cluster: &Arc<Cluster>, nodes: Vec<u64>) {
    for node in &nodes {
        cluster.slow_down(*node, SLOWNESS);
    }
    let until = cluster.watch.chance().between(300, 3_000);
    let cluster = Arc::clone(cluster);
    let _beside = spawn(async move {
        sleep_ms(until).await;
        for node in nodes {
            fall(&cluster, node, End::PowerCut);
            cluster.slow_down(node, 1);
        }
    });
}

/// A process ends, and begins again after a while.
fn fall(cluster: &Arc<Cluster>, node: u64, how: End) {
    if cluster.process(node).is_none() {
        return;
    }
    cluster.end(node, how);
    let down = cluster.watch.chance().between(100, DOWN_MS);
    let cluster = Arc::clone(cluster);
    let _beside = spawn(async move {
        sleep_ms(down).await;
        cluster.start(node).await;
    });
}
