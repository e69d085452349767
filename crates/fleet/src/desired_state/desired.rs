//! The rules that decide what an agent should run, in order. The first rule that applies decides.
//!
//! Each rule is a method in `rules/`.
//!
//! 1. `stopped`: An agent that an operator has stopped gets the empty config.
//! 2. `pinned`: A pinned agent stays at the pin's revision.
//! 3. `pin_expired`: An agent whose selector pin ended during a rollout waits for the next rollout.
//!
//! For members of a rollout:
//!
//! 4. `missed_rollback`: A member that missed an earlier rollback is rolled back without waiting for its wave.
//! 5. `is_released`: A member that a rollback has finished with, or has nothing to undo for, is treated as a
//!    non-member.
//! 6. `rollback`: A rollback gives each member that was offered the target what it would have without the rollout.
//! 7. `role_mismatch`: A member that no longer matches exactly its role when its wave opens keeps its config.
//! 8. `given_back`: A member whose target is a baseline returns to the family that it was taken from when its wave
//!    opens.
//! 9. `other_row`: A member that has no row in the target's variables, or whose key has changed, keeps its config.
//! 10. `missing_components`: A member whose build lacks a component of the target keeps its config.
//! 11. `wave`: A member gets the target when its wave opens, and keeps it while the rollout is paused.
//! 12. `unowned`: A member that has no config yet joins the family like a new agent while it waits for its wave.
//! 13. `restarted`: A member that is started again before its wave gets the config from before the rollout.
//! 14. `catch_up`: A member that missed the stable revision gets it while it waits for its wave.
//! 15. `waiting`: Any other member is offered nothing until its wave opens.
//!
//! For all other agents:
//!
//! 16. `missed_rollback`: An agent that was offline during a rollback is rolled back when it returns.
//! 17. `ambiguous_role`: An agent that matches several roles of the winning family keeps its config.
//! 18. `late_rollback`: A late joiner that got a rollout's target is rolled back with the members.
//! 19. `given_back`: An agent that missed its family's return to the baseline returns to the family that it was taken
//!     from.
//! 20. `left_behind`: An agent left on another revision by a superseded rollout or an ended pin waits for the next
//!     rollout.
//! 21. `new_agent`: An agent without an owner joins the family with the winning claim, or stays unassigned.
//! 22. `kept_by_override`: An agent stays with its owner if an override keeps it there.
//! 23. `same_owner`: An agent stays with its owner if the owner still has the winning claim.
//! 24. `owner_change`: An agent moves to the winning claim if an override, a new revision or both families' policies
//!     allow it.
//! 25. `restarted`: An agent that is started again gets its owner's config, even if it no longer matches.
//! 26. `unresolved`: Any other agent keeps its owner and config until an operator decides.
//!
//! Where rules 21 to 25 give an agent a family, `rules/join.rs` chooses the revision:
//!
//! 1. `pinned`: A new agent that matches a pin gets the pinned revision.
//! 2. `paused_target`: An agent that has the target of a paused rollout keeps it until a rollback reaches its role.
//! 3. `passed_target`: An agent gets a rollout's target once the last wave of its role has passed.
//! 4. `masked_target`: An agent that joins while masking rolls out gets the masked revision at once.
//! 5. `stable`: Any other agent gets the stable revision, or its replacement after `muster rollout back`.
//!
//! While masking runs beside a family's rollout, these rules and a rollback give the masked form of their revision.
//!
//! Whichever rule decides, `tokens.rs` withholds the config from an agent whose token the role does not serve.

use super::rules::{Case, Claims, Member, Outcome, first_match};
use super::{Desired, ResolvedAssignment, RoleMatch, Snapshot, SnapshotRole, Subject, matching};
use primitives::selector::Facts;

pub fn desired<F: Facts>(agent: &Subject<'_, F>, snapshot: &Snapshot) -> Desired {
    desired_borrowed(agent, snapshot).named()
}

/// Like [`desired`], without copying the names in the result.
pub fn desired_borrowed<'a, F: Facts>(
    agent: &Subject<'a, F>,
    snapshot: &'a Snapshot,
) -> Desired<&'a str> {
    let assigned = agent
        .assignment
        .and_then(|assignment| ResolvedAssignment::of(snapshot, &assignment));
    let fit = |roles: &[SnapshotRole], role: &SnapshotRole| {
        RoleMatch::of(agent.matches(role), || matching(roles, agent.facts).len())
    };
    desired_for_member(agent, assigned.as_ref(), snapshot, fit)
}

