//! One agent's reports, one after the other: when it converges, and what follows when it drifts.

mod isolation;
mod losses;
mod restarts;
mod restored;
mod startup;

use fleet::components::{Available, Used};
use fleet::desired_state::{OwnerChange, RevisionNumber, SnapshotFamily, SnapshotRole};
use fleet::family::{ConfigFile, delivery_hash};
use fleet::offer::open_for_ms;
use fleet::selector::Selector;
use prost::Message;
use proto::opamp::{self, RemoteConfigStatuses, any_value};

use super::delivery::{EARLIER_MAX, earlier};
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
        name: "web".into(),
        precedence: 1,
        approvals: Default::default(),
        stable: Some(RevisionNumber(1)),
        revisions: BTreeMap::from([(RevisionNumber(1), vec![role])]),
        owner_change: OwnerChange::Ask,
        rollout: None,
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
    has_room: bool,
    led_ms: u64,
    now_ms: u64,
    number: u64,
    incarnation: u16,
    /// Of the program since.
    changes: u64,
    /// By the answer before.
    full_asked: bool,
    /// If it was asked.
    asked_ms_ago: u64,
    has_lost: bool,
    may_ask_full: bool,
    stored: Option<(u64, store::Agent)>,
    remembered: Remembered,
    /// Of the config.
    needs: Arc<Used>,
    /// The component list that is kept.
    build: Option<Arc<Build>>,
    /// Are lists that agents name kept?
    knows_components: bool,
}

impl World {
    /// Registered, and offered revision 1.
    fn offered(re_offers: bool) -> Self {
        let mut world = World {
            re_offers,
            ..World::new()
        };
        assert!(world.registers().offers);
        world
    }

    /// Nobody has spoken yet.
    fn new() -> Self {
        World {
            re_offers: false,
            lease: true,
            isolated: false,
            has_room: true,
            led_ms: u64::MAX,
            now_ms: 1000,
            number: 0,
            incarnation: 0,
            changes: 0,
            full_asked: false,
            asked_ms_ago: 60_000,
            has_lost: false,
            may_ask_full: true,
            stored: None,
            remembered: Remembered::default(),
            needs: Arc::default(),
            build: None,
            knows_components: true,
        }
    }

    fn registers(&mut self) -> Evaluation {
        self.says(full())
    }

    fn says(&mut self, message: AgentToServer) -> Evaluation {
        self.number += 1;
        let report = Report {
            message: Some(Box::new(AgentToServer {
                sequence_num: self.number,
                ..message
            })),
            digest: said(self.number).1.to_vec().into(),
            ..Report::default()
        };
        self.hears(&report)
    }

    /// Its gateway asks for it: what there is for the agent, which has said nothing.
    fn is_asked(&mut self, asking: u8) -> Evaluation {
        let report = Report {
            digest: vec![asking; 16].into(),
            ..Report::default()
        };
        self.hears(&report)
    }

