//! Stores the tokens that a family's roles have accepted.

use fleet::desired_state::AcceptedTokens;
use partition::control::{Documents, tokens};
use partition::ledger::{put, table};
use proto::store;

/// Nothing is stored until every node runs this release, because an older one would compute other epochs.
pub const FIRST_RELEASE: &str = "0.7.0";

/// `None` if that is what is stored.
pub fn write(
    documents: &Documents,
    family: &str,
    accepted: &AcceptedTokens,
) -> Option<store::Write> {
    if *accepted == tokens::accepted(documents, family) {
        return None;
    }
    let version = (documents.accepted_tokens.get(family)).map_or(0, |it| it.version);
    let stored = tokens::accepted_to_store(accepted);
    Some(put(table::ACCEPTED_TOKENS, family, version, &stored))
}

/// Whether the family has ever been rolled out.
pub fn may_have_agents(documents: &Documents, family: &store::Family) -> bool {
    let mut rollouts = documents.rollouts.summaries_of(&family.name);
    family.stable != 0 || rollouts.next().is_some()
}
