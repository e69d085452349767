//! Stored forms of the control group to domain types and back. Destructured, so that a new field is a compile error.

use fleet::budget::Budget;
use fleet::desired_state::{OwnerChange, PinTarget, RevisionNumber, Rollback, Scope, SnapshotPin};
use fleet::governance::approval::Approval;
use fleet::governance::pin::Pin;
use fleet::roles::{Outline, order_back};
use fleet::rollout::{
    AcceptedFailures, Check, CheckSpec, Clock, Direction, Gate, OnStop, PlanSpec,
    Role as RoleProgress, Rollout, State, WaveSpec, default_plan,
};
use fleet::waves::Size;
use fleet::{drift, versions};
use otelconfig::add::addon::{Addon, Follows};
use otelconfig::add::durability::Durability;
use otelconfig::add::telemetry::Telemetry;
use otelconfig::collector::{Collector, Package};
use otelconfig::family::ability::{Abilities, Extras};
use otelconfig::family::{ConfigFile, ConfigMap, Role};
use otelconfig::judge::components;
use otelconfig::judge::drops::Shares;
use otelconfig::judge::validate::{Policy, Rule};
use primitives::digest::Digest;
use primitives::selector::{Selector, Version};
use primitives::share::WHOLE;
use proto::store::{self, RolloutState};
use std::collections::BTreeMap;

/// What a family does by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// What happens to agents that somebody else claims.
    pub owner_change: OwnerChange,
    /// What follows a drift.
    pub drift: drift::Policy,
    /// Which versions of collectors it allows.
    pub versions: versions::Policy,
    /// What follows from agents whose build lacks a component.
    pub missing: components::Policy,
    /// Attributes that identify a workload, sorted. Empty for the default.
    pub identity: Vec<String>,
    /// The own metrics that all its collectors must send. `None` leaves that to the defaults.
    pub telemetry: Option<Box<Telemetry>>,
    /// Where all its collectors must keep queues and file positions. `None` leaves that to the defaults.
    pub durability: Option<Durability>,
    /// `spec.mayDrop`. Decisions use [`Settings::shares`].
    pub may_drop: Shares,
    pub declined: Declined,
}

/// The defaults that a manifest turns off. The stored form has the same fields.
pub use store::Declined;

impl Settings {
    /// What the family declares in `spec.mayDrop` and in `spec.telemetry.mayDrop`. The first wins.
    pub fn shares(&self) -> Shares {
        let older = self.telemetry.iter().flat_map(|it| &it.may_drop);
        let all = older.chain(&self.may_drop.0);
        Shares(all.map(|(key, share)| (key.clone(), *share)).collect())
    }
}

/// Key of the fleet's budget.
pub const BUDGET_KEY: &str = "fleet";

/// Bytes that are a digest; zero digest for anything else, which matches nothing.
pub fn digest(bytes: &[u8]) -> Digest {
    Digest::from_slice(bytes).unwrap_or(Digest::from_bytes([0; 32]))
}

/// A stored config map.
pub fn config_map(stored: &BTreeMap<String, store::ConfigFile>) -> ConfigMap {
    let file = |f: &store::ConfigFile| ConfigFile {
        body: super::files::text(f).into_owned(),
        content_type: f.content_type.clone(),
    };
    stored
        .iter()
        .map(|(name, f)| (name.clone(), file(f)))
        .collect()
}

fn config_map_to_store(map: &ConfigMap) -> BTreeMap<String, store::ConfigFile> {
    let file = |f: &ConfigFile| super::files::of(&f.body, &f.content_type);
    map.iter()
        .map(|(name, f)| (name.clone(), file(f)))
        .collect()
}

