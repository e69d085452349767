//! Whether an overlay and its plan fit each family: what blocks one, and what the preview warns of.

use std::collections::{BTreeMap, BTreeSet};

use fleet::rollout::{PlanSpec, WaveSpec};
use fleet::waves::Size;
use otelconfig::add::overlay::{Overlay, qualified};
use otelconfig::add::sensitive::{Engines, Sensitive};
use otelconfig::add::telemetry::DEFAULT_INTERVAL_MS;
use otelconfig::judge::components::Policy;
use partition::client::Batch;
use partition::control::{Documents, config_map, metrics_interval_ms, revision_settings};
use partition::ledger::entry;
use primitives::selector::Version;
use primitives::wording::plural;
use prost::Message;
use proto::api::{Finding, FindingKind, LeakTestResult};
use proto::store;

use crate::context::Context;
use crate::documents::refusals::ENTRY_BYTES_MAX;
use crate::preview::{Found, ask_candidates, impossible_checks, own_metrics_check};
use crate::revisions::checks::{note, warning};
use crate::revisions::drops;
use crate::survey::starts::{REMEDY, Starts};
use crate::survey::{FamilyReach, Reach};

/// Families that one warning names.
const NAMED_MAX: usize = 10;

/// Why the agents of a family must not get its composed revision.
pub(super) fn obstacle(
    documents: &Documents,
    revision: &store::Revision,
    agents: &FamilyReach,
) -> Option<String> {
    let name = &revision.family;
    let policy = revision_settings(&documents.families.get(name)?.value, revision).missing;
    let lacking = plural(agents.lacking, "agent");
    if agents.losing > 0 {
        Some(format!(
            "{} of family {name} would lose components that a local file lists, such as {}: list them in the family's config",
            plural(agents.losing, "agent"),
            agents.loss
        ))
    } else if agents.lacking > 0 && policy == Policy::Block {
        Some(format!(
            "family {name} has missingComponents: block, and {lacking} cannot run the overlay"
        ))
    } else if agents.lacking > 0 && agents.changed == 0 {
        Some(format!(
            "no agent of family {name} can run the overlay, so new ones would get no config: upgrade their collectors"
        ))
    } else {
        None
    }
}

/// Why a family's rollout could not be stored. Its completion rewrites both revisions, and the original of each, in one entry.
pub(crate) fn too_large(
    documents: &Documents,
    stable: &store::Revision,
    composed: &store::Revision,
) -> Option<String> {
    /// The rest of an entry is for the rollout and its certificate.
    const BYTES_MAX: usize = ENTRY_BYTES_MAX / 8 * 7;
    let all =
        BTreeMap::from([stable, composed, documents.original(stable)].map(|it| (it.number, it)));
    if stable.number == composed.number
        || all.values().map(|it| it.encoded_len()).sum::<usize>() <= BYTES_MAX
    {
        return None;
    }

    let mut change = entry(vec![], vec![]);
    all.into_values()
        .for_each(|it| documents.put_revision(it.clone(), &mut change.writes));
    let bytes = documents.logged_bytes(&change);
    let fix = match documents.format() {
        1 => {
            "upgrade every node and remove --keep-storage-format, so that each config file is stored once"
        }
        _ => "split the family",
    };

    (bytes > BYTES_MAX).then(|| {
        format!(
            "family {} is too large to store with the overlay ({} KiB, limit {} KiB): {fix}",
            stable.family,
            bytes >> 10,
            BYTES_MAX >> 10
        )
    })
}

/// Reads the family's agents, unless the plan fits any family.
pub(super) fn candidates<'a>(
    cx: &'a Context,
    batch: &'a Batch,
    revision: &store::Revision,
    plan: &PlanSpec,
) -> Option<impl FnOnce() -> Found + use<'a>> {
    let fits_any = |(at, wave): (usize, &WaveSpec)| {
        let takes_any = wave.selector.is_none() && wave.zone.is_none() && wave.group_by.is_none();
        takes_any
            && matches!(
                (at, wave.size),
                (0, Size::Count(1)) | (1.., Size::Percent(_))
            )
    };

    if !plan.interleave && plan.waves.iter().enumerate().all(fits_any) {
        return None;
    }
    Some(ask_candidates(cx, batch, revision))
}

