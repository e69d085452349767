//! [`control::ops::approval`]'s check for a second operator, for handlers that return a [`Status`].

use control::ops::approval;
pub(super) use control::ops::approval::with_caveat;
use partition::control::Documents;
use tonic::Status;

pub(super) fn check_independent<'a>(
    documents: &Documents,
    actor: &str,
    others: impl IntoIterator<Item = &'a str>,
    action: &str,
) -> Result<String, Status> {
    approval::check_independent(documents, actor, others, action).map_err(crate::start::status)
}
