//! What agents ran before their first offer. A new pod runs the same, and so does an agent whose local files are uncovered.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::overlay::{Overlay, qualified};
use otelconfig::add::sensitive::exits::{Escape, Exits};
use otelconfig::family::OUTLINE_MARK;
use otelconfig::judge::exception;
use otelconfig::read::host::LocalConfig;
use otelconfig::read::model::Config;
use partition::client::Query;
use partition::client::agents::GetRecord;
use partition::control::Documents;
use partition::ledger::now_ms;
use partition::{Partition, merged_config};
use primitives::selector::{Facts, Selector};
use primitives::wording::plural;
use proto::store::{self, Link};
use serde::{Deserialize, Serialize};
use state::control::config_map;
use state::control::overlays::uses;

use crate::context::Context;
use crate::revisions::baseline::Outlines;

pub(crate) const REMEDY: &str = "run `muster supervisor-config` again (for pods with --safe-start), or unset the chart's `fallbackConfig`";
/// In one partition's reply.
const GROUPS_MAX: usize = 10_000;

/// Agents of one role that started alike.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Start {
    pub family: String,
    pub role: String,
    /// `None` if it is unknown.
    exits: Option<Exits>,
    connected: u64,
    newest_ms: u64,
    pub has_pods: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Starts {
    /// Empty for all.
    pub family: String,
    pub selector: Option<Selector>,
}

partition::client::register!(Starts, "first_configs");

impl Query for Starts {
    type Reply = Vec<Start>;

    fn run(&self, partition: &Partition) -> Vec<Start> {
        let (columns, mut groups) = (partition.index().read(), BTreeMap::new());
        for row in columns
            .agents()
            .filter(|row| self.selector.as_ref().is_none_or(|it| it.matches(*row)))
        {
            let Some((family, role)) = row
                .owner()
                .filter(|it| self.family.is_empty() || it.0 == self.family)
            else {
                continue;
            };
            let start = groups
                .entry((family, role, &row.first_exits))
                .or_insert_with(|| Start {
                    family: family.to_owned(),
                    role: role.to_owned(),
                    exits: row.first_exits.clone(),
                    has_pods: row.get("k8s.pod.name").is_some(),
                    ..Start::default()
                });
            start.connected += u64::from(row.link == Link::Connected);
            start.newest_ms = start.newest_ms.max(row.first_seen_ms);
        }
        groups.into_values().take(GROUPS_MAX).collect()
    }
}

impl Start {
    fn is_exposed(&self, overlay: &Overlay) -> bool {
        self.exits
            .as_ref()
            .zip(overlay.masking())
            .is_some_and(|(exits, it)| !exits.verdict(it.names()).breaches().is_empty())
    }

    fn must_have(&self, overlay: &Overlay, revision: &store::Revision) -> bool {
        uses(revision)
            .iter()
            .any(|it| it.name == overlay.name && !it.exempt_roles.contains(&self.role))
            && exception::of_family(&overlay.exceptions, &self.family, now_ms()).is_none()
    }
}

impl Starts {
    pub fn of(family: &str) -> Self {
        Starts {
            family: family.to_owned(),
            selector: None,
        }
    }

    /// Blocks like any read of the partitions.
    fn read(&self, cx: &Context) -> Vec<Start> {
        cx.gather(self).flatten().collect()
    }

    /// The roles whose newest agent started without this overlay's masking. `revision` is that of a family.
    pub fn exposed<'r>(
        &self,
        cx: &Context,
        overlay: &Overlay,
        revision: impl Fn(&str) -> Option<&'r store::Revision>,
    ) -> Vec<Start> {
        let mut all = overlay.masking().map_or(vec![], |_| self.read(cx));
        all.sort_by(|a, b| {
            (&a.family, &a.role, b.newest_ms).cmp(&(&b.family, &b.role, a.newest_ms))
        });
        all.dedup_by(|a, b| (&a.family, &a.role) == (&b.family, &b.role));
        all.retain(|it| {
            it.is_exposed(overlay)
                && revision(&it.family).is_some_and(|revision| it.must_have(overlay, revision))
        });
        all
    }
}

/// The stable versions of the overlays that mask a revision.
fn masking(documents: &Documents, revision: &store::Revision) -> Vec<Overlay> {
    let load = |(used, _): (&store::OverlayUse, u32)| {
        let stable = documents.head(&qualified(&used.name))?.value.stable;
        documents.overlay(&used.name, stable.max(used.version))
    };
    documents
        .masking(revision)
        .into_iter()
        .filter_map(load)
        .collect()
}