/// `revisions` are the composed ones, by family.
pub(super) fn warnings(
    cx: &Context,
    overlay: &Overlay,
    plan: &PlanSpec,
    revisions: &BTreeMap<String, store::Revision>,
    reach: &Reach,
) -> Vec<Finding> {
    let (mut findings, documents) = (Vec::new(), cx.control.shared());
    let all = reach.families.iter();
    let partly_able = all.filter(|(_, it)| it.lacking > 0 && it.changed > 0);
    if let Some(families) = named(partly_able.map(|(name, _)| name)) {
        findings.push(warn(format!(
            "some agents of {families} cannot run the overlay: they keep their config, but their replacements would get none"
        )));
    }

    let in_conflict = reach.families.iter().filter(|(_, it)| it.in_conflict > 0);
    if let Some(families) = named(in_conflict.map(|(name, _)| name)) {
        findings.push(warn(format!(
            "agents of {families} run a config that the restored backup lacks: they get the overlay only after `muster agents retry`, which takes that config away"
        )));
    }

    if let Some(sensitive) = &overlay.sensitive {
        findings.extend(unreadable_sources(revisions).into_iter().map(warn));
        findings.extend(cost(overlay, reach));
        findings.extend(new_telemetry(overlay, sensitive, &documents, revisions));
        findings.extend(unverified(reach).map(warn));
    }

    let all = revisions.iter();
    let silent = all.filter(|(_, it)| metrics_interval_ms(it).is_none());
    if let Some(check) = own_metrics_check(plan)
        && let Some(families) = named(silent.map(|(name, _)| name))
    {
        findings.push(warn(format!(
            "check {check} of the plan cannot pass in {families}, without `telemetry`: choose another plan, or skip them"
        )));
    }

    findings.extend(drops::of_overlay(&documents, overlay, revisions));
    findings.extend(outdated(overlay));
    findings.extend(impossible_checks(cx, plan));
    findings
}

fn warn(message: String) -> Finding {
    warning(FindingKind::Overlay, "", message)
}

/// Names the families that get their own metrics from the overlay.
fn new_telemetry(
    overlay: &Overlay,
    sensitive: &Sensitive,
    documents: &Documents,
    revisions: &BTreeMap<String, store::Revision>,
) -> Option<Finding> {
    let has_telemetry = |revision: &store::Revision| {
        let mut roles = revision.roles.iter();
        roles.any(|it| partition::control::expects_metrics(revision, &it.name))
    };
    let without = revisions
        .iter()
        .filter(|(name, it)| documents.selects(overlay, name) && !has_telemetry(it));
    let families = named(without.map(|(name, _)| name))?;

    let interval = manifest::duration_text(sensitive.interval_ms.unwrap_or(DEFAULT_INTERVAL_MS));
    let message = format!(
        "it turns on `telemetry` in {families}: their collectors will send their own metrics to Muster every {interval}"
    );
    Some(note(FindingKind::Overlay, message))
}

/// One sentence for each receiver whose text the overlay cannot read, with the families that have it.
fn unreadable_sources(revisions: &BTreeMap<String, store::Revision>) -> Vec<String> {
    let mut sources: BTreeMap<String, BTreeSet<&String>> = BTreeMap::new();
    for (family, revision) in revisions {
        for role in &revision.roles {
            for found in manifest::checks::unreadable_sources_in(&config_map(&role.config)) {
                sources.entry(found.message).or_default().insert(family);
            }
        }
    }

    let sentences = sources.into_iter().filter_map(|(message, families)| {
        named(families.into_iter()).map(|families| format!("in {families}, {message}"))
    });
    sentences.collect()
}

/// Warns if an earlier release generated the overlay.
pub(crate) fn outdated(overlay: &Overlay) -> Option<Finding> {
    let why = manifest::why_outdated(overlay)?;
    Some(warn(format!(
        "{why}: apply it with --refresh-patterns, and roll that version out"
    )))
}

/// One sentence for each pattern that this overlay hashes, and that an overlay before it has already replaced in some family.
pub(crate) fn masked_earlier(documents: &Documents, overlay: &Overlay) -> Vec<String> {
    let hashed = overlay.sensitive.iter().flat_map(|it| &it.rules.hashed);
    let sentence = |pattern: &String| {
        let (_, earlier) = documents.stable_overlays().find(|(_, other)| {
            let masks =
                |it: &Sensitive| it.masks && it.patterns.iter().any(|it| it.name == *pattern);
            let has_both = |family: &String| {
                documents.selects(other, family) && documents.selects(overlay, family)
            };
            other.name < overlay.name
                && other.sensitive.as_ref().is_some_and(masks)
                && documents.families.keys().any(has_both)
        })?;
        Some(format!(
            "overlay {} masks {pattern} before this one can hash it: exclude these families there",
            earlier.name
        ))
    };
    hashed.filter_map(sentence).collect()
}

