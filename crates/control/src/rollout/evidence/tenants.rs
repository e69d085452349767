//! What a rollout changes in a role's tenants, for the gate.

use fleet::evidence::tenants::{Rules, Step};
use otelconfig::read::model::Kind;
use partition::control::tenants::{tenants_of, version_of};
use proto::store::{self, TenantVersion};

fn grants<'r>(revision: &'r store::Revision, role: &str) -> Option<&'r store::Tenancy> {
    revision
        .roles
        .iter()
        .find(|it| it.name == role)?
        .tenants
        .as_ref()
}

/// `new_keys` are the exporters that get another version of a secret.
pub(super) fn rules(
    from: Option<&store::Revision>,
    to: &store::Revision,
    role: &str,
    is_train: bool,
    new_keys: &[String],
) -> Rules {
    let (Some(now), mut rules) = (grants(to, role), Rules::default()) else {
        return Rules::default();
    };

    // A tenant's change cannot alter what is routed.
    if let Some(before) = from
        .and_then(|it| grants(it, role))
        .filter(|it| !is_train && it.pipelines == now.pipelines)
    {
        let kept = now
            .grants
            .iter()
            .filter(|(team, it)| before.grants.get(*team) == Some(it));
        rules.routed = kept.map(|(team, _)| team.clone()).collect();
    }

    for version in tenants_of(to) {
        let before = from.and_then(|it| version_of(it, &version.team));
        for (at, stored) in version.steps.iter().enumerate() {
            let step = proto::tenant_step(stored);
            for kind in [Kind::Processor, Kind::Exporter] {
                for id in step.ids(&version.team, kind) {
                    let rule = Step {
                        team: version.team.clone(),
                        name: stored.name.clone(),
                        may_drop: f64::from(stored.may_drop) / 100.0,
                        is_changed: is_train && is_new(before, version, at)
                            || new_keys.contains(&id),
                    };
                    rules.steps.insert(id, rule);
                }
            }
        }
    }
    rules
}

/// An undo is not judged, since it must always be possible.
fn is_new(before: Option<&TenantVersion>, version: &TenantVersion, step: usize) -> bool {
    before.is_none_or(|it| it.number < version.number && !it.steps.contains(&version.steps[step]))
}
