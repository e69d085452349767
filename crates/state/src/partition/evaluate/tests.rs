//! Evaluates sequences of reports from one agent.

mod isolation;
mod losses;
mod queues;
mod restarts;
mod restored;
mod startup;

use fleet::desired_state::{OwnerChange, RevisionNumber, SnapshotFamily, SnapshotRole};
use fleet::offer::open_for_ms;
use otelconfig::family::{ConfigFile, ConfigMap, delivery_hash};
use otelconfig::judge::components::{Available, Used};
use primitives::selector::Selector;
use prost::Message;
use proto::opamp::{self, RemoteConfigStatuses, any_value};

use super::delivery::earlier;
use super::*;
use crate::ledger::table;

const OFFER_TIMEOUT_MS: u64 = 180_000;

const DELIVERED: &str = "exporters:\n  otlp:\n    endpoint: a\n";
const EDITED: &str = "exporters:\n  otlp:\n    endpoint: edited\n";

fn config() -> ConfigMap {
    let file = ConfigFile {
        body: DELIVERED.into(),
        content_type: "text/yaml".into(),
    };
    ConfigMap::from([(String::new(), file)])
}

fn snapshot(incarnation: u16, needs: &Arc<Used>) -> Snapshot {
    let role = SnapshotRole {
        name: "agent".into(),
        selector: Selector::parse("service.name = web").unwrap(),
        delivery: delivery_hash(&config()).into(),
        baseline: Digest::of("test", &[b"baseline"]),
        needs: Arc::clone(needs),
        collector: None,
    };
    let family = SnapshotFamily {
        beside: vec![],
        name: "web".into(),
        precedence: 1,
        approvals: Default::default(),
        stable: Some(RevisionNumber(1)),
        revisions: BTreeMap::from([(RevisionNumber(1), vec![role])]),
        owner_change: OwnerChange::Ask,
        rollout: None,
        returns: Default::default(),
        tokens: Default::default(),
        rolled_back: vec![],
        unfinished: vec![],
    };
    Snapshot {
        epoch: Epoch::new(incarnation, 1),
        families: vec![family].into(),
        pins: vec![],
        lapsed: vec![],
        resources: Default::default(),
    }
}

/// An agent, and the leader that keeps its record.
struct World {
    re_offers: bool,
    lease: bool,
    isolated: bool,
    has_quota: bool,
    led_ms: u64,
    now_ms: u64,
    number: u64,
    incarnation: u16,
    /// Added to the snapshot's epoch.
    changes: u64,
    /// By the previous response.
    full_asked: bool,
    /// Used only if `full_asked`.
    asked_ms_ago: u64,
    has_gap: bool,
    may_ask_full: bool,
    stored: Option<(u64, store::Agent)>,
    body_cache: BodyCache,
    /// The components that the config uses.
    needs: Arc<Used>,
    /// The stored component list.
    build: Option<Arc<Build>>,
    /// Whether the lists that agents name are stored.
    knows_components: bool,
    collector: queues::Collector,
    /// Revision 1 comes from this open rollout, and is not stable.
    rollout: Option<fleet::desired_state::SnapshotRollout>,
}

impl World {
    /// Registered, and offered revision 1.
    fn offered(re_offers: bool) -> Self {
        let mut world = World {
            re_offers,
            ..World::new()
        };
        assert!(world.register().offers);
        world
    }

    /// The agent has not registered yet.
    fn new() -> Self {
        World {
            re_offers: false,
            lease: true,
            isolated: false,
            has_quota: true,
            led_ms: u64::MAX,
            now_ms: 1000,
            number: 0,
            incarnation: 0,
            changes: 0,
            full_asked: false,
            asked_ms_ago: 60_000,
            has_gap: false,
            may_ask_full: true,
            stored: None,
            body_cache: BodyCache::default(),
            needs: Arc::default(),
            build: None,
            knows_components: true,
            collector: Default::default(),
            rollout: None,
        }
    }

    fn register(&mut self) -> Evaluation {
        self.send(full())
    }