/// The families in which some agent would run this engine.
fn running<'a>(
    overlay: &'a Overlay,
    reach: &'a Reach,
    engine: fn(Engines) -> bool,
) -> impl Iterator<Item = &'a String> {
    let all = reach.families.iter();
    all.filter(move |(name, it)| engine(overlay.engines(name, it.agents, it.native)))
        .map(|it| it.0)
}

/// The limits of the engines that agents would run.
pub(super) fn limits(overlay: &Overlay, reach: &Reach) -> String {
    let engines = Engines {
        stock: running(overlay, reach, |it| it.stock).next().is_some(),
        native: running(overlay, reach, |it| it.native).next().is_some(),
    };
    overlay.limits(engines).unwrap_or_default()
}

/// What each engine in use costs, as `docs/reference/performance.md` measures it.
fn cost(overlay: &Overlay, reach: &Reach) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(families) = named(running(overlay, reach, |it| it.native)) {
        let message = format!(
            "the native engine costs {families} about 1.1 to 1.5 times the CPU of a collector that only forwards, and more with custom patterns"
        );
        findings.push(note(FindingKind::Overlay, message));
    }
    if let Some(families) = named(running(overlay, reach, |it| it.stock)) {
        let message = format!(
            "the stock engine costs {families} about 2 to 6 times the CPU of a collector that only forwards, and more with many matches, `keys` or custom patterns"
        );
        findings.push(note(FindingKind::Overlay, message));
    }
    findings
}

/// Warns of the families that have no stable revision to compose and count.
pub(super) fn not_previewed(
    documents: &Documents,
    families: &[store::OverlayFamily],
) -> Option<Finding> {
    let is_new = |name: &&String| documents.stable_revision(name).is_none();
    let families = named(families.iter().map(|it| &it.family).filter(is_new))?;
    let message = format!(
        "the counts and changes leave out {families}, still in a first rollout: this version follows when that completes"
    );
    Some(warn(message))
}

pub(super) fn only_exceptions(families: &[store::OverlayFamily]) -> Option<Finding> {
    let families = named(families.iter().map(|it| &it.family))?;
    Some(warn(format!(
        "only exceptions, `tolerance` or `mayDrop` change for {families}: no config is sent, and this preview's totals do not include those agents"
    )))
}

/// Warns if this version leaves data unmasked that the stable one masks.
fn ends_masking(documents: &Documents, overlay: &Overlay) -> Option<Finding> {
    let masked = |it: &Overlay| {
        let masking = it.sensitive.iter().filter(|it| it.masks);
        let patterns = masking
            .clone()
            .flat_map(|it| &it.patterns)
            .map(|it| it.name.clone());
        let keys = masking
            .flat_map(|it| &it.rules.keys)
            .map(|it| format!("the key {it}"));
        patterns.chain(keys).collect::<Vec<_>>()
    };

    let head = documents.head(&qualified(&overlay.name))?;
    let mut lost = masked(&documents.overlay(&overlay.name, head.value.stable)?);
    lost.retain(|it| !masked(overlay).contains(it));
    (!lost.is_empty()).then(|| {
        warn(format!("it stops masking {}; agents that lose a pattern count as exposed until the rollout completes", lost.join(", ")),
        )
    })
}

/// Warns if this version leaves out families that the stable one masks.
fn drops_families(documents: &Documents, overlay: &Overlay) -> Option<Finding> {
    let stable = documents.stable_number(&qualified(&overlay.name));
    let stable = documents
        .overlay(&overlay.name, stable)
        .filter(|it| it.masking().is_some() && !overlay.is_removal())?;
    let is_dropped = |name: &&String| {
        documents.stable_revision(name).is_some()
            && documents.selects(&stable, name)
            && !documents.selects(overlay, name)
    };

    let families = named(documents.families.keys().filter(is_dropped))?;
    Some(warn(format!(
        "it stops masking {families}, whose agents count as exposed until the rollout completes"
    )))
}

/// Agents that would get an overlay that counts, but would report no counts, or none for some pipeline.
fn unverified(reach: &Reach) -> impl Iterator<Item = String> {
    let families = reach.families.iter().filter(|(_, it)| it.unverified > 0);
    families.take(NAMED_MAX).map(|(name, it)| {
        let agents = plural(it.unverified, "agent");
        format!(
            "{agents} of family {name} would not be verified by counts, such as {}",
            it.doubt
        )
    })
}

