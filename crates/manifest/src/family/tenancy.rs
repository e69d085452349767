//! `tenants` of a role: what it grants to teams.

use std::collections::BTreeMap;

use otelconfig::add::tenant::{self, DEFAULT_EVERY_MS, GRANTS_MAX, Grant, Intakes, Tenancy};
use otelconfig::add::{addon, overlay};
use otelconfig::family::{Role, check_name};
use otelconfig::value::{Map, Value};
use state::partition::merged_config;

use crate::duration_text;
use crate::fields::{given, text, texts};
use crate::reader::{Reader, join};
use crate::scalar::duration;

pub const KEY: &str = "tenants";

pub(super) fn read(role: &Map, at: &str, reader: &mut Reader) -> Option<Tenancy> {
    let at = &join(at, KEY);
    let fields = reader.map(role.get(KEY)?, at)?;
    reader.known(fields, at, &["plan", "every", "pipelines", "grants"]);

    let (written, at_grants) = (reader.field(fields, at, "grants")?, join(at, "grants"));
    if !(1..=GRANTS_MAX).contains(&written.len()) {
        reader.mistake(at_grants, format!("must name 1 to {GRANTS_MAX} teams"));
        return None;
    }
    let read = |(team, value): (&String, _)| {
        Some((
            team.clone(),
            grant(team, value, &join(&at_grants, team), reader)?,
        ))
    };
    let grants = BTreeMap::from_iter(written.iter().filter_map(read));
    if let Some(overlap) = tenant::overlap(&grants) {
        reader.mistake(at_grants, overlap);
    }

    Some(Tenancy {
        plan: reader
            .optional(fields, at, "plan")
            .filter(|it| it != "default")
            .unwrap_or_default(),
        every_ms: duration(fields, at, "every", reader).unwrap_or(DEFAULT_EVERY_MS),
        pipelines: reader.words(fields, at, "pipelines"),
        grants,
    })
}

fn grant(team: &str, value: &Value, at: &str, reader: &mut Reader) -> Option<Grant> {
    if let Err(error) = check_name("team", team) {
        reader.mistake_in(at, error.to_string());
    }
    let fields = reader.map(value, at)?;
    reader.known(fields, at, &["namespaces", "paths"]);

    let grant = Grant {
        namespaces: reader.words(fields, at, "namespaces"),
        paths: reader.words(fields, at, "paths"),
    };
    grant.check().map_err(|why| reader.mistake(at, why)).ok()?;
    Some(grant)
}

/// `None` if the role grants nothing, or its config does not parse.
pub fn intakes(role: &Role) -> Option<Result<Intakes, String>> {
    let named = &role.tenants.as_ref()?.pipelines;
    let mut files = role.config.clone();
    files.retain(|key, _| !overlay::is_file(key));

    let own = merged_config(&addon::with(&files, &[]))?;
    Some(Intakes::of(&own, &merged_config(&files)?, named))
}

/// Checks what needs the configs of a role, or the other roles.
pub(super) fn check(roles: &[Role], reader: &mut Reader) {
    for (i, role) in roles.iter().enumerate() {
        // The flow check leaves components with such a name to their tenants.
        if role
            .config
            .values()
            .any(|it| it.body.contains(&format!("/{}", tenant::RESERVED)))
        {
            let what = format!(
                "names a component `{}…`, which is reserved for tenants: rename it",
                tenant::RESERVED
            );
            reader.mistake(format!("spec.roles[{i}]"), what);
        }

        let Some(tenancy) = &role.tenants else {
            continue;
        };
        let at = format!("spec.roles[{i}].{KEY}");
        if state::bridge::resource_keys(&role.config).is_some() {
            reader.mistake(&at, "cannot be added to the resources of an opamp-bridge");
        } else if let Some(Err(why)) = intakes(role) {
            reader.mistake(&at, why);
        }

        for other in &roles[..i] {
            let Some(earlier) = &other.tenants else {
                continue;
            };
            if (&earlier.plan, earlier.every_ms) != (&tenancy.plan, tenancy.every_ms) {
                let what = format!(
                    "has another `plan` or `every` than role {}: one rollout serves both, so make them equal",
                    other.name
                );
                reader.mistake(&at, what);
            }

            let is_in_series = role.after.contains(&other.name) || other.after.contains(&role.name);
            let shared = tenancy
                .grants
                .keys()
                .find(|it| earlier.grants.contains_key(*it));
            if let Some(team) = shared.filter(|_| is_in_series) {
                let what = format!(
                    "grants to {team}, as role {} does, so its records would pass its steps twice: grant in one role",
                    other.name
                );
                reader.mistake(&at, what);
            }
        }
    }
}

/// The field of the role.
pub fn write(tenancy: &Tenancy) -> (String, Value) {
    let Tenancy {
        plan,
        every_ms,
        pipelines,
        grants,
    } = tenancy;
    let grant = |(team, it): (&String, &Grant)| {
        let fields = [
            texts("namespaces", &it.namespaces),
            texts("paths", &it.paths),
        ];
        (
            team.clone(),
            Value::Map(fields.into_iter().flatten().collect()),
        )
    };

    let mut fields = given([
        ("plan", (!plan.is_empty()).then(|| text(plan))),
        (
            "every",
            (*every_ms != DEFAULT_EVERY_MS).then(|| text(&duration_text(*every_ms))),
        ),
        (
            "grants",
            Some(Value::Map(grants.iter().map(grant).collect())),
        ),
    ]);
    fields.extend(texts("pipelines", pipelines));
    (KEY.to_owned(), Value::Map(fields))
}
