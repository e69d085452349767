//! Overlays and fleet-wide policies among the control documents.
//!
//! An overlay is stored like a family named `overlay/NAME`, so that approvals, previews and rollouts need no second form.

use otelconfig::add::overlay::{Insertion, Overlay, PREFIX, qualified};
use otelconfig::add::secret;
use otelconfig::add::sensitive::{Pattern, Rules, Sensitive};
use otelconfig::judge::exception::Exception;
use otelconfig::judge::leak_test::LeakTest;
use otelconfig::judge::policy::FleetPolicy;
use otelconfig::read::model::Kind;
use primitives::selector::{Selector, Version};
use proto::store;

use super::{Documents, convert};

impl Documents {
    /// The document with the stable and latest numbers of a family, of `overlay/NAME` or of `secret/NAME`.
    pub fn head(&self, name: &str) -> Option<&super::Doc<store::Family>> {
        [&self.families, &self.overlays, &self.secrets]
            .into_iter()
            .find_map(|it| it.get(name))
    }

    /// One version of an overlay, whose name may have the prefix. Version 0 means none.
    pub fn overlay(&self, name: &str, version: u64) -> Option<Overlay> {
        overlay(&self.revisions.get(&(qualified(name), version))?.value)
    }

    /// Whether the overlay selects this stored family. A secret selects those that run it, or are about to.
    pub fn selects(&self, overlay: &Overlay, family: &str) -> bool {
        if overlay.is_secret() {
            let mut current = self.current_revisions(family);
            return current.any(|it| version_in(it, &overlay.name) != 0);
        }
        let owner = self.families.get(family).map_or("", |it| &it.value.owner);
        overlay.selects(family, owner)
    }

    /// The stable version of each overlay with its number, by name. Removed overlays are left out.
    pub fn stable_overlays(&self) -> impl Iterator<Item = (u64, Overlay)> {
        let heads = self.overlays.values().map(|doc| &doc.value);
        let stable = heads.filter_map(|it| Some((it.stable, self.overlay(&it.name, it.stable)?)));
        stable.filter(|(_, overlay)| !overlay.is_removal())
    }

    /// The overlays of a revision, each with the record of its use.
    pub fn overlays_of<'r>(
        &self,
        revision: &'r store::Revision,
    ) -> Vec<(&'r store::OverlayUse, Overlay)> {
        let found =
            |used: &'r store::OverlayUse| Some((used, self.overlay(&used.name, used.version)?));
        uses(revision).iter().filter_map(found).collect()
    }

    /// As [`Documents::overlay`], without copying its config.
    pub fn overlay_spec(&self, name: &str, version: u64) -> Option<&store::OverlaySpec> {
        let stored = self.revisions.get(&(qualified(name), version))?;
        stored.value.overlay.as_ref()
    }

    /// The overlays that mask sensitive data in a revision, each with its counter.
    pub fn masking<'r>(&self, revision: &'r store::Revision) -> Vec<(&'r store::OverlayUse, u32)> {
        let counter = |used: &'r store::OverlayUse| {
            let sensitive = self
                .overlay_spec(&used.name, used.version)?
                .sensitive
                .as_ref()?;
            sensitive.masks.then_some((used, sensitive.counter))
        };
        uses(revision).iter().filter_map(counter).collect()
    }

    /// The first masking overlay of `revision` that `other` lacks, or has in another version.
    pub fn masking_beyond<'r>(
        &self,
        revision: &'r store::Revision,
        other: &store::Revision,
    ) -> Option<&'r store::OverlayUse> {
        let mut masking = self.masking(revision).into_iter().map(|(used, _)| used);
        masking.find(|used| !uses(other).contains(used))
    }

    /// `None` if the family is not active.
    pub fn stable_revision(&self, family: &str) -> Option<&store::Revision> {
        self.numbered(family, self.families.get(family)?.value.stable)
    }

    /// The revision with exactly this number. Unlike in [`Documents::revision`], 0 names none.
    pub fn numbered(&self, family: &str, number: u64) -> Option<&store::Revision> {
        Some(&self.revisions.get(&(family.to_owned(), number))?.value)
    }

    /// The number of the stable revision of a family or of `overlay/NAME`. 0 if there is none.
    pub fn stable_number(&self, name: &str) -> u64 {
        self.head(name).map_or(0, |it| it.value.stable)
    }

    /// The version of an overlay in a family's stable revision; 0: none.
    pub fn adopted(&self, family: &str, overlay: &str) -> u64 {
        self.stable_revision(family)
            .map_or(0, |it| version_in(it, overlay))
    }

    /// Whether two versions of an overlay differ at most in their exceptions, tolerance and declared drops. A family that has
    /// one needs no rollout for the other.
    pub fn is_equivalent(&self, overlay: &str, one: u64, other: u64) -> bool {
        let content = |version| {
            let stored = &self.revisions.get(&(qualified(overlay), version))?.value;
            let store::OverlaySpec {
                families,
                exclude,
                roles,
                config,
                insert,
                owners,
                min_version,
                sensitive,
                exceptions: _,
                tolerance_ppm: _,
                may_drop: _,
                secret_id,
            } = stored.overlay.as_ref()?;
            Some((
                families,
                exclude,
                roles,
                insert,
                owners,
                min_version,
                sensitive,
                stored.approvals,
                &stored.tests,
                config,
                secret_id,
            ))
        };
        one == other || content(one).is_some_and(|it| content(other) == Some(it))
    }

    /// The number of the revision that a team applied, for one that Muster may have composed again since. Revisions are
    /// ordered by it, because composing an old revision again gives it a new number.
    pub fn original_number(&self, family: &str, number: u64) -> u64 {
        self.revisions
            .summary(family, number)
            .map_or(number, |it| it.original)
    }

    /// A revision's place in its family's order: its original number, or 0 for a baseline, which precedes all others.
    pub fn rank(&self, family: &str, number: u64) -> u64 {
        match self.revisions.summary(family, number) {
            Some(it) if it.is_baseline => 0,
            _ => self.original_number(family, number),
        }
    }

    /// The revision that a team applied. It holds the approvals and the rejection of those composed from it.
    pub fn original<'r>(&'r self, revision: &'r store::Revision) -> &'r store::Revision {
        let original = revision.composition.as_ref().map_or(0, |it| it.original);
        self.numbered(&revision.family, original)
            .unwrap_or(revision)
    }

    /// By name.
    pub fn fleet_policies(&self) -> Vec<FleetPolicy> {
        self.policies
            .values()
            .map(|doc| fleet_policy(&doc.value))
            .collect()
    }
}

