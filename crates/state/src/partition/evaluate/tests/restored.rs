//! After a restore: agents that run a config which their record lacks.

use super::*;

fn actions(evaluation: &Evaluation) -> Vec<&str> {
    let acts = acts(evaluation).into_iter();
    acts.map(|act| act.action.as_str()).collect()
}

#[test]
fn after_a_restore_an_agent_is_asked_what_it_runs_before_it_is_offered_anything() {
    let mut world = World::offered(false);
    // The backup was made before the offer.
    world.stored.as_mut().unwrap().1.delivery = None;
    world.incarnation = 1;
    let answer = world.send(AgentToServer::default());
    assert_eq!((answer.offers, answer.asks_full), (false, true));
    let answer = world.send(full());
    assert_eq!((answer.offers, answer.asks_full), (true, false));
    assert_eq!(world.stored.unwrap().1.heard_in, 1);
}

#[test]
fn an_agent_in_conflict_keeps_its_config_until_an_operator_decides() {
    let mut world = World::offered(false);
    world.send(applied());
    world.incarnation = 1;
    let lost = Digest::of("test", &[b"lost"]);
    let answer = world.send(full_running(lost));
    assert!(!answer.offers);
    assert_eq!(actions(&answer), ["agent.conflict"]);
    let record = |world: &World| world.stored.clone().unwrap().1;
    assert_eq!(record(&world).conflict, lost.as_bytes());
    assert!(!world.send(AgentToServer::default()).offers);
    // What `muster agents retry` does.
    let (_, agent) = world.stored.as_mut().unwrap();
    agent.conflict.clear();
    agent.delivery.as_mut().unwrap().state = DeliveryState::Withdrawn.into();
    assert!(world.send(AgentToServer::default()).offers);
    assert!(record(&world).conflict.is_empty());
}

#[test]
fn a_partial_report_does_not_make_a_lost_config_acceptable() {
    let lost = Digest::of("test", &[b"lost"]);
    // The agent first sends only what changed, and then full state on request.
    let mut world = World::offered(false);
    world.send(applied());
    world.incarnation = 1;
    let status = AgentToServer {
        agent_description: None,
        ..full_running(lost)
    };
    let answer = world.send(status);
    assert!(answer.asks_full && !answer.offers);
    assert!(!world.send(full_running(lost)).offers);
    assert_eq!(world.stored.clone().unwrap().1.conflict, lost.as_bytes());
    // A description alone does not show what the agent runs.
    let mut other = World::offered(false);
    other.send(applied());
    other.incarnation = 1;
    let answer = other.send(full());
    assert!(answer.asks_full && !answer.offers);
    assert!(!other.send(full_running(lost)).offers);
    // The conflict is still unresolved at the next restore.
    world.incarnation = 2;
    assert!(world.send(AgentToServer::default()).asks_full);
    assert!(!world.send(full_running(lost)).offers);
    assert_eq!(world.stored.unwrap().1.conflict, lost.as_bytes());
}

#[test]
fn an_agent_that_joined_after_the_backup_is_not_offered_the_stable_revision() {
    let mut world = World::offered(false);
    world.stored = None;
    world.incarnation = 1;
    let lost = Digest::of("test", &[b"lost"]);
    assert!(!world.send(full_running(lost)).offers);
    assert!(!world.send(AgentToServer::default()).offers);
}

#[test]
fn a_conflict_is_over_when_the_agent_runs_what_it_should() {
    let mut world = World::offered(false);
    world.send(applied());
    world.incarnation = 1;
    world.send(full_running(Digest::of("test", &[b"lost"])));
    let answer = world.send(applied());
    assert!(!answer.offers);
    assert_eq!(actions(&answer), ["agent.conflict-over"]);
    assert!(world.stored.unwrap().1.conflict.is_empty());
}

#[test]
fn an_unchanged_agent_or_a_cluster_without_a_restore_has_no_conflict() {
    let mut world = World::offered(false);
    world.send(applied());
    world.incarnation = 1;
    let answer = world.send(full_running(delivery_hash(&config())));
    assert_eq!((answer.offers, acts(&answer).len()), (false, 0));
    // A cluster that was never restored offers as usual.
    let mut world = World::offered(false);
    world.stored = None;
    assert!(
        world
            .send(full_running(Digest::of("test", &[b"foreign"])))
            .offers
    );
}

#[test]
fn an_agent_rolled_back_since_the_backup_is_not_re_offered() {
    let mut world = World::offered(true);
    world.send(applied());
    let before = Digest::of("test", &[b"before"]).as_bytes().to_vec();
    let (_, agent) = world.stored.as_mut().unwrap();
    let delivery = agent.delivery.as_mut().unwrap();
    (delivery.previous, delivery.earlier) = (before.clone(), vec![before.clone()]);
    world.incarnation = 1;
    let answer = world.send(full_running(Digest::from_slice(&before).unwrap()));
    assert!(!answer.offers);
    assert_eq!(actions(&answer), ["agent.conflict"]);
    assert!(!world.send(AgentToServer::default()).offers);
}