/// A stored role; none when its selector is one of a newer version.
pub fn role(stored: &store::Role) -> Option<Role> {
    let store::Role {
        name,
        selector,
        after,
        config,
        baseline,
        collector: _,
        feature_gates,
        addons,
        extras: _,
        tenants,
    } = stored;
    Some(Role {
        name: name.clone(),
        selector: Selector::parse(selector).ok()?,
        after: after.clone(),
        config: config_map(config),
        baseline: config_map(baseline),
        collector: collector(stored),
        feature_gates: feature_gates.clone(),
        addons: addons.iter().map(addon).collect(),
        extras: extras(stored),
        tenants: tenants.as_ref().map(super::tenants::tenancy),
    })
}

/// What a stored role has for the agents that can run it.
pub fn extras(role: &store::Role) -> Extras {
    let layer = |(needed, it): (&u32, &store::Files)| {
        (Abilities::from_bits(*needed), config_map(&it.files))
    };
    Extras(role.extras.iter().map(layer).collect())
}

/// And back.
pub fn role_to_store(role: &Role) -> store::Role {
    let Role {
        name,
        selector,
        after,
        config,
        baseline,
        collector,
        feature_gates,
        addons,
        extras,
        tenants,
    } = role;
    let layer = |(needed, files): (&Abilities, _)| {
        let files = config_map_to_store(files);
        (needed.bits(), store::Files { files })
    };
    let addon = |it: &Addon| store::Addon {
        name: it.name.clone(),
        selector: it.selector.to_string(),
        follows: it.follows.pipelines.clone(),
        exporter: it.follows.exporter.clone().unwrap_or_default(),
    };
    store::Role {
        name: name.clone(),
        selector: selector.to_string(),
        after: after.clone(),
        config: config_map_to_store(config),
        baseline: config_map_to_store(baseline),
        collector: collector.as_ref().map(collector_to_store),
        addons: addons.iter().map(addon).collect(),
        feature_gates: feature_gates.clone(),
        extras: extras.0.iter().map(layer).collect(),
        tenants: tenants.as_ref().map(super::tenants::tenancy_to_store),
    }
}

pub(super) fn addon(stored: &store::Addon) -> Addon {
    Addon {
        name: stored.name.clone(),
        selector: Selector::from_stored(&stored.selector),
        follows: Follows {
            pipelines: stored.follows.clone(),
            exporter: Some(stored.exporter.clone()).filter(|it| !it.is_empty()),
        },
    }
}

/// The collector that a stored role names.
pub fn collector(role: &store::Role) -> Option<Collector> {
    let package = |it: &store::Package| {
        Some(Package {
            os: it.os.clone(),
            arch: it.arch.clone(),
            url: it.url.clone(),
            sha256: it.sha256.as_slice().try_into().ok()?,
            signature: it.signature.clone(),
        })
    };
    let stored = role.collector.as_ref()?;
    Some(Collector {
        version: primitives::selector::Version::parse(&stored.version)?,
        packages: stored.packages.iter().filter_map(package).collect(),
    })
}

fn collector_to_store(collector: &Collector) -> store::Collector {
    let package = |it: Package| store::Package {
        os: it.os,
        arch: it.arch,
        url: it.url,
        sha256: it.sha256.to_vec(),
        signature: it.signature,
    };
    store::Collector {
        version: collector.version.to_string(),
        packages: collector.packages.iter().cloned().map(package).collect(),
    }
}

/// A stored rule; none when it is one of a newer version.
pub fn policy(stored: &store::Policy) -> Option<Policy> {
    let only = match stored.only.as_str() {
        "" => None,
        only => Some(Selector::parse(only).ok()?),
    };
    let rule = match stored.rule.clone()? {
        store::policy::Rule::Require(rule) => Rule::RequireProcessor {
            pipeline: rule.pipeline,
            processor: rule.processor,
        },
        store::policy::Rule::Forbid(rule) => Rule::ForbidComponent {
            kind: otelconfig::read::model::Kind::of_section(&format!("{}s", rule.kind))?,
            component: rule.component,
        },
    };
    Some(Policy { rule, only })
}

