//! Approvals for deleting, deactivating or pruning a family. Each of these frees its agents for other families.

use proto::store::{DeletionApproval, Family};

use super::Documents;
use super::operators::is_one_operator;

/// How long an approval is valid.
pub const VALID_MS: u64 = 24 * 3_600_000;

/// The approvals needed. A family that was never active needs none.
pub fn needed(documents: &Documents, family: &Family) -> u32 {
    match documents.last_stable(family) {
        0 => 0,
        _ => documents.asked_for(&family.name),
    }
}

/// The approvals that still count, at most one for each operator.
pub fn valid(family: &Family, now_ms: u64) -> impl Iterator<Item = &DeletionApproval> {
    let all = family.deletion_approvals.iter();
    all.filter(move |approval| approval.revision == family.latest && approval.expires_ms > now_ms)
}

/// Checks that enough operators other than `actor` have approved.
pub fn check(documents: &Documents, name: &str, actor: &str, now_ms: u64) -> Result<(), String> {
    let Some(family) = documents.families.get(name) else {
        return Ok(());
    };
    let needed = needed(documents, &family.value);
    let found = valid(&family.value, now_ms)
        .filter(|approval| !is_one_operator(documents, &approval.by, actor, now_ms))
        .count();
    if found >= needed as usize {
        return Ok(());
    }
    Err(format!(
        "family {name} has {found} of {needed} approvals to be deleted or deactivated: ask an approver other than {actor} \
         to run `muster approve {name} --deletion`. Tokens count as the admin who issued them"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_approval_ends_with_its_expiry_or_the_next_revision() {
        let counts = |latest, now_ms| {
            let deletion_approvals = vec![DeletionApproval {
                by: "approver".into(),
                revision: 2,
                expires_ms: 10,
            }];
            valid(
                &Family {
                    latest,
                    deletion_approvals,
                    ..Family::default()
                },
                now_ms,
            )
            .count()
        };
        assert_eq!([counts(2, 9), counts(2, 10), counts(3, 9)], [1, 0, 0]);
    }
}
