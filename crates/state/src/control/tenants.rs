//! Tenants among the control documents.
//!
//! A tenant's document has its recent versions, and the one that its team has requested. What is live is in the family's
//! stable revision, which has a copy of each tenant's version.

use otelconfig::add::tenant::{Grant, Steps, Tenancy};
use proto::store::{self, Tenant, TenantVersion};

use super::Documents;

/// What has become of a tenant's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    NotGranted,
    Unused,
    Pending,
    /// A rollout has taken it, and the controller has not yet seen that end without it.
    Aboard,
    Live,
    Failed,
}

pub(super) fn tenancy(stored: &store::Tenancy) -> Tenancy {
    Tenancy {
        plan: stored.plan.clone(),
        every_ms: stored.every_ms,
        pipelines: stored.pipelines.clone(),
        grants: stored
            .grants
            .iter()
            .map(|(team, it)| (team.clone(), grant(it)))
            .collect(),
    }
}

fn grant(stored: &store::Grant) -> Grant {
    let store::Grant { namespaces, paths } = stored.clone();
    Grant { namespaces, paths }
}

pub(super) fn tenancy_to_store(tenancy: &Tenancy) -> store::Tenancy {
    let Tenancy {
        plan,
        every_ms,
        pipelines,
        grants,
    } = tenancy.clone();
    let grant = |(team, Grant { namespaces, paths })| (team, store::Grant { namespaces, paths });
    store::Tenancy {
        plan,
        every_ms,
        pipelines,
        grants: grants.into_iter().map(grant).collect(),
    }
}

/// The versions that are composed into a revision, by team.
pub fn tenants_of(revision: &store::Revision) -> &[TenantVersion] {
    revision.composition.as_ref().map_or(&[], |it| &it.tenants)
}

/// A team's version in a revision.
pub fn version_of<'r>(revision: &'r store::Revision, team: &str) -> Option<&'r TenantVersion> {
    tenants_of(revision).iter().find(|it| it.team == team)
}

/// The `tenants` of the roles that have some. They agree on `plan` and `every`.
pub fn tenancies(revision: &store::Revision) -> impl Iterator<Item = &store::Tenancy> {
    revision.roles.iter().filter_map(|it| it.tenants.as_ref())
}

/// What all roles of a revision grant to a team. `None` if that is nothing.
pub fn grant_in(revision: &store::Revision, team: &str) -> Option<Grant> {
    let grants = tenancies(revision).filter_map(|it| it.grants.get(team));
    grants.map(grant).reduce(|mut all, next| {
        for (list, more) in [
            (&mut all.namespaces, next.namespaces),
            (&mut all.paths, next.paths),
        ] {
            list.extend(more);
            list.sort();
            list.dedup();
        }
        all
    })
}

/// These versions as they are composed.
pub fn steps(versions: &[TenantVersion]) -> Steps {
    let of_team = |it: &TenantVersion| {
        (
            it.team.clone(),
            it.steps.iter().map(proto::tenant_step).collect(),
        )
    };
    versions.iter().map(of_team).collect()
}

/// `None` for number 0, which stands for no steps.
pub fn numbered(tenant: &Tenant, number: u64) -> Option<&TenantVersion> {
    tenant.versions.iter().find(|it| it.number == number)
}

pub fn latest(tenant: &Tenant) -> u64 {
    tenant.versions.last().map_or(0, |it| it.number)
}

pub fn requested(tenant: &Tenant) -> Option<&TenantVersion> {
    numbered(tenant, tenant.request.as_ref()?.version)
}

impl Documents {
    /// A tenant that was not deleted.
    pub fn tenant(&self, name: &str) -> Option<&Tenant> {
        self.tenants
            .get(name)
            .map(|it| &*it.value)
            .filter(|it| !it.deleted)
    }

    /// What the family's stable revision grants to a team.
    pub fn grant(&self, family: &str, team: &str) -> Option<Grant> {
        grant_in(self.stable_revision(family)?, team)
    }

    /// The tenant's version in its family's stable revision.
    pub fn live_version(&self, tenant: &Tenant) -> Option<&TenantVersion> {
        version_of(self.stable_revision(&tenant.family)?, &tenant.team)
    }

    /// The version that the team last wanted, unless that has failed. An edit builds on it.
    pub fn wanted_version<'d>(&'d self, tenant: &'d Tenant) -> Option<&'d TenantVersion> {
        match tenant
            .request
            .as_ref()
            .is_some_and(|it| it.failure.is_empty())
        {
            true => requested(tenant),
            false => self.live_version(tenant),
        }
    }

    pub fn tenant_status(&self, tenant: &Tenant) -> Status {
        let stable = self.stable_revision(&tenant.family);
        let mut tenancies = stable.into_iter().flat_map(tenancies);
        let is_granted = tenancies.any(|it| it.grants.contains_key(&tenant.team));

        match &tenant.request {
            // Steps without a grant would return with it, so their removal still has to be rolled out.
            _ if !is_granted && !tenant.deleted => Status::NotGranted,
            None => Status::Unused,
            Some(_) if requested(tenant) == self.live_version(tenant) => Status::Live,
            Some(request) if !request.failure.is_empty() => Status::Failed,
            Some(request) if !request.rollout.is_empty() => Status::Aboard,
            Some(_) => Status::Pending,
        }
    }
}