    fn send(&mut self, message: AgentToServer) -> Evaluation {
        self.number += 1;
        let report = Report {
            message: Some(Box::new(AgentToServer {
                sequence_num: self.number,
                ..message
            })),
            digest: message_id(self.number).1.to_vec().into(),
            ..Report::default()
        };
        self.handle(&report)
    }

    /// A gateway's poll: a report without a message.
    fn poll(&mut self, id: u8) -> Evaluation {
        let report = Report {
            digest: vec![id; 16].into(),
            ..Report::default()
        };
        self.handle(&report)
    }

    fn handle(&mut self, report: &Report) -> Evaluation {
        self.now_ms += 1000;
        let number = self.number;
        let uid = Uid::from_wire(&[7; 16]).unwrap();
        let mut snapshot = snapshot(self.incarnation, &self.needs);
        snapshot.epoch.0 += self.changes;
        if self.rollout.is_some() {
            let mut family = snapshot.family("web").unwrap().clone();
            (family.stable, family.rollout) = (None, self.rollout.clone());
            snapshot.families = vec![family].into();
        }
        let ctx = Context {
            snapshot: &snapshot,
            assignment: self.rollout.as_ref().map(|it| Assignment {
                rollout: &it.id,
                role: "agent",
                wave: 0,
                taken_from: None,
            }),
            lease: self.lease,
            isolated: self.isolated.then_some(&snapshot),
            replies: true,
            token_labels: &BTreeMap::new(),
            last_message: number.checked_sub(1).map(message_id).filter(|_| number > 1),
            skipped: None,
            full_asked_ms_ago: self.full_asked.then_some(self.asked_ms_ago),
            has_gap: self.has_gap,
            may_ask_full: &|| self.may_ask_full,
            config: &|_| Some(Delivered::new(config())),
            desired_config: &|_| Some(Delivered::new(config())),
            offered: &|it| it.offered(&Default::default()),
            re_offers: &|family| family == "web" && self.re_offers,
            reserve_quota: &|_, _, _| self.has_quota,
            queues: &self.collector,
            body_cache: &self.body_cache,
            body: &|_| None,
            secrets: &|_, _| Default::default(),
            knows_components: &|_| self.knows_components,
            build: &|hash| self.build.clone().filter(|build| build.hash() == hash),
            offer_timeout_ms: OFFER_TIMEOUT_MS,
            led_ms: self.led_ms,
            offer_age_max_ms: self.led_ms,
            now_ms: self.now_ms,
            new_uid: uid,
            duplicate: false,
        };
        let stored = self.stored.as_ref().map(|(v, agent)| (*v, agent));
        let evaluation = evaluate(uid, report, stored, None, &ctx);
        self.full_asked = evaluation.asks_full;
        self.has_gap = evaluation.asks_full_later;
        let mut writes = evaluation.entry.iter().flat_map(|entry| &entry.writes);
        let record = writes.rfind(|write| write.table == u32::from(table::AGENT));
        if let Some(record) = record {
            let agent = store::Agent::decode(record.value.as_slice()).unwrap();
            self.stored = Some((self.now_ms, agent));
        }
        evaluation
    }

    fn agent(&self) -> &store::Agent {
        &self.stored.as_ref().unwrap().1
    }

    fn delivery(&self) -> store::Delivery {
        let (_, agent) = self.stored.as_ref().unwrap();
        agent.delivery.clone().unwrap()
    }
}

/// Number and digest of an agent's message.
fn message_id(number: u64) -> (u64, [u8; 16]) {
    (number, [u8::try_from(number).unwrap(); 16])
}

/// A description and capabilities, without any status.
fn full() -> AgentToServer {
    let name = opamp::KeyValue {
        key: "service.name".into(),
        value: Some(opamp::AnyValue {
            value: Some(any_value::Value::StringValue("web".into())),
        }),
    };
    AgentToServer {
        agent_description: Some(opamp::AgentDescription {
            identifying_attributes: vec![name],
            ..Default::default()
        }),
        capabilities: AgentCapabilities::ReportsStatus as u64
            | AgentCapabilities::AcceptsRemoteConfig as u64
            | AgentCapabilities::ReportsEffectiveConfig as u64
            | AgentCapabilities::ReportsHealth as u64
            | AgentCapabilities::ReportsRemoteConfig as u64,
        ..AgentToServer::default()
    }
}

