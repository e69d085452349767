//! Warns when a rollback would deliver a role's baseline.

use fleet::family::Role;
use fleet::wording::plural;
use proto::api::Finding;

use crate::checks::warning;
use partition::Candidate;

/// How many of these members run no revision yet.
pub(super) fn agents<'a>(members: impl Iterator<Item = &'a Candidate>) -> u64 {
    members
        .filter(|c| c.delivery.as_ref().is_none_or(|d| d.revision == 0))
        .count() as u64
}

/// One warning for each role with members that run no revision yet.
pub(super) fn warnings(roles: &[Role], candidates: &[Vec<Candidate>]) -> Vec<Finding> {
    let of_role = |(index, role): (u32, &Role)| {
        let members = candidates
            .iter()
            .flatten()
            .filter(|c| c.role == Some(index));
        let count = agents(members);
        let baseline = match role.baseline.is_empty() {
            true => {
                "the default baseline, which stops every pipeline that is not in a local file; set `baseline` on the role to change that"
            }
            false => "the role's baseline",
        };
        let message = format!(
            "no earlier revision for {}: a rollback delivers {baseline}",
            plural(count, "agent")
        );
        (count > 0).then(|| warning(&role.name, message))
    };
    (0..).zip(roles).filter_map(of_role).collect()
}