    fn hears(&mut self, report: &Report) -> Evaluation {
        self.now_ms += 1000;
        let number = self.number;
        let uid = Uid::from_wire(&[7; 16]).unwrap();
        let mut snapshot = snapshot(self.incarnation, &self.needs);
        snapshot.epoch.0 += self.changes;
        let ctx = Context {
            snapshot: &snapshot,
            assignment: None,
            lease: self.lease,
            isolated: self.isolated.then_some(&snapshot),
            replies: true,
            token_labels: &BTreeMap::new(),
            heard: number.checked_sub(1).map(said).filter(|_| number > 1),
            skipped: None,
            full_asked_ms_ago: self.full_asked.then_some(self.asked_ms_ago),
            has_lost: self.has_lost,
            may_ask_full: &|| self.may_ask_full,
            config: &|_| Some(config()),
            desired_config: &|_| Some(config()),
            re_offers: &|family| family == "web" && self.re_offers,
            has_room: &|_, _, _| self.has_room,
            remembered: &self.remembered,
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
        self.has_lost = evaluation.asks_full_later;
        let mut writes = evaluation.entry.iter().flat_map(|entry| &entry.writes);
        let record = writes.rfind(|write| write.table == u32::from(table::AGENT));
        if let Some(record) = record {
            let agent = store::Agent::decode(record.value.as_slice()).unwrap();
            self.stored = Some((self.now_ms, agent));
        }
        evaluation
    }

    fn delivery(&self) -> store::Delivery {
        let (_, agent) = self.stored.as_ref().unwrap();
        agent.delivery.clone().unwrap()
    }
}

/// Number and digest of an agent's message.
fn said(number: u64) -> (u64, [u8; 16]) {
    (number, [u8::try_from(number).unwrap(); 16])
}

/// Everything there is to say, but for a status.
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
        body: body.as_bytes().to_vec(),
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

/// The list of a build that has these processors, or its hash alone.
fn names(processors: &[&str], whole: bool) -> AgentToServer {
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
fn who_tells_that_it_lacks_a_component_is_not_offered_what_needs_it() {
    for (processors, offers) in [(&["batch"][..], false), (&["batch", "redaction"], true)] {
        let told = redacting().says(names(processors, true));
        assert_eq!(told.offers, offers, "{processors:?}");
    }
    // Whose list nobody knows is unknown, as is who reports none.
    assert!(redacting().says(names(&["batch"], false)).offers);
    assert!(redacting().registers().offers);
}

#[test]
fn the_first_of_a_build_is_offered_something_once_it_has_told_its_components_or_has_not_when_asked()
{
    let first = || {
        let mut world = World {
            knows_components: false,
            ..redacting()
        };
        let named = world.says(names(&["batch"], false));
        assert!(!named.offers && named.pending);
        world
    };
    assert!(!first().says(names(&["batch"], true)).offers, "it lacks it");
    assert!(
        first().says(names(&["batch"], false)).offers,
        "it only names it again"
    );
    assert!(first().says(AgentToServer::default()).offers);
    let mut able = redacting();
    able.knows_components = false;
    assert!(!able.says(names(&["redaction"], false)).offers);
    assert!(able.says(names(&["redaction"], true)).offers);
}

#[test]
fn who_names_a_list_that_another_agent_has_told_is_held_to_it() {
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
    assert!(!world().says(names(&["batch"], false)).offers);
    assert!(world().says(names(&["redaction"], false)).offers);
}

fn acts(evaluation: &Evaluation) -> Vec<&Act> {
    let entries = evaluation.entry.iter();
    entries.flat_map(|entry| &entry.acts).collect()
}

#[test]
fn an_agent_converges_once_it_is_healthy_with_what_it_applied() {
    let mut world = World::offered(false);
    world.says(healthy(false));
    world.says(applied());
    assert_eq!(world.delivery().converged_ms, 0);
    world.says(healthy(true));
    assert_eq!(world.delivery().converged_ms, world.now_ms);
}

#[test]
fn a_config_that_contradicts_what_was_sent_has_not_converged() {
    let mut world = World::offered(false);
    world.says(healthy(true));
    world.says(runs(EDITED));
    world.says(applied());
    assert_eq!(world.delivery().converged_ms, 0);
    world.says(runs(DELIVERED));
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
        world.says(AgentToServer {
            agent_description: Some(description),
            ..runs(&DELIVERED.replace("exporters", host))
        });
        assert_eq!(world.delivery().effective(), expected, "{host}");
    }
}

#[test]
fn what_comes_later_does_not_unsay_when_it_converged() {
    let mut world = World::offered(false);
    world.says(healthy(true));
    world.says(applied());
    let first = world.now_ms;
    world.says(healthy(false));
    world.says(runs(EDITED));
    world.says(healthy(true));
    assert_eq!(world.delivery().converged_ms, first);
}

#[test]
fn who_was_given_the_baseline_back_comes_to_its_family_anew() {
    for (revision, anew) in [(1, false), (0, true)] {
        let mut world = World::offered(false);
        let first = world.delivery().owned_since;
        let (_, agent) = world.stored.as_mut().unwrap();
        let delivery = agent.delivery.as_mut().unwrap();
        delivery.hash = vec![8; 32];
        delivery.revision = revision;
        delivery.set_state(DeliveryState::Applied);
        world.changes += 1;
        assert!(world.registers().offers);
        assert_eq!(world.delivery().owned_since > first, anew);
    }
}

#[test]
fn converging_is_not_written_by_itself() {
    let mut world = World::offered(false);
    world.says(healthy(true));
    world.says(applied());
    // As a record that was written before it was noted.
    let (_, agent) = world.stored.as_mut().unwrap();
    agent.delivery.as_mut().unwrap().converged_ms = 0;
    assert!(world.says(AgentToServer::default()).entry.is_none());
}

#[test]
fn drift_is_only_reported_where_the_family_does_not_re_offer() {
    let mut world = World::offered(false);
    world.says(healthy(true));
    world.says(applied());
    assert!(!world.says(runs(EDITED)).offers);
    assert_eq!(world.delivery().state(), DeliveryState::Applied);
}

#[test]
fn what_an_agent_drifted_from_is_offered_once_more_and_never_again() {
    let mut world = World::offered(true);
    world.says(healthy(true));
    world.says(applied());
    let converged = world.delivery().converged_ms;
    let again = world.says(runs(EDITED));
    assert!(again.offers);
    let said: Vec<_> = acts(&again).iter().map(|act| act.detail.clone()).collect();
    assert!(
        said[0].ends_with(", once more, since it drifted"),
        "{said:?}"
    );
    let delivery = world.delivery();
    assert_eq!(delivery.state(), DeliveryState::Offered);
    assert!(delivery.reoffered);
    assert_eq!(delivery.offers, 2);
    assert_eq!(delivery.converged_ms, converged);
    // It applies it, and somebody edits it again.
    world.says(applied());
    assert_eq!(world.delivery().state(), DeliveryState::Applied);
    assert!(!world.says(runs(DELIVERED)).offers);
    assert!(!world.says(runs(EDITED)).offers);
    assert!(!world.says(applied()).offers);
}

#[test]
fn an_agent_that_answers_applied_and_runs_something_else_is_not_asked_for_ever() {
    let mut world = World::offered(true);
    world.says(healthy(true));
    world.says(applied());
    assert!(world.says(runs(EDITED)).offers);
    for _ in 0..3 {
        assert!(!world.says(applied()).offers);
        assert!(!world.says(runs(EDITED)).offers);
    }
}

#[test]
fn what_an_agent_had_applied_before_is_remembered_newest_first_and_not_without_end() {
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
            // What it never ran cannot come back.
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
    // Back to one of them: it is the last again, and no earlier one.
    assert_eq!(earlier(&last, hash(7)).len(), EARLIER_MAX);
    assert!(!earlier(&last, hash(7)).contains(&bytes(7)));
}

#[test]
fn an_agent_that_was_put_back_is_offered_the_last_once_more_where_its_family_says_so() {
    for re_offers in [false, true] {
        let mut world = World::offered(re_offers);
        world.says(healthy(true));
        world.says(applied());
        let old = Digest::of("test", &[b"an older config"]);
        let (_, agent) = world.stored.as_mut().unwrap();
        agent.delivery.as_mut().unwrap().earlier = vec![old.as_bytes().to_vec()];
        let mut put_back = applied();
        let status = put_back.remote_config_status.as_mut().unwrap();
        status.last_remote_config_hash = old.as_bytes().to_vec();
        assert_eq!(world.says(put_back).offers, re_offers);
        assert_eq!(world.delivery().reoffered, re_offers);
    }
}

#[test]
fn without_a_lease_the_second_offer_waits() {
    let mut world = World::offered(true);
    world.says(healthy(true));
    world.says(applied());
    world.lease = false;
    let waits = world.says(runs(EDITED));
    assert!(!waits.offers && waits.pending);
    assert!(!world.delivery().reoffered);
    world.lease = true;
    assert!(world.says(AgentToServer::default()).offers);
}

#[test]
fn without_room_in_its_domain_the_second_offer_waits() {
    let mut world = World::offered(true);
    world.says(healthy(true));
    world.says(applied());
    world.has_room = false;
    let waits = world.says(runs(EDITED));
    assert!(!waits.offers && waits.pending);
    assert!(!world.delivery().reoffered);
    world.has_room = true;
    assert!(world.says(AgentToServer::default()).offers);
}

#[test]
fn a_config_that_failed_the_second_time_is_not_offered_a_third() {
    let mut world = World::offered(true);
    world.says(healthy(true));
    world.says(applied());
    assert!(world.says(runs(EDITED)).offers);
    let hash = delivery_hash(&config());
    let failed = reports(hash.as_bytes(), RemoteConfigStatuses::Failed);
    assert!(!world.says(failed).offers);
    assert_eq!(world.delivery().state(), DeliveryState::Failed);
    assert!(!world.says(runs(EDITED)).offers);
}

#[test]
fn an_agent_that_went_back_before_it_could_say_why_is_not_offered_it_again() {
    let mut world = World::offered(false);
    let offered = world.delivery().hash;
    world.says(reports(&offered, RemoteConfigStatuses::Applying));
    world.says(reports(&[7; 32], RemoteConfigStatuses::Applied));
    assert_eq!(world.delivery().state(), DeliveryState::RolledBackByAgent);
    assert!(world.delivery().error.contains("went back"));
    let (_, agent) = world.stored.as_ref().unwrap();
    assert_eq!(agent.refused.len(), 1);
    assert_eq!(agent.refused[0].hash, offered);
    assert!(!world.says(AgentToServer::default()).offers);
}

#[test]
fn a_refusal_is_of_the_program_in_force_when_it_failed_not_of_the_one_that_offered_it() {
    let mut world = World::offered(false);
    let offered = world.delivery();
    world.changes += 1;
    world.says(reports(&offered.hash, RemoteConfigStatuses::Failed));
    let (_, agent) = world.stored.as_ref().unwrap();
    assert_eq!(agent.refused[0].epoch, offered.epoch + 1);
}

#[test]
fn the_newest_three_restarts_of_a_collector_are_remembered_with_their_times() {
    let mut world = World::offered(false);
    world.says(applied());
    let mut seen = vec![];
    for start in 2..=6 {
        let mut health = healthy(true);
        let collector = health.health.as_mut().unwrap();
        collector.start_time_unix_nano = start * 1_000_000_000;
        world.says(health);
        seen.push(world.now_ms);
    }
    let (_, agent) = world.stored.as_ref().unwrap();
    let restarted = &agent.delivery.as_ref().unwrap().restarted_ms;
    assert_eq!(restarted[..], seen[2..]);
}

#[test]
fn an_offer_without_an_answer_has_failed_by_the_program_in_force_when_its_time_ran_out() {
    let mut world = World::offered(false);
    let offered = world.delivery();
    assert_eq!(offered.unanswered_epoch, 0);
    world.changes += 1;
    world.now_ms += open_for_ms(OFFER_TIMEOUT_MS);
    world.says(AgentToServer::default());
    let late = world.delivery();
    assert_eq!(late.state(), DeliveryState::NoAnswer);
    assert_eq!(
        (late.epoch, late.unanswered_epoch),
        (offered.epoch, offered.epoch + 1)
    );
}

#[test]
fn an_offer_of_a_leader_whose_clock_went_otherwise_has_its_time() {
    const HOUR: u64 = 3_600_000;
    let state = |led_ms, now_ms| {
        let mut world = World::offered(false);
        world.now_ms += 10 * HOUR;
        let (_, agent) = world.stored.as_mut().unwrap();
        agent.delivery.as_mut().unwrap().offered_ms = world.now_ms;
        (world.led_ms, world.now_ms) = (led_ms, world.now_ms + now_ms - 5 * HOUR);
        world.says(AgentToServer::default());
        world.delivery().state()
    };
    // The next one's clock goes an hour before that, or an hour behind.
    for now_ms in [4 * HOUR, 6 * HOUR] {
        let open_ms = open_for_ms(OFFER_TIMEOUT_MS);
        assert_eq!(state(open_ms - 1, now_ms), DeliveryState::Offered);
        assert_eq!(state(open_ms, now_ms), DeliveryState::NoAnswer);
    }
}

#[test]
fn a_clone_that_tells_of_an_older_config_while_the_original_applies_the_new_one_refuses_nothing() {
    let mut world = World::offered(false);
    let offered = world.delivery().hash;
    world.says(reports(&offered, RemoteConfigStatuses::Applying));
    world.number = 0;
    world.says(AgentToServer {
        remote_config_status: reports(&[7; 32], RemoteConfigStatuses::Applied).remote_config_status,
        ..full()
    });
    assert_eq!(world.delivery().state(), DeliveryState::Applying);
    let (_, agent) = world.stored.as_ref().unwrap();
    assert_eq!(agent.refused, []);
}

#[test]
fn what_a_gateway_asks_again_since_no_answer_came_is_answered_with_the_same_offer() {
    let mut world = World::new();
    world.lease = false;
    assert!(!world.registers().offers);
    world.lease = true;
    assert!(world.is_asked(5).offers);
    let offer = world.delivery();
    assert!(world.is_asked(5).offers, "the answer may have been lost");
    let repeated = store::Delivery {
        repeats: 1,
        ..offer
    };
    assert_eq!(world.delivery(), repeated, "it is not another one");
    assert!(!world.is_asked(6).offers, "that one was answered");
    // A new leader without a lease cannot repeat it, and does not say that there is nothing.
    (world.lease, world.led_ms) = (false, 1_000);
    let unsure = world.is_asked(5);
    assert!(unsure.unsure && unsure.pending && !unsure.offers);
    world.lease = true;
    assert!(world.is_asked(5).offers);
}

#[test]
fn an_offer_is_stored_when_it_is_repeated_and_taken_back_only_by_the_one_connection_that_had_it() {
    let mut world = World::new();
    world.lease = false;
    world.registers();
    world.lease = true;
    let mut may_take_back_after = |connection| {
        let report = Report {
            digest: vec![5; 16].into(),
            connection,
            ..Report::default()
        };
        let evaluation = world.hears(&report);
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

/// The kinds of what is written to its history.
fn history(evaluation: &Evaluation) -> Vec<String> {
    let writes = evaluation.entry.iter().flat_map(|entry| &entry.writes);
    let history = writes.filter(|write| write.table == u32::from(table::HISTORY));
    let kind = |write: &store::Write| store::Transition::decode(&*write.value).unwrap().kind;
    history.map(kind).collect()
}

#[test]
fn when_an_agent_came_to_run_something_else_than_it_had_applied_is_in_its_history() {
    let mut world = World::offered(false);
    world.says(healthy(true));
    // What it had before says nothing of the offer.
    let early = world.says(runs(EDITED));
    world.says(applied());
    let settled = world.says(runs(DELIVERED));
    assert!(!history(&early).contains(&"drifted".to_owned()));
    assert!(!history(&settled).contains(&"drift over".to_owned()));
    assert!(history(&world.says(runs(EDITED))).contains(&"drifted".to_owned()));
    world.now_ms += 60_000;
    let over = world.says(runs(DELIVERED));
    assert!(history(&over).contains(&"drift over".to_owned()));
}
