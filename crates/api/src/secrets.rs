//! Handlers for the secrets that Muster stores. None of them reads a value.

use std::collections::{BTreeMap, BTreeSet};

use control::documents::lookup;
use control::documents::refusals::NotFound;
use control::ops;
use control::survey::holders::{CountHolders, Holder, Holders};
use fleet::governance::actor::Act;
use fleet::governance::grants::Teams;
use otelconfig::add::secret::{qualified, unqualified};
use partition::control::overlays::secrets_of;
use partition::control::{Documents, digest};
use proto::api::secret_service_server::SecretService;
use proto::{api, store};
use tonic::{Request, Response, Status};

use crate::operations::status;
use crate::{Api, Reply, heavy, teams};

/// Versions that are listed although they are retired and no agent holds them.
const RECENT_VERSIONS: u64 = 100;

/// The families that use each secret, by `secret/NAME`.
type Users<'d> = BTreeMap<&'d str, BTreeSet<&'d str>>;

/// A team's role sees only its own families.
fn users<'d>(documents: &'d Documents, own: Option<&Teams>) -> Users<'d> {
    let mut users = Users::new();
    for revision in documents
        .revisions_with_secrets()
        .filter(|it| teams::owns_family(documents, own, &it.family))
    {
        for used in secrets_of(revision) {
            users
                .entry(&used.name)
                .or_default()
                .insert(&revision.family);
        }
    }
    users
}

/// `None` if it belongs to another team, which does not share it.
fn view(
    documents: &Documents,
    head: &store::Family,
    users: &Users<'_>,
    own: Option<&Teams>,
) -> Option<api::Secret> {
    let scope = head.secret_scope.clone().unwrap_or_default();
    let families = users.get(head.name.as_str());
    let is_visible =
        own.is_none_or(|it| it.contains(&head.owner)) || scope.shared || families.is_some();
    let open = lookup::open_rollouts(documents, &head.name).next();

    is_visible.then(|| api::Secret {
        name: unqualified(&head.name).to_owned(),
        owner: head.owner.clone(),
        hosts: scope.hosts,
        shared: scope.shared,
        current: head.stable,
        latest: head.latest,
        target: open
            .filter(|it| it.roll_back.is_none())
            .map_or(head.stable, |it| it.to),
        rollout: open.map(|it| it.id.clone()).unwrap_or_default(),
        families: families
            .into_iter()
            .flatten()
            .map(|it| (*it).to_owned())
            .collect(),
    })
}

fn named(documents: &Documents, name: &str, own: Option<&Teams>) -> Result<api::Secret, Status> {
    let name = qualified(name);
    let head = documents.secrets.get(&name);
    let found = head.and_then(|it| view(documents, &it.value, &users(documents, own), own));
    found.ok_or_else(|| status(NotFound::Secret(name)))
}

fn versions(
    documents: &Documents,
    secret: &api::Secret,
    holders: &Holders,
) -> Vec<api::SecretVersion> {
    let name = qualified(&secret.name);
    let is_live = |number| documents.secret_values.has(&name, number);
    let is_listed = |number: &u64| {
        secret.latest - number < RECENT_VERSIONS
            || is_live(*number)
            || holders.by_version.contains_key(number)
    };

    let version = |stored: &store::Revision| {
        let [connected, away] = holders
            .by_version
            .get(&stored.number)
            .copied()
            .unwrap_or_default();
        api::SecretVersion {
            number: stored.number,
            author: stored.author.clone(),
            created_ms: stored.created_ms,
            note: stored.note.clone(),
            retired: !is_live(stored.number),
            connected,
            away,
            hash: digest(&stored.hash).to_string(),
        }
    };
    let numbers = (1..=secret.latest).rev().filter(is_listed);
    numbers
        .filter_map(|it| documents.numbered(&name, it))
        .map(version)
        .collect()
}

fn holder(holder: Holder) -> api::SecretHolder {
    api::SecretHolder {
        uid: holder.uid.to_string(),
        name: holder.name,
        family: holder.family,
        role: holder.role,
        version: holder.version,
        connected: !holder.is_away,
    }
}

impl Api {
    fn secret(&self, name: &str, own: Option<&Teams>) -> Reply<api::Secret> {
        let documents = self.node.control.shared();
        heavy::run(|| named(&documents, name, own)).map(Response::new)
    }

    fn secret_detail(&self, name: &str, own: Option<&Teams>) -> Result<api::SecretDetail, Status> {
        let documents = &self.node.control.shared();
        let secret = named(documents, name, own)?;
        let families = documents
            .families
            .keys()
            .filter(|it| teams::owns_family(documents, own, it));
        // A team's tenants use its secret on the platform's agents. It learns their number, but not their names.
        let is_own = own.is_some_and(|it| it.contains(&secret.owner)) && !secret.shared;
        let query = CountHolders {
            secret: qualified(name),
            wanted: secret.target,
            families: own.filter(|_| !is_own).map(|_| families.cloned().collect()),
        };

        let mut holders = query.read(&self.node);
        holders
            .behind
            .retain(|it| teams::owns_family(documents, own, &it.family));
        Ok(api::SecretDetail {
            versions: versions(documents, &secret, &holders),
            behind_total: holders.behind_total,
            behind: holders.behind.into_iter().map(holder).collect(),
            secret: Some(secret),
            unreadable: vec![],
        })
    }
}

#[tonic::async_trait]
impl SecretService for Api {
    async fn set_secret(&self, request: Request<api::SetSecretRequest>) -> Reply<api::Secret> {
        let operator = self.operator(&request, Act::Edit)?;
        let request = request.get_ref();
        ops::secrets::set(&self.node, request, &operator)
            .await
            .map_err(status)?;
        self.secret(&request.name, operator.0.teams.as_ref())
    }

    async fn list_secrets(
        &self,
        request: Request<api::ListSecretsRequest>,
    ) -> Reply<api::ListSecretsResponse> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        let documents = &self.node.control.shared();
        let secrets = heavy::run(|| {
            let users = users(documents, own.as_ref());
            let heads = documents
                .secrets
                .values()
                .map(|it| &it.value)
                .filter(|it| it.stable != 0);
            heads
                .filter_map(|it| view(documents, it, &users, own.as_ref()))
                .collect()
        });
        Ok(Response::new(api::ListSecretsResponse { secrets }))
    }

    async fn get_secret(
        &self,
        request: Request<api::GetSecretRequest>,
    ) -> Reply<api::SecretDetail> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        let read = || self.partial(|| self.secret_detail(&request.get_ref().name, own.as_ref()));
        heavy::scan(read).await.map(Response::new)
    }

    async fn retire_secret(
        &self,
        request: Request<api::RetireSecretRequest>,
    ) -> Reply<api::Secret> {
        let operator = self.operator(&request, Act::Edit)?;
        let request = request.get_ref();
        ops::secrets::retire(&self.node, request, &operator)
            .await
            .map_err(status)?;
        self.secret(&request.name, operator.0.teams.as_ref())
    }
}