/// Says what the family's agents would export unmasked if they ran their local files alone.
pub(crate) fn without_family(cx: &Context, documents: &Documents, family: &str) -> Option<String> {
    on_local_files(cx, documents, family, |_| true)
}

/// The same, for the roles with these names.
fn on_local_files(
    cx: &Context,
    documents: &Documents,
    family: &str,
    is_meant: impl Fn(&str) -> bool,
) -> Option<String> {
    let stable = documents.stable_revision(family)?;
    let overlays = Some(masking(documents, stable)).filter(|it| !it.is_empty())?;
    let starts = Starts::of(family).read(cx);
    let newest_ms = starts.iter().map(|it| it.newest_ms).max()?;
    let current = starts
        .iter()
        .filter(|it| is_meant(&it.role) && (it.connected > 0 || it.newest_ms == newest_ms));
    let lost = overlays.iter().find(|overlay| {
        current.clone().any(|it| {
            it.must_have(overlay, stable) && (it.exits.is_none() || it.is_exposed(overlay))
        })
    })?;
    Some(format!(
        "agents of family {family} could run their local pipelines without overlay {}",
        lost.name
    ))
}

/// The outlines of the local pipelines of a family's connected agents, by role. An unknown one is empty.
#[derive(Serialize, Deserialize)]
struct LocalOutlines(String);

partition::client::register!(LocalOutlines, "local_outlines");

impl Query for LocalOutlines {
    type Reply = BTreeMap<String, BTreeSet<String>>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let connected = columns.connected();
        let agents = Vec::from_iter(connected.filter_map(|row| {
            let (_, role) = row.owner().filter(|it| it.0 == self.0)?;
            Some((row.uid, role.to_owned()))
        }));
        drop(columns);

        let mut found = Self::Reply::new();
        for (uid, role) in agents {
            let outlines = found.entry(role).or_default();
            // A second outline already shows that they differ.
            if outlines.len() < 2 {
                let record = GetRecord(uid).run(partition).ok().flatten();
                let first = record.and_then(|(_, agent)| agent.first_config);
                outlines.insert(first.map(|it| it.outline).unwrap_or_default());
            }
        }
        found
    }
}

/// The roles whose default baseline would uncover local pipelines that lack the family's masking.
pub(crate) fn outlines(cx: &Context, documents: &Documents, family: &str) -> Outlines {
    let Some(stable) = documents.stable_revision(family) else {
        return Outlines::new();
    };
    let overlays = masking(documents, stable);
    if overlays.is_empty() {
        return Outlines::new();
    }

    let mut exposed = Starts::of(family).read(cx);
    exposed.retain(|start| {
        let mut roles = stable.roles.iter();
        start.connected > 0
            && roles.any(|it| it.name == start.role && it.baseline.is_empty())
            && (overlays.iter()).any(|it| start.must_have(it, stable) && start.is_exposed(it))
    });
    if exposed.is_empty() {
        return Outlines::new();
    }

    // A partition that does not respond may have agents with other pipelines, so nothing is known then.
    let replies = cx.gather_each(&LocalOutlines(family.to_owned()));
    let replies = Option::<Vec<_>>::from_iter(replies).unwrap_or_default();
    let roles = BTreeSet::from_iter(exposed.into_iter().map(|it| it.role));
    let common = |role: String| {
        let all = replies.iter().filter_map(|it| it.get(&role)).flatten();
        let all = BTreeSet::from_iter(all);
        let only = all.first().filter(|it| all.len() == 1 && !it.is_empty());
        let outline = only.map(|it| it.to_string());
        (role, outline)
    };
    roles.into_iter().map(common).collect()
}

/// Says how a revision would end masking, in its own family or in those that it `takes_from`.
pub(crate) fn ends_masking(
    cx: &Context,
    documents: &Documents,
    next: &store::Revision,
    takes_from: &[(String, u64)],
    is_return: bool,
) -> Option<String> {
    if next.baseline_of != 0 && next.roles.iter().any(|it| it.baseline.is_empty()) {
        let is_uncovered = |name: &str| {
            let mut named = next.roles.iter().filter(|it| it.name == name);
            !named.any(|it| !it.baseline.is_empty() || it.config.contains_key(OUTLINE_MARK))
        };
        return on_local_files(cx, documents, &next.family, is_uncovered);
    }
    if let Some(how) = opens_own_log(documents, next) {
        return Some(how);
    }

    let mut families = [&next.family]
        .into_iter()
        .chain(takes_from.iter().map(|it| &it.0));
    families.find_map(|family| {
        let stable = documents.stable_revision(family)?;
        masking(documents, stable).iter().find_map(|overlay| {
            let mut starts = Starts::of(family).read(cx);
            starts.retain(|it| {
                it.connected > 0 && it.must_have(overlay, stable) && it.is_exposed(overlay)
            });
            let dropped = || {
                deselected(&starts, stable, next).filter(|_| *family == next.family && !is_return)
            };
            let (subject, remedy) = uncovered(&starts, stable, next).or_else(dropped)?;
            Some(format!(
                "{subject} would export without overlay {}: {remedy}",
                overlay.name
            ))
        })
    })
}