fn full_running(hash: Digest) -> AgentToServer {
    AgentToServer {
        remote_config_status: reports(hash.as_bytes(), RemoteConfigStatuses::Applied)
            .remote_config_status,
        health: Some(opamp::ComponentHealth {
            healthy: true,
            ..Default::default()
        }),
        effective_config: Some(opamp::EffectiveConfig::default()),
        ..full()
    }
}

fn reports(hash: &[u8], status: RemoteConfigStatuses) -> AgentToServer {
    AgentToServer {
        remote_config_status: Some(opamp::RemoteConfigStatus {
            last_remote_config_hash: hash.to_vec(),
            status: status.into(),
            ..Default::default()
        }),
        ..AgentToServer::default()
    }
}

fn applied() -> AgentToServer {
    let hash = delivery_hash(&config());
    reports(hash.as_bytes(), RemoteConfigStatuses::Applied)
}

fn healthy(healthy: bool) -> AgentToServer {
    AgentToServer {
        health: Some(opamp::ComponentHealth {
            healthy,
            ..Default::default()
        }),
        ..AgentToServer::default()
    }
}

fn runs(body: &str) -> AgentToServer {
    let object = opamp::AgentConfigObject {
        body: body.as_bytes().to_vec().into(),
        ..Default::default()
    };
    AgentToServer {
        effective_config: Some(opamp::EffectiveConfig {
            config_map: Some(opamp::AgentConfigMap {
                config_map: [(String::new(), object)].into_iter().collect(),
            }),
        }),
        ..AgentToServer::default()
    }
}

/// Reports a build with these processors: the whole list, or only its hash.
fn component_report(processors: &[&str], whole: bool) -> AgentToServer {
    let full = full();
    let details = |name: &&str| ((*name).to_owned(), opamp::ComponentDetails::default());
    let list = opamp::ComponentDetails {
        sub_component_map: processors.iter().map(details).collect(),
        ..Default::default()
    };
    let list = whole.then(|| ("processors".to_owned(), list));
    AgentToServer {
        available_components: Some(opamp::AvailableComponents {
            hash: processors.concat().into_bytes(),
            components: list.into_iter().collect(),
        }),
        capabilities: full.capabilities | AgentCapabilities::ReportsAvailableComponents as u64,
        ..full
    }
}

/// A world whose config needs `redaction`.
fn redacting() -> World {
    let needs = Used {
        processors: ["redaction".to_owned()].into(),
        ..Used::default()
    };
    World {
        needs: Arc::new(needs),
        ..World::new()
    }
}

#[test]
fn an_agent_that_lacks_a_component_is_not_offered_a_config_that_needs_it() {
    for (processors, offers) in [(&["batch"][..], false), (&["batch", "redaction"], true)] {
        let evaluation = redacting().send(component_report(processors, true));
        assert_eq!(evaluation.offers, offers, "{processors:?}");
    }
    // An unknown or absent component list does not block the offer.
    assert!(redacting().send(component_report(&["batch"], false)).offers);
    assert!(redacting().register().offers);
}

#[test]
fn the_first_agent_of_a_build_is_asked_for_its_components_once_before_an_offer() {
    let first = || {
        let mut world = World {
            knows_components: false,
            ..redacting()
        };
        let named = world.send(component_report(&["batch"], false));
        assert!(!named.offers && named.pending);
        world
    };
    assert!(
        !first().send(component_report(&["batch"], true)).offers,
        "it lacks it"
    );
    assert!(
        first().send(component_report(&["batch"], false)).offers,
        "it only names it again"
    );
    assert!(first().send(AgentToServer::default()).offers);
    let mut able = redacting();
    able.knows_components = false;
    assert!(!able.send(component_report(&["redaction"], false)).offers);
    assert!(able.send(component_report(&["redaction"], true)).offers);
}