/// And back.
pub fn policy_to_store(policy: &Policy) -> store::Policy {
    let Policy { rule, only } = policy;
    let rule = match rule {
        Rule::RequireProcessor {
            pipeline,
            processor,
        } => store::policy::Rule::Require(store::RequireProcessor {
            pipeline: pipeline.clone(),
            processor: processor.clone(),
        }),
        Rule::ForbidComponent { kind, component } => {
            store::policy::Rule::Forbid(store::ForbidComponent {
                kind: kind.to_string(),
                component: component.clone(),
            })
        }
    };
    let only = only.as_ref().map(Selector::to_string);
    store::Policy {
        rule: Some(rule),
        only: only.unwrap_or_default(),
    }
}

/// A family's settings; those of a family that says nothing are the defaults.
pub fn settings(stored: Option<&store::FamilySettings>) -> Settings {
    let Some(store::FamilySettings {
        owner_change_auto,
        drift_re_offer,
        versions,
        missing_blocks,
        identity,
        telemetry,
        durability_directory,
        may_drop,
        declined,
    }) = stored
    else {
        return Settings::default();
    };
    Settings {
        owner_change: match owner_change_auto {
            true => OwnerChange::Auto,
            false => OwnerChange::Ask,
        },
        drift: match drift_re_offer {
            true => drift::Policy::ReOffer,
            false => drift::Policy::Report,
        },
        versions: versions.as_ref().map(version_policy).unwrap_or_default(),
        missing: match missing_blocks {
            true => components::Policy::Block,
            false => components::Policy::Exclude,
        },
        identity: identity.clone(),
        telemetry: telemetry.as_ref().map(telemetry_from_store).map(Box::new),
        durability: (!durability_directory.is_empty()).then(|| Durability {
            directory: durability_directory.clone(),
        }),
        may_drop: Shares(may_drop.clone()),
        declined: declined.unwrap_or_default(),
    }
}

/// What a family does by itself now. Without a stable revision, before the first one or once it is deactivated, that is
/// what families do that say nothing.
pub fn settings_in_force(family: &store::Family) -> Settings {
    match family.stable {
        0 => Settings::default(),
        _ => settings(family.settings.as_ref()),
    }
}

/// What a revision says of it; what its family has, for one from before revisions had settings.
pub fn revision_settings(family: &store::Family, revision: &store::Revision) -> Settings {
    let own = revision.settings.as_ref();
    settings(own.or(family.settings.as_ref()))
}

/// And back; none for the defaults.
pub fn settings_to_store(settings: &Settings) -> Option<store::FamilySettings> {
    let Settings {
        owner_change,
        drift,
        versions,
        missing,
        identity,
        telemetry,
        durability,
        may_drop,
        declined,
    } = settings;
    (*settings != Settings::default()).then(|| store::FamilySettings {
        owner_change_auto: *owner_change == OwnerChange::Auto,
        drift_re_offer: *drift == drift::Policy::ReOffer,
        versions: version_policy_to_store(versions),
        missing_blocks: *missing == components::Policy::Block,
        identity: identity.clone(),
        telemetry: telemetry.as_deref().map(telemetry_to_store),
        durability_directory: durability
            .as_ref()
            .map(|it| it.directory.clone())
            .unwrap_or_default(),
        may_drop: may_drop.0.clone(),
        declined: Some(*declined).filter(|it| *it != Declined::default()),
    })
}

fn telemetry_from_store(stored: &store::Telemetry) -> Telemetry {
    let store::Telemetry {
        interval_ms,
        endpoint,
        token_env,
        ca_file,
        cert_file,
        key_file,
        may_drop,
        errors,
        bytes,
        no_bytes,
    } = stored.clone();
    let given = |text: String| (!text.is_empty()).then_some(text);
    Telemetry {
        interval_ms,
        endpoint: given(endpoint),
        token_env: given(token_env),
        ca_file: given(ca_file),
        cert_file: given(cert_file),
        key_file: given(key_file),
        may_drop,
        errors,
        bytes,
        no_bytes,
    }
}

