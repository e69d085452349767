//! Checks that an approval, review or manual check comes from a second operator.

use partition::control::Documents;
use partition::ledger::now_ms;
use state::control::operators::{Relation, relation};
use tonic::Status;

/// Refuses an `actor` who counts as one of the `others`. Returns the caveat if one person could still hold both
/// credentials; empty: none. `what` completes "cannot".
pub(super) fn check_independent<'a>(
    documents: &Documents,
    actor: &str,
    others: impl IntoIterator<Item = &'a str>,
    what: &str,
) -> Result<String, Status> {
    let mut caveat = None;
    for other in others {
        match relation(documents, actor, other, now_ms()) {
            Relation::Distinct => {}
            Relation::Unproven(why) => {
                caveat.get_or_insert(format!("{actor} and {other} may be one person: {why}"));
            }
            Relation::Same(why) => {
                return Err(Status::failed_precondition(format!(
                    "{actor} cannot {what}: {why}, so they count as one operator. Ask an operator whose token another \
                     admin issued, or who signs in"
                )));
            }
        }
    }
    Ok(caveat.unwrap_or_default())
}

/// The detail of an audit event. The caveat goes first, so that a long reason cannot hide it.
pub(super) fn with_caveat(detail: String, caveat: &str) -> String {
    match caveat {
        "" => detail,
        caveat => format!("[{caveat}] {detail}"),
    }
}