#[test]
fn a_component_list_from_another_agent_applies_to_the_same_build() {
    let index = crate::inventory::Index::default();
    let mut mirror = index.mirror();
    let agent = store::Agent {
        components: Some(store::ComponentList {
            hash: b"batch".to_vec(),
            body: vec![1; 32],
        }),
        ..store::Agent::default()
    };
    crate::ledger::Mirror::put(
        &mut mirror,
        table::AGENT,
        &[9; 16],
        1,
        &agent.encode_to_vec(),
    );
    crate::ledger::Mirror::publish(&mut mirror);
    index.tell(b"batch", Available::from_report([("processors", "batch")]));
    let build = index.read().components[&b"batch"[..]].build.clone();
    let world = || World {
        build: Some(build.clone()),
        ..redacting()
    };
    assert!(!world().send(component_report(&["batch"], false)).offers);
    assert!(world().send(component_report(&["redaction"], false)).offers);
}

fn acts(evaluation: &Evaluation) -> Vec<&Act> {
    let entries = evaluation.entry.iter();
    entries.flat_map(|entry| &entry.acts).collect()
}

#[test]
fn an_agent_converges_once_it_is_healthy_with_what_it_applied() {
    let mut world = World::offered(false);
    world.send(healthy(false));
    world.send(applied());
    assert_eq!(world.delivery().converged_ms, 0);
    world.send(healthy(true));
    assert_eq!(world.delivery().converged_ms, world.now_ms);
}

#[test]
fn a_config_that_contradicts_what_was_sent_has_not_converged() {
    let mut world = World::offered(false);
    world.send(healthy(true));
    world.send(runs(EDITED));
    world.send(applied());
    assert_eq!(world.delivery().converged_ms, 0);
    world.send(runs(DELIVERED));
    assert_eq!(world.delivery().converged_ms, world.now_ms);
}

#[test]
fn reports_that_differ_only_in_a_host_name_are_compared_apart_if_the_config_has_that_name() {
    let mut world = World::offered(false);
    for (host, expected) in [
        ("exporters", store::Match::Yes),
        ("receivers", store::Match::No),
    ] {
        let mut description = full().agent_description.unwrap();
        description.identifying_attributes.push(opamp::KeyValue {
            key: "host.name".into(),
            value: Some(opamp::AnyValue {
                value: Some(any_value::Value::StringValue(host.into())),
            }),
        });
        world.send(AgentToServer {
            agent_description: Some(description),
            ..runs(&DELIVERED.replace("exporters", host))
        });
        assert_eq!(world.delivery().effective(), expected, "{host}");
    }
}

#[test]
fn later_reports_do_not_change_the_convergence_time() {
    let mut world = World::offered(false);
    world.send(healthy(true));
    world.send(applied());
    let first = world.now_ms;
    world.send(healthy(false));
    world.send(runs(EDITED));
    world.send(healthy(true));
    assert_eq!(world.delivery().converged_ms, first);
}

#[test]
fn an_agent_rolled_back_to_the_baseline_joins_its_family_again() {
    for (revision, rejoins) in [(1, false), (0, true)] {
        let mut world = World::offered(false);
        let first = world.delivery().owned_since;
        let (_, agent) = world.stored.as_mut().unwrap();
        let delivery = agent.delivery.as_mut().unwrap();
        delivery.hash = vec![8; 32];
        delivery.revision = revision;
        delivery.set_state(DeliveryState::Applied);
        world.changes += 1;
        assert!(world.register().offers);
        assert_eq!(world.delivery().owned_since > first, rejoins);
    }
}

#[test]
fn converging_is_not_written_by_itself() {
    let mut world = World::offered(false);
    world.send(healthy(true));
    world.send(applied());
    // Like a record from a version without `converged_ms`.
    let (_, agent) = world.stored.as_mut().unwrap();
    agent.delivery.as_mut().unwrap().converged_ms = 0;
    assert!(world.send(AgentToServer::default()).entry.is_none());
}