fn telemetry_to_store(telemetry: &Telemetry) -> store::Telemetry {
    let Telemetry {
        interval_ms,
        endpoint,
        token_env,
        ca_file,
        cert_file,
        key_file,
        may_drop,
        errors,
        bytes,
        no_bytes,
    } = telemetry.clone();
    store::Telemetry {
        interval_ms,
        endpoint: endpoint.unwrap_or_default(),
        token_env: token_env.unwrap_or_default(),
        ca_file: ca_file.unwrap_or_default(),
        cert_file: cert_file.unwrap_or_default(),
        key_file: key_file.unwrap_or_default(),
        may_drop,
        errors,
        bytes,
        no_bytes,
    }
}

fn version_policy(stored: &store::VersionPolicy) -> versions::Policy {
    let store::VersionPolicy {
        from,
        below,
        behind_max,
        limits_behind,
    } = stored;
    versions::Policy {
        from: Version::parse(from),
        below: Version::parse(below),
        behind_max: limits_behind.then_some(u64::from(*behind_max)),
    }
}

fn version_policy_to_store(policy: &versions::Policy) -> Option<store::VersionPolicy> {
    let versions::Policy {
        from,
        below,
        behind_max,
    } = policy;
    let text = |version: &Option<Version>| version.as_ref().map(Version::to_string);
    (*policy != versions::Policy::default()).then(|| store::VersionPolicy {
        from: text(from).unwrap_or_default(),
        below: text(below).unwrap_or_default(),
        behind_max: u32::try_from(behind_max.unwrap_or(0)).unwrap_or(u32::MAX),
        limits_behind: behind_max.is_some(),
    })
}

/// The stored budget.
pub fn budget(stored: &store::Budget) -> Budget {
    let store::Budget {
        label,
        size: ordinary,
        urgent,
        source: _,
    } = stored;
    let default = Budget::default();
    Budget {
        label: label.clone(),
        size: size(ordinary.as_ref()).unwrap_or(default.size),
        urgent: size(urgent.as_ref()).unwrap_or(default.urgent),
    }
}

/// And back.
pub fn budget_to_store(budget: &Budget) -> store::Budget {
    let Budget {
        label,
        size,
        urgent,
    } = budget;
    store::Budget {
        label: label.clone(),
        size: Some(size_to_store(*size)),
        urgent: Some(size_to_store(*urgent)),
        source: String::new(),
    }
}

fn size(stored: Option<&store::Size>) -> Option<Size> {
    match stored?.size.as_ref()? {
        store::size::Size::Count(count) => Some(Size::Count(*count)),
        store::size::Size::PercentMilli(percent) => Some(Size::Percent(*percent)),
    }
}

fn size_to_store(size: Size) -> store::Size {
    let size = match size {
        Size::Count(count) => store::size::Size::Count(count),
        Size::Percent(percent) => store::size::Size::PercentMilli(percent),
    };
    store::Size { size: Some(size) }
}

/// A stored plan.
pub fn plan_spec(stored: &store::Plan) -> PlanSpec {
    let store::Plan {
        name: _,
        waves,
        on_stop,
        interleave,
        drain_timeout_ms,
        urgent,
        source: _,
    } = stored;
    let on_stop = match on_stop.as_str() {
        "hold" => OnStop::Hold,
        "roll-back-wave" => OnStop::RollBackWave,
        "roll-back-all" => OnStop::RollBackAll,
        _ => OnStop::Default,
    };
    PlanSpec {
        waves: waves.iter().map(wave).collect(),
        on_stop,
        interleave: *interleave,
        drain_timeout_ms: *drain_timeout_ms,
        urgent: *urgent,
    }
}