pub fn original_number(revision: &store::Revision) -> u64 {
    match revision.composition.as_ref().map_or(0, |it| it.original) {
        0 => revision.number,
        original => original,
    }
}

/// The revision hash of what the team wrote, without overlays.
pub fn authored_hash(revision: &store::Revision) -> &[u8] {
    revision
        .composition
        .as_ref()
        .map_or(&revision.hash, |it| &it.authored_hash)
}

/// The overlays that are composed into a revision, by name.
pub fn uses(revision: &store::Revision) -> &[store::OverlayUse] {
    revision.composition.as_ref().map_or(&[], |it| &it.overlays)
}

/// The secrets that a revision uses, by name.
pub fn secrets_of(revision: &store::Revision) -> &[store::OverlayUse] {
    revision.composition.as_ref().map_or(&[], |it| &it.secrets)
}

/// 0 if the revision lacks the overlay, whose name may have the prefix, or does not use `secret/NAME`.
pub fn version_in(revision: &store::Revision, overlay: &str) -> u64 {
    let name = overlay.strip_prefix(PREFIX).unwrap_or(overlay);
    uses(revision)
        .iter()
        .chain(secrets_of(revision))
        .find(|it| it.name == name)
        .map_or(0, |it| it.version)
}

/// Whether a rollout of this version of an overlay would change the revision. One that does not use a secret needs no version.
pub fn is_behind(revision: &store::Revision, overlay: &str, wanted: u64) -> bool {
    let has = version_in(revision, overlay);
    has != wanted && !(has == 0 && secret::is_qualified(overlay))
}

/// `None` for a family's revision.
pub fn overlay(version: &store::Revision) -> Option<Overlay> {
    let spec = version.overlay.clone()?;
    let insertion = |stored: store::Insertion| {
        Some(Insertion {
            kind: Kind::of_section(&stored.section)?,
            id: stored.id,
            pipelines: stored.pipelines,
            first: stored.first,
        })
    };
    Some(Overlay {
        routing: None,
        name: match secret::is_qualified(&version.family) {
            true => version.family.clone(),
            false => version.family.strip_prefix(PREFIX)?.to_owned(),
        },
        families: spec.families,
        exclude: spec.exclude,
        owners: spec.owners,
        roles: spec.roles,
        approvals: version.approvals,
        config: spec.config,
        insert: spec
            .insert
            .into_iter()
            .map(insertion)
            .collect::<Option<_>>()?,
        tests: leak_tests(&version.tests),
        min_version: Version::parse(&spec.min_version),
        sensitive: spec.sensitive.map(sensitive),
        exceptions: exceptions(&spec.exceptions),
        tolerance_ppm: spec.tolerance_ppm,
        may_drop: spec.may_drop,
        secret_id: spec.secret_id,
    })
}

pub fn sensitive(stored: store::Sensitive) -> Sensitive {
    let pattern = |it: store::SensitivePattern| Pattern {
        name: it.name,
        regex: it.regex,
        examples: it.examples,
    };
    Sensitive {
        patterns: stored.patterns.into_iter().map(pattern).collect(),
        generated_tests: stored.generated_tests as usize,
        oldest_matchers: stored.oldest_matchers,
        masks: stored.masks,
        sample_percent: stored.sample_percent,
        interval_ms: stored.interval_ms,
        counter: stored.counter,
        rules: Rules {
            native: stored.native,
            keys: stored.keys,
            allowed_keys: stored.allowed_keys,
            allowed_values: stored.allowed_values,
            hashed: stored.hashed,
            hash_key: stored.hash_key,
        },
        native_config: stored.native_config,
    }
}

