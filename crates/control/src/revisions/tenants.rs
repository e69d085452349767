//! When a family's next rollout for tenants leaves, and whose changes it takes.

use fleet::reasons::Waiting;
use partition::control::Documents;
use partition::control::tenants::{Status, tenancies};
use proto::store::{Tenant, TenantRequest};

use super::authority::{self, Change, Exempt};

/// A rollout waits this long after the newest request, so that changes which come together leave together.
const QUIET_MS: u64 = 15_000;

/// It waits no longer than this after the oldest.
const BOARDING_MS: u64 = 120_000;

/// A family's next rollout for tenants.
pub struct Departure<'d> {
    pub tenants: Vec<&'d Tenant>,
    pub at_ms: u64,
    /// Empty for the default plan.
    pub plan: &'d str,
    /// It carries only undos, which pass a freeze like any return.
    pub is_return: bool,
    pub obstacle: Option<Obstacle>,
}

/// What keeps a rollout from leaving when it is due.
pub enum Obstacle {
    OpenRollout,
    Freeze(String),
    UnknownPlan,
}

fn request(tenant: &Tenant) -> TenantRequest {
    tenant.request.clone().unwrap_or_default()
}

/// `None` if no tenant of the family has a pending change.
pub fn next_departure<'d>(documents: &'d Documents, family: &str) -> Option<Departure<'d>> {
    let all = documents.tenants.values().map(|it| &*it.value);
    let mut tenants = Vec::from_iter(
        all.filter(|it| it.family == family && documents.tenant_status(it) == Status::Pending),
    );
    let tenancy = tenancies(documents.stable_revision(family)?).next();
    let (plan, every_ms) = tenancy.map_or(("", 0), |it| (it.plan.as_str(), it.every_ms));

    let mut freeze = freeze(documents, family);
    let is_return = freeze.is_some() && tenants.iter().any(|it| request(it).is_undo);
    if is_return {
        tenants.retain(|it| request(it).is_undo);
        freeze = None;
    }
    keep_one_group(&mut tenants);

    let times = tenants.iter().map(|it| request(it).at_ms);
    let (oldest_ms, newest_ms) = (times.clone().min()?, times.max()?);
    let last = documents
        .rollouts
        .summaries_of(family)
        .rfind(|it| it.is_train);
    let last_ms = last
        .and_then(|it| documents.rollouts.get(&it.id))
        .map_or(0, |it| it.value.created_ms);
    let at_ms = match tenants
        .iter()
        .map(|it| request(it))
        .any(|it| it.is_undo || it.is_retry)
    {
        true => oldest_ms,
        false => (newest_ms + QUIET_MS.min(every_ms))
            .min(oldest_ms + BOARDING_MS)
            .max(last_ms.saturating_add(every_ms)),
    };

    let is_busy = documents
        .rollouts
        .summaries_of(family)
        .any(|it| it.is_open());
    let is_unknown = !plan.is_empty() && documents.plan(plan).is_none();
    let obstacles = [
        freeze.map(Obstacle::Freeze),
        is_busy.then_some(Obstacle::OpenRollout),
        is_unknown.then_some(Obstacle::UnknownPlan),
    ];
    Some(Departure {
        tenants,
        at_ms,
        plan,
        is_return,
        obstacle: obstacles.into_iter().flatten().next(),
    })
}

/// Changes that are not under suspicion go first and together. The others go in the groups that narrow a failure down.
fn keep_one_group(tenants: &mut Vec<&Tenant>) {
    let limit = |it: &Tenant| {
        Some(request(it).company_max as usize)
            .filter(|it| *it > 0)
            .unwrap_or(usize::MAX)
    };
    let largest = tenants.iter().map(|it| limit(it)).max().unwrap_or(0);
    tenants.retain(|it| limit(it) == largest);
    tenants.truncate(largest);
}

fn freeze(documents: &Documents, family: &str) -> Option<String> {
    let change = Change {
        family,
        exempt: Exempt {
            approvals: true,
            ..Exempt::default()
        },
        ..Change::default()
    };
    authority::missing(documents, &change)
        .into_iter()
        .find_map(|it| match it {
            Waiting::Freeze { name, .. } => Some(name),
            _ => None,
        })
}