fn check(stored: &store::Check) -> CheckSpec {
    let text = || stored.text.clone();
    let check = match stored.kind.as_str() {
        "converged" => Check::Converged,
        "healthy" => Check::Healthy,
        "no restart loop" => Check::NoRestartLoop,
        "flow" => Check::Flow,
        "resource regression" => Check::Resources,
        "promote" => Check::Promote,
        "promql" => Check::PromQl(text()),
        "webhook" => Check::Webhook(text()),
        "person" => Check::Manual(text()),
        kind => Check::Unknown {
            kind: kind.to_owned(),
            text: text(),
        },
    };
    CheckSpec {
        check,
        observe: stored.observe,
    }
}

fn check_to_store(spec: &CheckSpec) -> store::Check {
    let name = spec.check.name();
    let (kind, text) = match &spec.check {
        Check::PromQl(text) | Check::Webhook(text) | Check::Manual(text) => (name, text.clone()),
        Check::Unknown { kind, text } => (kind.as_str(), text.clone()),
        _ => (name, String::new()),
    };
    store::Check {
        kind: kind.to_owned(),
        text,
        observe: spec.observe,
    }
}

fn wave(stored: &store::Wave) -> WaveSpec {
    let store::Wave {
        size: stored_size,
        soak_ms,
        gate,
        max_in_flight,
        selector,
        zone,
        max_unreachable,
        unreachable_ms,
        deadline_ms,
        group_by,
    } = stored;
    let gate = gate.as_ref().map_or_else(Gate::default, |g| Gate {
        success: g.success_percent_milli,
        max_failures: size(g.max_failures.as_ref()),
        min_sample: g.min_sample.into(),
        checks: match g.checks.as_slice() {
            [] => Gate::default().checks,
            checks => checks.iter().map(check).collect(),
        },
    });
    WaveSpec {
        size: size(stored_size.as_ref()).unwrap_or(Size::Percent(WHOLE)),
        selector: (!selector.is_empty()).then(|| Selector::from_stored(selector)),
        zone: Some(zone.clone()).filter(|zone| !zone.is_empty()),
        group_by: Some(group_by.clone()).filter(|key| !key.is_empty()),
        soak_ms: *soak_ms,
        max_in_flight: *max_in_flight,
        max_unreachable: size(max_unreachable.as_ref()),
        unreachable_ms: *unreachable_ms,
        deadline_ms: Some(*deadline_ms).filter(|ms| *ms > 0),
        gate,
    }
}

fn wave_to_store(wave: &WaveSpec) -> store::Wave {
    let WaveSpec {
        size,
        selector,
        zone,
        soak_ms,
        max_in_flight,
        max_unreachable,
        unreachable_ms,
        deadline_ms,
        gate,
        group_by,
    } = wave;
    let Gate {
        success,
        max_failures,
        min_sample,
        checks,
    } = gate;
    store::Wave {
        size: Some(size_to_store(*size)),
        selector: selector
            .as_ref()
            .map(Selector::to_string)
            .unwrap_or_default(),
        zone: zone.clone().unwrap_or_default(),
        group_by: group_by.clone().unwrap_or_default(),
        soak_ms: *soak_ms,
        max_in_flight: *max_in_flight,
        max_unreachable: max_unreachable.map(size_to_store),
        unreachable_ms: *unreachable_ms,
        deadline_ms: deadline_ms.unwrap_or(0),
        gate: Some(store::Gate {
            success_percent_milli: *success,
            max_failures: max_failures.map(size_to_store),
            min_sample: u32::try_from(*min_sample).unwrap_or(u32::MAX),
            checks: checks.iter().map(check_to_store).collect(),
        }),
    }
}

/// The stored form of a plan, under this name.
pub fn plan_to_store(name: &str, plan: &PlanSpec) -> store::Plan {
    let PlanSpec {
        waves,
        on_stop,
        interleave,
        drain_timeout_ms,
        urgent,
    } = plan;
    let on_stop = match on_stop {
        OnStop::Default => "",
        OnStop::Hold => "hold",
        OnStop::RollBackWave => "roll-back-wave",
        OnStop::RollBackAll => "roll-back-all",
    };
    store::Plan {
        name: name.to_owned(),
        waves: waves.iter().map(wave_to_store).collect(),
        on_stop: on_stop.to_owned(),
        interleave: *interleave,
        drain_timeout_ms: *drain_timeout_ms,
        urgent: *urgent,
        source: String::new(),
    }
}