/// Says which masked role would begin to let records out through its own log, or would do so on other agents.
fn opens_own_log(documents: &Documents, next: &store::Revision) -> Option<String> {
    let overlays = Some(masking(documents, next)).filter(|it| !it.is_empty())?;
    let stable = documents.stable_revision(&next.family);

    next.roles.iter().find_map(|role| {
        let mut earlier = stable.iter().flat_map(|it| &it.roles);
        let before = earlier.find(|it| it.name == role.name).map(own_log_selectors);
        if own_log_selectors(role).is_subset(&before.unwrap_or_default()) {
            return None;
        }

        let start = Start { family: next.family.clone(), role: role.name.clone(), ..Start::default() };
        let overlay = overlays.iter().find(|it| start.must_have(it, next))?;
        Some(format!("role {} would write a debug log or export its own log, which overlay {} does not mask. That fails its wave on any agent without an exception", role.name, overlay.name))
    })
}

/// The selectors of the role and of its add-ons, as far as their files let records out through the collector's own log.
fn own_log_selectors(role: &store::Role) -> BTreeSet<&str> {
    let opens_log = |files| {
        merged_config(&config_map(&files)).is_some_and(|it| Escape::through_log(&it).is_some())
    };
    let addons = role
        .addons
        .iter()
        .filter(|it| opens_log(otelconfig::add::addon::only(&role.config, &it.name)));
    let own = opens_log(otelconfig::add::addon::with(&role.config, &[])).then_some(&*role.selector);
    addons.map(|it| &*it.selector).chain(own).collect()
}

/// A local pipeline that would run again, and the remedy.
fn uncovered(
    starts: &[Start],
    stable: &store::Revision,
    next: &store::Revision,
) -> Option<(String, &'static str)> {
    let mut found: BTreeMap<&String, u64> = BTreeMap::new();
    for start in starts {
        if let Some(id) = bare(start, next)
            .into_iter()
            .find(|it| !bare(start, stable).contains(it))
        {
            *found.entry(id).or_default() += start.connected;
        }
    }
    let (id, agents) = found.pop_first()?;
    Some((
        format!("the local pipeline {id} of {}", plural(agents, "agent")),
        "keep its name, or set `localConfig: replace` on the role",
    ))
}

/// A role whose next agents could get no config, and the remedy.
fn deselected(
    starts: &[Start],
    stable: &store::Revision,
    next: &store::Revision,
) -> Option<(String, &'static str)> {
    let is_kept = |old: &store::Role| {
        next.roles.iter().any(|it| {
            it.selector == old.selector
                || Selector::from_stored(&old.selector)
                    .implies(&Selector::from_stored(&it.selector))
        })
    };
    let role = stable
        .roles
        .iter()
        .find(|role| starts.iter().any(|it| it.role == role.name) && !is_kept(role))?;
    Some((
        format!("new agents that role {} no longer selects", role.name),
        REMEDY,
    ))
}

/// The local pipelines that a revision neither clears nor overrides. The agents of a renamed role could be in any other.
fn bare<'s>(start: &'s Start, revision: &store::Revision) -> Vec<&'s String> {
    let is_kept = revision.roles.iter().any(|it| it.name == start.role);
    let files = revision
        .roles
        .iter()
        .filter(|it| !is_kept || it.name == start.role)
        // An add-on overrides nothing on the agents that it does not select.
        .map(|it| config_map(&otelconfig::add::addon::with(&it.config, &[])));
    let merging = Vec::from_iter(
        files
            .filter(|it| LocalConfig::of(it) == LocalConfig::Merge)
            .map(|it| merged_config(&it).unwrap_or_default()),
    );
    let local = start.exits.iter().flat_map(|it| &it.pipelines);
    local
        .filter(|id| {
            merging
                .iter()
                .any(|it| Config::of(it).pipeline(id).is_none())
        })
        .collect()
}
