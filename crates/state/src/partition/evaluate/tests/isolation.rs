//! Offers in a region that is cut off from the control group.

use super::*;

fn without_lease(isolated: bool) -> World {
    World {
        lease: false,
        isolated,
        ..World::new()
    }
}

#[test]
fn a_new_agent_gets_the_stable_revision_only_once_its_region_counts_as_cut_off() {
    let evaluation = without_lease(false).register();
    assert!(!evaluation.offers && evaluation.pending);
    let mut world = without_lease(true);
    assert!(world.register().offers);
    assert_eq!(world.delivery().revision, 1);
}

#[test]
fn an_agent_that_runs_some_config_keeps_it() {
    let other = Digest::from_slice(&[9; 32]).unwrap();
    assert!(!without_lease(true).send(full_running(other)).offers);
    assert!(
        World::new().send(full_running(other)).offers,
        "with a lease"
    );
}