/// State in the domain's words; a value of a newer version stands still.
pub fn rollout_state(stored: RolloutState) -> State {
    match stored {
        RolloutState::Planned => State::Planned,
        RolloutState::AwaitingApproval => State::AwaitingApproval,
        RolloutState::Running => State::Running,
        RolloutState::Paused | RolloutState::Unspecified => State::Paused,
        RolloutState::Halted => State::Halted,
        RolloutState::RollingBack => State::RollingBack,
        RolloutState::RolledBack => State::RolledBack,
        RolloutState::Completed => State::Completed,
        RolloutState::Aborted => State::Aborted,
        RolloutState::Superseded => State::Superseded,
    }
}

/// And back.
pub fn stored_rollout_state(state: State) -> RolloutState {
    match state {
        State::Planned => RolloutState::Planned,
        State::AwaitingApproval => RolloutState::AwaitingApproval,
        State::Running => RolloutState::Running,
        State::Paused => RolloutState::Paused,
        State::Halted => RolloutState::Halted,
        State::RollingBack => RolloutState::RollingBack,
        State::RolledBack => RolloutState::RolledBack,
        State::Completed => RolloutState::Completed,
        State::Aborted => RolloutState::Aborted,
        State::Superseded => RolloutState::Superseded,
    }
}

/// A stored rollback in the domain's words.
pub fn rollback(stored: &store::RollBack) -> Rollback {
    let store::RollBack {
        all,
        role,
        wave,
        open_roles,
        halted,
    } = stored;
    Rollback {
        scope: match all {
            true => Scope::All,
            false => Scope::Wave {
                role: role.clone(),
                wave: *wave,
            },
        },
        open_roles: open_roles.clone(),
        halted: *halted,
    }
}

fn forgiven(stored: &store::RoleProgress) -> Vec<AcceptedFailures> {
    let at = |counts: &[u64], wave: usize| counts.get(wave).copied().unwrap_or_default();
    let waves = stored.forgiven.iter().enumerate();
    let waves = waves.map(|(wave, failures)| AcceptedFailures {
        failures: *failures,
        harmful: at(&stored.forgiven_spreading, wave),
        loops: at(&stored.forgiven_loops, wave),
        drifted: at(&stored.forgiven_drifted, wave),
    });
    waves.collect()
}

/// Writes down what is forgiven of a role's waves.
pub fn forgive(stored: &mut store::RoleProgress, waves: &[AcceptedFailures]) {
    stored.forgiven = waves.iter().map(|wave| wave.failures).collect();
    stored.forgiven_spreading = waves.iter().map(|wave| wave.harmful).collect();
    stored.forgiven_loops = waves.iter().map(|wave| wave.loops).collect();
    stored.forgiven_drifted = waves.iter().map(|wave| wave.drifted).collect();
}

/// The roles of a revision, as far as their places go.
pub fn outlines(revision: &store::Revision) -> Vec<Outline<'_>> {
    let roles = revision.roles.iter();
    let outlines = roles.map(|role| Outline {
        name: &role.name,
        selector: &role.selector,
        after: &role.after,
    });
    outlines.collect()
}

/// By name, after which roles each role of a revision goes; `left`: on the way back from that one.
pub fn order(
    revision: &store::Revision,
    left: Option<&store::Revision>,
) -> BTreeMap<String, Vec<String>> {
    let roles = outlines(revision);
    match left {
        Some(left) => order_back(&outlines(left), &roles),
        None => {
            let order = roles.iter().map(|r| (r.name.to_owned(), r.after.to_vec()));
            order.collect()
        }
    }
}

