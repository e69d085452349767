//! Pauses, resumes, halts or rolls back a rollout.

use proto::api::RolloutVerb;
use proto::store;

use super::error::Result;
use super::{Caller, exemptions, regions};
use crate::context::Context;
use crate::controller::verbs::{Verb, order};
use crate::documents::lookup;
use crate::documents::refusals::Invalid;

/// Returns the rollout once no offer that contradicts the verb can be sent any more.
pub async fn steer(
    cx: &Context,
    verb: Verb,
    request: &RolloutVerb,
    caller: &dyn Caller,
) -> Result<store::Rollout> {
    let (reason, key) = (&request.reason, &request.idempotency_key);
    Invalid::check_length("reason", reason)?;
    if verb == Verb::Resume && !caller.is_fleet_wide() {
        let rollout = lookup::rollout(&cx.control.read(), &request.id)?.clone();
        exemptions::check_resume(cx, &rollout)?;
    }
    regions::skip(cx, request, caller).await?;
    let id = order(cx, &request.id, verb, caller.name(), reason, key).await?;
    Ok(lookup::rollout(&cx.control.read(), &id)?.clone())
}