/// Like [`desired_borrowed`], for callers that scan a whole rollout and cache the expensive lookups. `assigned` is the agent's
/// resolved assignment. `fit` matches the agent against the target's roles and its own role among them.
pub fn desired_for_member<'a, F: Facts>(
    agent: &Subject<'a, F>,
    assigned: Option<&ResolvedAssignment<'a>>,
    snapshot: &'a Snapshot,
    fit: impl Fn(&[SnapshotRole], &SnapshotRole) -> RoleMatch,
) -> Desired<&'a str> {
    let case = Case { agent, snapshot };
    let as_member = || member_rules(&Member::of(&case, assigned?)?, &fit);
    let decision = first_match![
        // An agent that an operator has stopped gets the empty config.
        case.stopped(),
        // A pinned agent stays at the pin's revision.
        case.pinned(as_member),
        // An agent whose selector pin ended during a rollout waits for the next rollout.
        case.pin_expired(assigned, as_member),
        // A member of a rollout follows the member rules below.
        as_member(),
        // An agent that was offline during a rollback is rolled back when it returns.
        case.missed_rollback(None),
    ]
    // Any other agent follows the ownership rules below.
    .unwrap_or_else(|| ownership_rules(&Claims::of(&case)));

    agent.check_token(decision, snapshot)
}

/// `None` if the rollout no longer decides for the member.
fn member_rules<'a, F: Facts>(
    member: &Member<'_, 'a, F>,
    fit: impl Fn(&[SnapshotRole], &SnapshotRole) -> RoleMatch,
) -> Outcome<'a> {
    // A member that missed an earlier rollback is rolled back without waiting for its wave.
    if let Some(decision) = member.missed_rollback() {
        return Some(decision);
    }
    // A member that a rollback has finished with, or has nothing to undo for, is treated as a non-member.
    if member.is_released() {
        return None;
    }
    first_match![
        // A rollback gives each member that was offered the target what it would have without the rollout.
        member.rollback(),
        // A member that no longer matches exactly its role when its wave opens keeps its config.
        member.role_mismatch(fit),
        // A member whose target is a baseline returns to the family that it was taken from when its wave opens.
        member.given_back(),
        // A member that has no row in the target's variables, or whose key has changed, keeps its config.
        member.other_row(),
        // A member whose build lacks a component of the target keeps its config.
        member.missing_components(),
        // A member gets the target when its wave opens, and keeps it while the rollout is paused.
        member.wave(),
        // A member that has no config yet joins the family like a new agent while it waits for its wave.
        member.unowned(|| ownership_rules(&Claims::of(member.case))),
        // A member that is started again before its wave gets the config from before the rollout.
        member.restarted(),
        // A member that missed the stable revision gets it while it waits for its wave.
        member.catch_up(),
        // Any other member is offered nothing until its wave opens.
        Some(member.waiting()),
    ]
}

/// These rules choose the agent's family and role. `rules/join.rs` then chooses the revision, normally the stable one.
fn ownership_rules<'a, F: Facts>(claims: &Claims<'_, 'a, F>) -> Desired<&'a str> {
    first_match![
        // An agent that matches several roles of the winning family keeps its config.
        claims.ambiguous_role(),
        // A late joiner that got a rollout's target is rolled back with the members.
        claims.late_rollback(),
        // An agent that missed its family's return to the baseline returns to the family that it was taken from.
        claims.given_back(),
        // An agent left on another revision by a superseded rollout or an ended pin waits for the next rollout.
        claims.left_behind(),
        // An agent without an owner joins the family with the winning claim, or stays unassigned.
        claims.new_agent(),
        // An agent stays with its owner if an override keeps it there.
        claims.kept_by_override(),
        // An agent stays with its owner if the owner still has the winning claim.
        claims.same_owner(),
        // An agent moves to the winning claim if an override, a new revision or both families' policies allow it.
        claims.owner_change(),
        // An agent that is started again gets its owner's config, even if it no longer matches.
        claims.restarted(),
    ]
    // Any other agent keeps its owner and config until an operator decides.
    .unwrap_or_else(|| claims.unresolved())
}
