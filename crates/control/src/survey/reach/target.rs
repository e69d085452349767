//! What each role of a composed revision would deliver, as the partitions need it to judge their agents.

use std::collections::BTreeSet;

use fleet::desired_state::Earlier;
use otelconfig::add::addon::{self, Addon};
use otelconfig::add::overlay::Overlay;
use otelconfig::add::sensitive::branch;
use otelconfig::add::telemetry::{hides_counts, lists_readers, why_silent};
use otelconfig::family::ability::Abilities;
use otelconfig::family::delivery_hash;
use otelconfig::judge::components::{Available, Used, unmet};
use otelconfig::judge::gaps::added_settings;
use otelconfig::read::model::{Config, Kind};
use otelconfig::value::Value;
use partition::control::settings;
use partition::merged_config;
use primitives::digest::Digest;
use proto::store::{self};
use serde::{Deserialize, Serialize};
use state::control::overlays::uses;
use state::control::{addons, config_map, needs, variables};
use state::inventory::Row;

/// The overlay for one engine.
pub(super) struct Form {
    pub overlay: Overlay,
    pub components: Value,
}

impl Form {
    pub fn uncounted(&self, config: &Value) -> Vec<String> {
        let counter = self.overlay.sensitive.as_ref().map(|it| it.counter);
        counter.map_or(vec![], |it| branch::gaps(config, &self.components, it))
    }

    pub fn gaps(&self, config: &Value) -> Vec<String> {
        let lacking = self.overlay.gaps(config).unwrap_or_default();
        [
            lacking,
            self.uncounted(config),
            added_settings(&self.components, config),
        ]
        .concat()
    }
}

/// One role of a composed revision.
#[derive(Serialize, Deserialize)]
pub(super) struct Target {
    pub role: String,
    pub delivery: Digest,
    /// The delivery of each row, if the role uses variables.
    pub rows: BTreeSet<Digest>,
    pub needs: Used,
    pub has_overlay: bool,
    /// The gaps of the stable config, which composition closes. Any other gap comes from a local file.
    pub closes: BTreeSet<String>,
    /// Pipelines that get their first list of processors. It would replace one that a local file sets.
    pub replaces: BTreeSet<String>,
    /// The same for the readers of its own metrics.
    pub replaces_readers: bool,
    /// The agents that can send own metrics already have the family's reader.
    #[serde(default)]
    pub has_default_reader: bool,
    /// Why the role's counts would be missing or partial on every agent.
    pub doubt: Option<String>,
    /// Its reader takes the endpoint from the Supervisor's config.
    pub needs_endpoint: bool,
    pub addons: Vec<TargetAddon>,
    /// The role has add-ons, and its own files stay as they are.
    pub changes_only_addons: bool,
    /// The stable revision has the same files for the role.
    #[serde(default)]
    pub is_stable: bool,
    #[serde(default)]
    pub is_of_secret: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct TargetAddon {
    pub addon: Addon,
    pub needs: Used,
    pub is_changed: bool,
}

impl TargetAddon {
    pub fn all(
        composed: &store::Revision,
        role: &store::Role,
        stable: Option<&store::Role>,
    ) -> Vec<Self> {
        let Some(all) = addons::combinations(composed, role) else {
            return vec![];
        };
        let pairs = all.addons.iter().zip(&all.needs);
        Vec::from_iter(pairs.map(|(it, needs)| TargetAddon {
            addon: it.clone(),
            needs: Used::clone(needs),
            is_changed: stable.is_none_or(|old| {
                addon::only(&old.config, &it.name) != addon::only(&role.config, &it.name)
            }),
        }))
    }
}

impl Target {
    pub fn new(
        (overlay, forms): (&Overlay, &[Form]),
        composed: &store::Revision,
        stable: Option<&store::Revision>,
        role: &store::Role,
    ) -> Self {
        let config = config_map(&role.config);
        let delivery = delivery_hash(&config);
        let before = stable.and_then(|it| it.roles.iter().find(|it| it.name == role.name));
        let addons = TargetAddon::all(composed, role, before);
        let alone = |it: &store::Role| addon::with(&it.config, &[]);
        let changes_only_addons = !addons.is_empty() && before.map(alone) == Some(alone(role));
        let is_stable = before == Some(role);
        let before = before
            .and_then(|it| merged_config(&config_map(&it.config)))
            .unwrap_or_default();
        let after = merged_config(&config).unwrap_or_default();
        // The family's engine is the one that counts the most.
        let uncounted = forms
            .iter()
            .map(|it| it.uncounted(&after))
            .min_by_key(Vec::len);
        let hidden =
            hides_counts(&after).map(|path| format!("{path} keeps the counts from Muster"));
        let silence = hidden.or(why_silent(&after).map(|it| it.to_string()));
        let telemetry = settings(composed.settings.as_ref()).telemetry;
        let mut uses = uses(composed).iter();
        let rendered = variables::rendered(composed, role);
        let rows = rendered.iter().flat_map(|it| it.rows.all());
        Target {
            rows: rows.map(|(_, hash)| *hash).collect(),
            role: role.name.clone(),
            needs: Used::clone(&needs(role)),
            has_overlay: uses
                .any(|it| it.name == overlay.name && !it.exempt_roles.contains(&role.name)),
            closes: forms.iter().flat_map(|it| it.gaps(&before)).collect(),
            replaces: &with_processors(&after) - &with_processors(&before),
            replaces_readers: lists_readers(&after) && !lists_readers(&before),
            has_default_reader: role.extras.contains_key(&Abilities::OWN_METRICS.bits()),
            doubt: uncounted
                .and_then(|mut it| it.pop())
                .or(silence.filter(|_| overlay.sensitive.is_some())),
            needs_endpoint: overlay.sensitive.is_some()
                && telemetry.is_none_or(|it| it.endpoint.is_none()),
            delivery,
            addons,
            changes_only_addons,
            is_stable,
            is_of_secret: overlay.is_secret(),
        }
    }

    pub fn addons_of(&self, row: &Row) -> impl Iterator<Item = &TargetAddon> {
        self.addons
            .iter()
            .filter(move |it| it.addon.selector.matches(&Earlier(row.old_facts(), row)))
    }

    pub fn unmet(&self, build: Option<&Available>, row: &Row) -> Option<String> {
        let of_addons = self.addons_of(row).map(|it| &it.needs);
        std::iter::once(&self.needs)
            .chain(of_addons)
            .find_map(|it| unmet(it, build, row))
    }
}

/// The pipelines for which a config sets a list of processors.
fn with_processors(config: &Value) -> BTreeSet<String> {
    let listed = Config::of(config)
        .pipelines()
        .filter(|it| it.stage(Kind::Processor).is_set());
    listed.map(|it| it.id.to_owned()).collect()
}