#[test]
fn drift_is_only_reported_where_the_family_does_not_re_offer() {
    let mut world = World::offered(false);
    world.send(healthy(true));
    world.send(applied());
    assert!(!world.send(runs(EDITED)).offers);
    assert_eq!(world.delivery().state(), DeliveryState::Applied);
}

#[test]
fn a_config_is_re_offered_only_once_after_drift() {
    let mut world = World::offered(true);
    world.send(healthy(true));
    world.send(applied());
    let converged = world.delivery().converged_ms;
    let again = world.send(runs(EDITED));
    assert!(again.offers);
    let details: Vec<_> = acts(&again).iter().map(|act| act.detail.clone()).collect();
    assert!(
        details[0].ends_with(", once more, since it drifted"),
        "{details:?}"
    );
    let delivery = world.delivery();
    assert_eq!(delivery.state(), DeliveryState::Offered);
    assert!(delivery.reoffered);
    assert_eq!(delivery.offers, 2);
    assert_eq!(delivery.converged_ms, converged);
    // The agent applies it, and then drifts again.
    world.send(applied());
    assert_eq!(world.delivery().state(), DeliveryState::Applied);
    assert!(!world.send(runs(DELIVERED)).offers);
    assert!(!world.send(runs(EDITED)).offers);
    assert!(!world.send(applied()).offers);
}

#[test]
fn an_agent_that_reports_applied_and_still_drifts_is_not_re_offered_forever() {
    let mut world = World::offered(true);
    world.send(healthy(true));
    world.send(applied());
    assert!(world.send(runs(EDITED)).offers);
    for _ in 0..3 {
        assert!(!world.send(applied()).offers);
        assert!(!world.send(runs(EDITED)).offers);
    }
}

#[test]
fn earlier_hashes_are_kept_newest_first_and_bounded() {
    let hash = |n: u8| Digest::of("test", &[&[n]]);
    let bytes = |n: u8| hash(n).as_bytes().to_vec();
    let mut last = store::Delivery {
        hash: bytes(0),
        state: DeliveryState::Applied.into(),
        ..store::Delivery::default()
    };
    for n in 1..12 {
        let earlier = earlier(&last, hash(n));
        last = store::Delivery {
            hash: bytes(n),
            // A config that never ran is not kept.
            state: match n {
                9 => DeliveryState::Failed,
                _ => DeliveryState::Applied,
            }
            .into(),
            earlier,
            ..store::Delivery::default()
        };
    }
    let newest: Vec<_> = [10, 8, 7, 6, 5, 4, 3, 2].map(bytes).to_vec();
    assert_eq!(last.earlier, newest);
    // An earlier hash that is offered again leaves the list.
    assert_eq!(earlier(&last, hash(7)).len(), fleet::drift::EARLIER_MAX);
    assert!(!earlier(&last, hash(7)).contains(&bytes(7)));
}

#[test]
fn an_agent_reverted_to_an_earlier_config_gets_its_config_every_time_under_any_policy() {
    for re_offers in [false, true] {
        let mut world = World::offered(re_offers);
        world.send(healthy(true));
        world.send(applied());
        let old = Digest::of("test", &[b"an older config"]);
        let (_, agent) = world.stored.as_mut().unwrap();
        agent.delivery.as_mut().unwrap().earlier = vec![old.as_bytes().to_vec()];
        let mut put_back = applied();
        let status = put_back.remote_config_status.as_mut().unwrap();
        status.last_remote_config_hash = old.as_bytes().to_vec();
        for _ in 0..2 {
            assert!(world.send(put_back.clone()).offers);
            assert!(!world.send(applied()).offers);
        }
        let (_, agent) = world.stored.as_ref().unwrap();
        assert!(agent.lost_config.as_ref().unwrap().restored);
    }
}

