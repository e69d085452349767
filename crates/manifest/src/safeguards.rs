//! Warnings for changes that remove or loosen a safeguard.

use std::collections::BTreeSet;

use fleet::desired_state::OwnerChange;
use fleet::rollout::PlanSpec;
use fleet::{drift, versions};
use otelconfig::family::Role;
use otelconfig::judge::components;
use otelconfig::judge::drops::{SIGNALS, Shares, is_filter};
use otelconfig::read::host::LocalConfig;
use otelconfig::read::model::{Config, Kind};
use otelconfig::read::redact::redact_text;
use state::control::Settings;
use state::partition::merged_config;

use super::{FamilySpec, versions_text};

/// One sentence for each safeguard of `before` that `after` removes or loosens.
pub fn weakened(before: &FamilySpec, after: &FamilySpec) -> Vec<String> {
    // Every field is named, so that a new one does not compile until it is considered here.
    let FamilySpec {
        name: _,
        owner: _,
        precedence: _,
        paths: _,
        reach: _,
        variables: _,
        roles,
        policies,
        tests,
        approvals,
        settings:
            Settings {
                identity: _,
                owner_change,
                drift,
                versions,
                missing,
                telemetry,
                durability: _,
                may_drop: _,
                declined,
            },
    } = before;
    let now = &after.settings;
    #[expect(
        clippy::mutable_key_type,
        reason = "a regex's cache has no part in the order"
    )]
    let kept: BTreeSet<_> = after.policies.iter().collect();
    let removed = policies.iter().filter(|policy| !kept.contains(policy));
    let mut found: Vec<String> = removed
        .map(|policy| format!("the policy \"{policy}\" is removed"))
        .collect();
    let removed = tests.iter().filter(|test| !after.tests.contains(test));
    found.extend(
        removed.map(|test| format!("the leak test for `{}` is removed or changed", test.value)),
    );
    if after.approvals < *approvals {
        found.push(format!(
            "required approvals drop from {approvals} to {}",
            after.approvals
        ));
    }
    if *owner_change == OwnerChange::Ask && now.owner_change == OwnerChange::Auto {
        found.push(
            "ownerChange becomes `auto`: relabelled agents can change family without an operator"
                .to_owned(),
        );
    }
    if *drift == drift::Policy::ReOffer && now.drift != *drift {
        found.push(
            "drift becomes `report`: a drifted agent is no longer sent its config again".to_owned(),
        );
    }
    if *missing == components::Policy::Block && now.missing != *missing {
        found.push("missingComponents becomes `exclude`: a rollout can complete without the agents that lack a component".to_owned());
    }
    if allows_more(versions, &now.versions) {
        found.push(format!(
            "the version policy \"{}\" is removed or loosened",
            versions_text(versions)
        ));
    }
    if !declined.telemetry && now.declined.telemetry {
        found.push(
            "telemetry is turned off: rollouts no longer check that data still flows".to_owned(),
        );
    }
    if !declined.durability && now.declined.durability {
        found.push(
            "durability is turned off: a restart loses queued records and file positions"
                .to_owned(),
        );
    }
    for new in &after.roles {
        let name = &new.name;
        let old = roles.iter().find(|old| old.name == *name);
        // Shares that come with the flow check loosen nothing.
        if telemetry.is_some() || now.telemetry.is_none() {
            found.extend(rising_drops(
                &before.settings.shares(),
                &now.shares(),
                name,
                old,
            ));
        }

        found.extend(
            old.into_iter()
                .flat_map(|old| weakened_role(old, new, after)),
        );
    }
    found
}

/// `new` is a role of `after`.
fn weakened_role(old: &Role, new: &Role, after: &FamilySpec) -> Vec<String> {
    let name = &new.name;
    let mut found = super::addons::left_behind(old, new);

    if [old, new].map(|it| LocalConfig::of(&it.config))
        == [LocalConfig::Replace, LocalConfig::Merge]
    {
        found.push(format!("localConfig of role {name} becomes `merge`: whatever was deleted from the family returns from the hosts' local files, such as an old key header, or a pipeline that no overlay covers"));
    }
    if !old.baseline.is_empty() && new.baseline.is_empty() {
        found.push(format!(
                "the baseline of role {name} is removed: a rollback gives the default baseline to agents that have no earlier revision"
            ));
    }
    for first in old.after.iter().filter(|first| !new.after.contains(first)) {
        if after.roles.iter().any(|role| role.name == *first) {
            found.push(format!("role {name} no longer waits for role {first}"));
        }
    }
    found
}

/// `old` is the role before the change, unless it is new.
fn rising_drops(before: &Shares, now: &Shares, role: &str, old: Option<&Role>) -> Vec<String> {
    let mut subjects = Vec::new();
    if SIGNALS
        .iter()
        .any(|it| now.of_signal(role, it) > before.of_signal(role, it))
    {
        subjects.push(format!("role {role}"));
    }

    // A share that comes with its filter excuses nothing that the check caught before.
    let is_new_filter = |id: &str| is_filter(id) && !old.is_some_and(|it| runs_processor(it, id));
    let earlier = before.of_components(role);
    for (id, share) in now.of_components(role) {
        if share > earlier.get(&id).copied().unwrap_or(0.0) && !is_new_filter(&id) {
            subjects.push(format!("{id} of role {role}"));
        }
    }

    let sentence = |it| format!("mayDrop rises for {it}: the flow check accepts more lost data");
    subjects.into_iter().map(sentence).collect()
}

fn runs_processor(role: &Role, id: &str) -> bool {
    let config = merged_config(&role.config).unwrap_or_default();
    let used = Config::of(&config).in_use();
    used.iter()
        .any(|it| it.kind == Kind::Processor && it.id == id)
}

/// One sentence for each check that fewer waves of the plan enforce.
pub fn weakened_plan(before: &PlanSpec, after: &PlanSpec) -> Vec<String> {
    let enforced = |plan: &PlanSpec| -> Vec<String> {
        let checks = plan.waves.iter().flat_map(|wave| &wave.gate.checks);
        let checks = checks.filter(|spec| !spec.observe);
        checks.map(|spec| spec.check.to_string()).collect()
    };
    let (old, new) = (enforced(before), enforced(after));
    let waves = |checks: &[String], check: &String| checks.iter().filter(|c| *c == check).count();
    let mut found = Vec::new();
    for check in old.iter().collect::<BTreeSet<_>>() {
        let (was, is) = (waves(&old, check), waves(&new, check));
        // A check that every wave still enforces is not lost with a removed wave.
        if is < was && is < after.waves.len() {
            found.push(format!(
                "check {} is enforced in {is} of the waves instead of {was}",
                redact_text(check)
            ));
        }
    }
    if after.urgent && !before.urgent {
        found.push(
            "the plan becomes urgent: its rollouts pass freezes and use the raised budget"
                .to_owned(),
        );
    }
    found
}

fn allows_more(before: &versions::Policy, after: &versions::Policy) -> bool {
    fn raised<T: Ord>(before: Option<&T>, after: Option<&T>) -> bool {
        before.is_some_and(|before| after.is_none_or(|after| after > before))
    }
    after.from < before.from
        || raised(before.below.as_ref(), after.below.as_ref())
        || raised(before.behind_max.as_ref(), after.behind_max.as_ref())
}