/// The oldest collector that would get the overlay. `None` if the overlay states which it supports.
pub(super) fn oldest(overlay: &Overlay, reach: &Reach) -> Option<Version> {
    let oldest = reach
        .families
        .values()
        .filter_map(|it| it.oldest.clone())
        .min();
    oldest.filter(|_| overlay.min_version.is_none() && !overlay.is_removal())
}

/// Warns if the overlay was tested only on newer collectors than the oldest that would get it.
pub(super) fn untested_version(
    oldest: Option<&Version>,
    tests: &[LeakTestResult],
) -> Option<Finding> {
    let binaries = tests.iter().filter_map(|it| it.binary.as_ref());
    let tested = binaries
        .filter_map(|it| it.version.rsplit(' ').find_map(Version::parse))
        .min()?;
    let oldest = oldest.filter(|it| it.release() < tested.release())?;
    let message = format!(
        "it was tested on collector {tested}, but agents run versions from {oldest} on: test it on that one, or set spec.minVersion"
    );
    Some(warn(message))
}

/// `family a` or `families a, b and 3 more`. `None` for none.
fn named<'a>(families: impl Iterator<Item = &'a String>) -> Option<String> {
    let names: Vec<&str> = families.map(String::as_str).collect();
    let (shown, others) = names.split_at(names.len().min(NAMED_MAX));
    match (shown, others.len()) {
        ([], _) => None,
        ([only], _) => Some(format!("family {only}")),
        (all, 0) => Some(format!("families {}", all.join(", "))),
        (first, more) => Some(format!("families {} and {more} more", first.join(", "))),
    }
}

/// Warns of data that leaves unmasked after the rollout.
pub(super) fn unmasked(
    cx: &Context,
    documents: &Documents,
    overlay: &Overlay,
    revisions: &BTreeMap<String, store::Revision>,
) -> impl Iterator<Item = Finding> + use<> {
    ends_masking(documents, overlay)
        .into_iter()
        .chain(drops_families(documents, overlay))
        .chain(exposed_starts(cx, overlay, revisions))
        .chain(lost_agents(cx, documents, overlay, revisions))
}

/// Names the roles whose new agents export unmasked data until their first offer.
fn exposed_starts(
    cx: &Context,
    overlay: &Overlay,
    revisions: &BTreeMap<String, store::Revision>,
) -> Option<Finding> {
    const NAMED_MAX: usize = 10;
    let all = Starts::of("").exposed(cx, overlay, |family| revisions.get(family));
    let mut roles = Vec::from_iter(
        all.iter()
            .take(NAMED_MAX)
            .map(|it| format!("{}/{}", it.family, it.role)),
    );
    roles.extend(
        (all.len() > NAMED_MAX).then(|| plural((all.len() - NAMED_MAX) as u64, "more role")),
    );

    let message = format!(
        "new agents of {} export unmasked data until their first offer: {REMEDY}",
        roles.join(", ")
    );
    (!all.is_empty()).then(|| warn(message))
}

/// Names the lost agents that this version would make unknown.
fn lost_agents(
    cx: &Context,
    documents: &Documents,
    overlay: &Overlay,
    revisions: &BTreeMap<String, store::Revision>,
) -> Option<Finding> {
    let masking = overlay.masking()?;
    let head = documents.head(&qualified(&overlay.name));
    let stable = head.and_then(|it| documents.overlay(&overlay.name, it.value.stable));
    let finds_no_more = stable
        .as_ref()
        .and_then(Overlay::masking)
        .is_some_and(|it| it.finds_all_of(masking));

    let mut lost = crate::leaks::lost_agents::unreplaced(cx);
    lost.retain(|row| match row.owner() {
        Some((family, _)) => {
            revisions.contains_key(family)
                && !(finds_no_more && documents.adopted(family, &overlay.name) != 0)
        }
        None => !finds_no_more && crate::survey::scope::is_out_of_reach(overlay, false),
    });
    let example = lost.iter().map(|it| it.name()).min()?;

    let message = format!(
        "it cannot reach {}, such as {}, so the verdict would be unknown: first run `muster agents forget` for any that is gone",
        plural(lost.len() as u64, "lost agent"),
        crate::survey::short(&example)
    );
    Some(warn(message))
}