#[test]
fn without_a_lease_the_second_offer_waits() {
    let mut world = World::offered(true);
    world.send(healthy(true));
    world.send(applied());
    world.lease = false;
    let waits = world.send(runs(EDITED));
    assert!(!waits.offers && waits.pending);
    assert!(!world.delivery().reoffered);
    world.lease = true;
    assert!(world.send(AgentToServer::default()).offers);
}

#[test]
fn without_quota_the_second_offer_waits() {
    let mut world = World::offered(true);
    world.send(healthy(true));
    world.send(applied());
    world.has_quota = false;
    let waits = world.send(runs(EDITED));
    assert!(!waits.offers && waits.pending);
    assert!(!world.delivery().reoffered);
    world.has_quota = true;
    assert!(world.send(AgentToServer::default()).offers);
}

#[test]
fn a_config_that_failed_the_second_time_is_not_offered_a_third() {
    let mut world = World::offered(true);
    world.send(healthy(true));
    world.send(applied());
    assert!(world.send(runs(EDITED)).offers);
    let hash = delivery_hash(&config());
    let failed = reports(hash.as_bytes(), RemoteConfigStatuses::Failed);
    assert!(!world.send(failed).offers);
    assert_eq!(world.delivery().state(), DeliveryState::Failed);
    assert!(!world.send(runs(EDITED)).offers);
}

#[test]
fn a_config_that_the_agent_reverted_without_an_error_is_refused() {
    let mut world = World::offered(false);
    let offered = world.delivery().hash;
    world.send(reports(&offered, RemoteConfigStatuses::Applying));
    world.send(reports(&[7; 32], RemoteConfigStatuses::Applied));
    assert_eq!(world.delivery().state(), DeliveryState::RolledBackByAgent);
    assert!(world.delivery().error.contains("went back"));
    let (_, agent) = world.stored.as_ref().unwrap();
    assert_eq!(agent.refused.len(), 1);
    assert_eq!(agent.refused[0].hash, offered);
    assert!(!world.send(AgentToServer::default()).offers);
}

#[test]
fn a_refusal_has_the_epoch_of_the_failure_not_of_the_offer() {
    let mut world = World::offered(false);
    let offered = world.delivery();
    world.changes += 1;
    world.send(reports(&offered.hash, RemoteConfigStatuses::Failed));
    let (_, agent) = world.stored.as_ref().unwrap();
    assert_eq!(agent.refused[0].epoch, offered.epoch + 1);
}

#[test]
fn the_newest_three_restarts_of_a_collector_are_remembered_with_their_times() {
    let mut world = World::offered(false);
    world.send(applied());
    let mut seen = vec![];
    for start in 2..=6 {
        let mut health = healthy(true);
        let collector = health.health.as_mut().unwrap();
        collector.start_time_unix_nano = start * 1_000_000_000;
        world.send(health);
        seen.push(world.now_ms);
    }
    let (_, agent) = world.stored.as_ref().unwrap();
    let restarted = &agent.delivery.as_ref().unwrap().restarted_ms;
    assert_eq!(restarted[..], seen[2..]);
}

#[test]
fn an_unanswered_offer_records_the_epoch_of_its_timeout() {
    let mut world = World::offered(false);
    let offered = world.delivery();
    assert_eq!(offered.unanswered_epoch, 0);
    world.changes += 1;
    world.now_ms += open_for_ms(OFFER_TIMEOUT_MS);
    world.send(AgentToServer::default());
    let late = world.delivery();
    assert_eq!(late.state(), DeliveryState::NoAnswer);
    assert_eq!(
        (late.epoch, late.unanswered_epoch),
        (offered.epoch, offered.epoch + 1)
    );
}