/// One whose selector only a newer release can read is left out, so it accepts nothing.
pub fn exceptions(stored: &[store::Exception]) -> Vec<Exception> {
    let exception = |it: &store::Exception| {
        let selector = (!it.selector.is_empty()).then(|| Selector::parse(&it.selector));
        Some(Exception {
            family: it.family.clone(),
            selector: selector.transpose().ok()?,
            reason: it.reason.clone(),
            until_ms: it.until_ms,
        })
    };
    stored.iter().filter_map(exception).collect()
}

fn exceptions_to_store(exceptions: &[Exception]) -> Vec<store::Exception> {
    let exception = |it: &Exception| store::Exception {
        family: it.family.clone(),
        selector: it.selector.iter().map(Selector::to_string).collect(),
        reason: it.reason.clone(),
        until_ms: it.until_ms,
    };
    exceptions.iter().map(exception).collect()
}

fn sensitive_to_store(sensitive: Sensitive) -> store::Sensitive {
    let pattern = |it: Pattern| store::SensitivePattern {
        name: it.name,
        regex: it.regex,
        examples: it.examples,
    };
    store::Sensitive {
        patterns: sensitive.patterns.into_iter().map(pattern).collect(),
        generated_tests: sensitive.generated_tests as u32,
        oldest_matchers: sensitive.oldest_matchers,
        masks: sensitive.masks,
        sample_percent: sensitive.sample_percent,
        interval_ms: sensitive.interval_ms,
        counter: sensitive.counter,
        native: sensitive.rules.native,
        keys: sensitive.rules.keys,
        allowed_keys: sensitive.rules.allowed_keys,
        allowed_values: sensitive.rules.allowed_values,
        hashed: sensitive.rules.hashed,
        hash_key: sensitive.rules.hash_key,
        native_config: sensitive.native_config,
    }
}

/// A version without its number and author.
pub fn overlay_to_store(overlay: &Overlay) -> store::Revision {
    let insertion = |it: &Insertion| store::Insertion {
        section: it.kind.section().to_owned(),
        id: it.id.clone(),
        pipelines: it.pipelines.clone(),
        first: it.first,
    };
    store::Revision {
        family: qualified(&overlay.name),
        hash: overlay.hash().as_bytes().to_vec(),
        approvals: overlay.approvals,
        tests: leak_tests_to_store(&overlay.tests),
        overlay: Some(store::OverlaySpec {
            families: overlay.families.clone(),
            exclude: overlay.exclude.clone(),
            owners: overlay.owners.clone(),
            roles: overlay.roles.clone(),
            config: overlay.config.clone(),
            insert: overlay.insert.iter().map(insertion).collect(),
            min_version: overlay.min_version.iter().map(Version::to_string).collect(),
            sensitive: overlay.sensitive.clone().map(sensitive_to_store),
            exceptions: exceptions_to_store(&overlay.exceptions),
            tolerance_ppm: overlay.tolerance_ppm,
            may_drop: overlay.may_drop.clone(),
            secret_id: overlay.secret_id.clone(),
        }),
        ..store::Revision::default()
    }
}

pub fn leak_tests(stored: &[store::LeakTest]) -> Vec<LeakTest> {
    let test = |it: &store::LeakTest| LeakTest {
        value: it.never_exports.clone(),
        keeps: it.keeps,
        except: it.except.clone(),
    };
    stored.iter().map(test).collect()
}

pub fn leak_tests_to_store(tests: &[LeakTest]) -> Vec<store::LeakTest> {
    let test = |it: &LeakTest| store::LeakTest {
        never_exports: it.value.clone(),
        keeps: it.keeps,
        except: it.except.clone(),
    };
    tests.iter().map(test).collect()
}

pub fn fleet_policy(stored: &store::FleetPolicy) -> FleetPolicy {
    FleetPolicy {
        name: stored.name.clone(),
        owner: stored.owner.clone(),
        enforced: stored.enforced,
        rules: stored.rules.iter().filter_map(convert::policy).collect(),
        destinations: stored.destinations.clone(),
        refuses_unknown: stored.refuses_unknown,
        omitted: Default::default(),
        tests: leak_tests(&stored.tests),
        exceptions: exceptions(&stored.exceptions),
    }
}

/// Without its source.
pub fn fleet_policy_to_store(policy: &FleetPolicy) -> store::FleetPolicy {
    store::FleetPolicy {
        name: policy.name.clone(),
        owner: policy.owner.clone(),
        enforced: policy.enforced,
        rules: policy.rules.iter().map(convert::policy_to_store).collect(),
        destinations: policy.destinations.clone(),
        refuses_unknown: policy.refuses_unknown,
        tests: leak_tests_to_store(&policy.tests),
        source: String::new(),
        exceptions: exceptions_to_store(&policy.exceptions),
    }
}