/// A stored rollout, for [`fleet::rollout::plan`].
pub fn rollout(stored: &store::Rollout, mut after: impl FnMut(&str) -> Vec<String>) -> Rollout {
    let mut progress = |r: &store::RoleProgress| RoleProgress {
        name: r.role.clone(),
        after: after(&r.role),
        wave_ends: r.wave_ends.clone(),
        wave_specs: r.wave_specs.clone(),
        open_waves: r.open_waves,
        continue_at: r.continue_at,
        soaked_ms: r.soaked_ms,
        clock: Clock {
            open_ms: r.open_ms,
            quiet_ms: r.quiet_ms,
            outcomes: r.outcomes,
        },
        done: r.done,
        accepted: forgiven(r),
        accepted_untested: r.accepted_untested,
    };
    let plan = stored.plan.as_ref().map_or_else(default_plan, plan_spec);
    let plan = match stored.flow_by_default {
        true => plan.with_flow(stored.back && !stored.parent.is_empty()),
        false => plan,
    };
    Rollout {
        state: rollout_state(stored.state()),
        direction: match stored.back {
            false => Direction::Forward,
            true => Direction::Back,
        },
        plan: match stored.checks_leaks {
            true => plan.with_leaks(stored.back),
            false => plan,
        },
        roles: stored.roles.iter().map(&mut progress).collect(),
        rollback: stored.roll_back.as_ref().map(rollback),
        inconclusive_ms: stored.inconclusive_ms,
        held: stored.held_by_person,
    }
}

/// A stored pin; none when it is one of a newer version.
pub fn pin(stored: &store::Pin) -> Option<Pin> {
    let store::Pin {
        name,
        family,
        uid,
        selector,
        revision,
        reason,
        owner,
        until_ms,
        created_by: _,
        created_ms: _,
        ended: _,
        predecessors: _,
        earlier_forms,
    } = stored;
    let target = match uid.as_slice() {
        [] => PinTarget::Selected(Selector::parse(selector).ok()?),
        uid => PinTarget::Agent(uid.try_into().ok()?),
    };
    Some(Pin {
        name: name.clone(),
        held: SnapshotPin {
            family: family.clone(),
            target,
            revision: RevisionNumber(*revision),
            earlier_forms: earlier_forms.iter().copied().map(RevisionNumber).collect(),
        },
        reason: reason.clone(),
        owner: owner.clone(),
        until_ms: *until_ms,
    })
}

/// A stored approval.
pub fn approval(stored: &store::Approval) -> Approval {
    Approval {
        by: stored.by.clone(),
        revision: digest(&stored.revision),
        plan: digest(&stored.plan),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_come_back_as_they_were_stored() {
        let all = Settings {
            owner_change: OwnerChange::Auto,
            drift: drift::Policy::ReOffer,
            versions: versions::Policy {
                from: Version::parse("0.150"),
                below: Version::parse("0.160.1-rc1"),
                behind_max: Some(0),
            },
            missing: components::Policy::Block,
            identity: vec!["k8s.pod.name".to_owned()],
            durability: Some(Durability {
                directory: "/data".into(),
            }),
            telemetry: Some(Box::new(Telemetry {
                ca_file: Some("/etc/ca.pem".to_owned()),
                may_drop: BTreeMap::from([("agent".to_owned(), 90_000)]),
                no_bytes: true,
                ..Telemetry::default()
            })),
            may_drop: Shares([("agent/filter".to_owned(), 50_000)].into()),
            declined: Declined {
                errors: true,
                ..Declined::default()
            },
        };
        assert_eq!(settings(settings_to_store(&all).as_ref()), all);
        assert_eq!(settings_to_store(&Settings::default()), None);
        assert_eq!(settings(None), Settings::default());
    }

    #[test]
    fn a_budget_comes_back_as_it_was_stored() {
        let counted = Budget {
            label: "cluster".to_owned(),
            size: Size::Count(3),
            urgent: Size::Percent(40_000),
        };
        assert_eq!(budget(&budget_to_store(&counted)), counted);
    }
}