#[test]
fn an_offer_gets_its_full_timeout_despite_clock_skew_between_leaders() {
    const HOUR: u64 = 3_600_000;
    let state = |led_ms, now_ms| {
        let mut world = World::offered(false);
        world.now_ms += 10 * HOUR;
        let (_, agent) = world.stored.as_mut().unwrap();
        agent.delivery.as_mut().unwrap().offered_ms = world.now_ms;
        (world.led_ms, world.now_ms) = (led_ms, world.now_ms + now_ms - 5 * HOUR);
        world.send(AgentToServer::default());
        world.delivery().state()
    };
    // The next leader's clock is an hour behind or an hour ahead.
    for now_ms in [4 * HOUR, 6 * HOUR] {
        let open_ms = open_for_ms(OFFER_TIMEOUT_MS);
        assert_eq!(state(open_ms - 1, now_ms), DeliveryState::Offered);
        assert_eq!(state(open_ms, now_ms), DeliveryState::NoAnswer);
    }
}

#[test]
fn an_older_config_reported_by_a_clone_causes_no_refusal() {
    let mut world = World::offered(false);
    let offered = world.delivery().hash;
    world.send(reports(&offered, RemoteConfigStatuses::Applying));
    world.number = 0;
    world.send(AgentToServer {
        remote_config_status: reports(&[7; 32], RemoteConfigStatuses::Applied).remote_config_status,
        ..full()
    });
    assert_eq!(world.delivery().state(), DeliveryState::Applying);
    let (_, agent) = world.stored.as_ref().unwrap();
    assert_eq!(agent.refused, []);
}

#[test]
fn a_retried_poll_gets_the_same_offer() {
    let mut world = World::new();
    world.lease = false;
    assert!(!world.register().offers);
    world.lease = true;
    assert!(world.poll(5).offers);
    let offer = world.delivery();
    assert!(world.poll(5).offers, "the answer may have been lost");
    let repeated = store::Delivery {
        repeats: 1,
        ..offer
    };
    assert_eq!(world.delivery(), repeated, "it is not another one");
    assert!(!world.poll(6).offers, "that one was answered");
    // A new leader without a lease cannot repeat the offer, so it makes the gateway retry.
    (world.lease, world.led_ms) = (false, 1_000);
    let must_retry = world.poll(5);
    assert!(must_retry.must_retry && must_retry.pending && !must_retry.offers);
    world.lease = true;
    assert!(world.poll(5).offers);
}

#[test]
fn a_repeated_offer_is_stored_and_can_be_withdrawn_only_if_one_connection_had_it() {
    let mut world = World::new();
    world.lease = false;
    world.register();
    world.lease = true;
    let mut may_take_back_after = |connection| {
        let report = Report {
            digest: vec![5; 16].into(),
            connection,
            ..Report::default()
        };
        let evaluation = world.handle(&report);
        assert!(evaluation.offers && evaluation.entry.is_some());
        [1, 2].map(|by| {
            let (_, mut agent) = world.stored.clone().unwrap();
            crate::partition::withdraw::withdraw(&mut agent, by, |_| true, "", 0).is_some()
        })
    };
    assert_eq!(may_take_back_after(1), [true, false]);
    assert_eq!(may_take_back_after(1), [true, false]);
    assert_eq!(may_take_back_after(2), [false, false]);
    assert_eq!(may_take_back_after(1), [false, false]);
}

/// The kinds of the transitions written to the history.
fn history(evaluation: &Evaluation) -> Vec<String> {
    let writes = evaluation.entry.iter().flat_map(|entry| &entry.writes);
    let history = writes.filter(|write| write.table == u32::from(table::HISTORY));
    let kind = |write: &store::Write| store::Transition::decode(&*write.value).unwrap().kind;
    history.map(kind).collect()
}

#[test]
fn the_start_and_end_of_drift_are_in_the_history() {
    let mut world = World::offered(false);
    world.send(healthy(true));
    // The previous config is not drift.
    let early = world.send(runs(EDITED));
    world.send(applied());
    let settled = world.send(runs(DELIVERED));
    assert!(!history(&early).contains(&"drifted".to_owned()));
    assert!(!history(&settled).contains(&"drift over".to_owned()));
    assert!(history(&world.send(runs(EDITED))).contains(&"drifted".to_owned()));
    world.now_ms += 60_000;
    let over = world.send(runs(DELIVERED));
    assert!(history(&over).contains(&"drift over".to_owned()));
}
