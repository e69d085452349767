//! Says, for the offers in an agent's history, who made the change and what the agent gained or lost by it.

use std::collections::BTreeSet;

use fleet::governance::grants::Teams;
use itertools::Itertools;
use otelconfig::add::sensitive::branch;
use otelconfig::add::tenant::{RESERVED, in_own_terms, is_mentioned, team_of};
use otelconfig::read::model::{Config, Kind};
use partition::control::overlays::original_number;
use partition::control::tenants::{tenants_of, version_of};
use partition::control::{Documents, assembly, digest};
use partition::merged_config;
use proto::{api, store};

use crate::teams;

/// Of one page. Each takes two configs to be assembled and parsed.
const COMPARED_MAX: usize = 20;

/// What an agent was given.
pub(super) struct Offer {
    at_ms: u64,
    detail: String,
    family: String,
    role: String,
    revision: u64,
    hash: Vec<u8>,
}

impl Offer {
    /// The detail of such a transition is `HASH FAMILY/ROLE rN`, in every release.
    pub fn of(transition: &store::Transition) -> Option<Offer> {
        let mut words = transition.detail.split([' ', ',']).skip(1);
        let (family, role) = words.next()?.split_once('/')?;
        let revision = words.next()?.strip_prefix('r')?.parse().ok()?;
        ["offered", "adopted"]
            .contains(&transition.kind.as_str())
            .then(|| Offer {
                at_ms: transition.at_ms,
                detail: transition.detail.clone(),
                family: family.to_owned(),
                role: role.to_owned(),
                revision,
                hash: transition.hash.clone(),
            })
    }

    /// Such as `source file_log/shop`. `None` if its config is no longer known.
    fn pieces(&self, documents: &Documents) -> Option<BTreeSet<String>> {
        let revision = documents
            .numbered(&self.family, self.revision)
            .filter(|_| !self.hash.is_empty())?;
        let role = revision.roles.iter().find(|it| it.name == self.role)?;
        let whole = merged_config(&assembly::with_hash(revision, role, digest(&self.hash))?)?;

        let config = branch::without(&whole);
        let components = Config::of(&config)
            .pipelines()
            .flat_map(|it| it.components());
        Some(
            components
                .filter_map(|(kind, id)| piece(kind, id))
                .collect(),
        )
    }
}

fn piece(kind: Kind, id: &str) -> Option<String> {
    let noun = match kind {
        Kind::Receiver => "source",
        Kind::Processor => "processor",
        Kind::Exporter => "backend",
        Kind::Connector | Kind::Extension => return None,
    };
    match team_of(id).filter(|team| is_mentioned(team, id)) {
        Some(team) => Some(format!(
            "{noun} {} of tenant {team}",
            in_own_terms(team, id)
        )),
        None => (!id.contains(RESERVED)).then(|| format!("{noun} {id}")),
    }
}

/// `offers` are all of the agent's, oldest first. A team's role learns nothing about another's family.
pub(super) fn describe(
    documents: &Documents,
    own: Option<&Teams>,
    offers: &[Offer],
    shown: &mut [api::Transition],
) {
    let is_visible = |it: &&Offer| teams::owns_family(documents, own, &it.family);
    let located = shown.iter_mut().filter_map(|it| {
        Some((
            offers
                .iter()
                .position(|offer| (offer.at_ms, &offer.detail) == (it.at_ms, &it.detail))?,
            it,
        ))
    });

    for (at, transition) in located
        .filter(|(at, _)| is_visible(&&offers[*at]))
        .take(COMPARED_MAX)
    {
        // An offer that is repeated after a restart has no hash.
        let (offer, earlier) = (&offers[at], &offers[..at]);
        let before = earlier
            .iter()
            .rfind(|it| !it.hash.is_empty())
            .or(earlier.last());
        transition.author = author(documents, before, offer).unwrap_or_default();

        let pieces = || {
            before
                .filter(is_visible)?
                .pieces(documents)
                .zip(offer.pieces(documents))
        };
        if let Some((old, new)) = pieces() {
            transition.gained = new.difference(&old).cloned().collect();
            transition.lost = old.difference(&new).cloned().collect();
        }
    }
}

/// `None` if the revision is the same, as when the agent's labels have changed.
fn author(documents: &Documents, before: Option<&Offer>, offer: &Offer) -> Option<String> {
    let now = documents.numbered(&offer.family, offer.revision)?;
    let earlier = before
        .filter(|it| it.family == offer.family)
        .and_then(|it| documents.numbered(&it.family, it.revision));

    // The author of a revision that an agent goes back to has not caused that.
    let rollouts = documents.rollouts.matching(&offer.family, |it| {
        it.to == now.number && (1..=offer.at_ms).contains(&it.started_ms)
    });
    let rollout = rollouts.map(|it| &it.value).next_back();
    match (earlier, rollout) {
        (Some(earlier), _) if earlier.number == now.number => None,
        (_, Some(rollout)) if rollout.back => Some(rollout.actor.clone()),
        (Some(earlier), _) if earlier.number > now.number => None,
        (Some(earlier), Some(rollout)) if rollout.train.is_some() => {
            let is_newer = |it: &&store::TenantVersion| {
                version_of(earlier, &it.team).is_none_or(|old| old.number < it.number)
            };
            let authors = tenants_of(now).iter().filter(is_newer).map(|it| &it.author);

            // An undo or a deletion has no version, so only the tenant's last request can say who made it.
            let requests = documents
                .tenants
                .values()
                .filter_map(|it| it.value.request.as_ref());
            let returns =
                requests.filter(|it| it.rollout == rollout.id && it.version < it.replaces);
            Some(
                authors
                    .chain(returns.map(|it| &it.actor))
                    .unique()
                    .join(", "),
            )
        }
        (Some(earlier), _) if original_number(earlier) == original_number(now) => {
            Some(now.author.clone())
        }
        _ => Some(documents.original(now).author.clone()),
    }
}
