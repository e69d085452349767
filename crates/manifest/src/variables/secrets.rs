//! Redacts secret values in a family's rows.

use std::collections::BTreeSet;

use otelconfig::add::variables::{Secrets, Values, Variables, may_refer};
use otelconfig::family::Role;
use otelconfig::value::Value;
use proto::api;

use crate::FamilySpec;

/// Where these config files use variables.
pub fn secrets<'b>(bodies: impl Iterator<Item = &'b String>) -> Secrets {
    let bodies = bodies.filter(|body| may_refer(body));
    let parsed: Vec<Value> = bodies
        .filter_map(|body| proto::yaml::parse(body).ok())
        .collect();
    Secrets::of(&parsed)
}

/// The variables without the values that are secret or unused in these roles.
pub(crate) fn redacted(variables: &Variables, roles: &[Role]) -> Variables {
    redacted_by(variables, roles, Secrets::redact_with_unused)
}

fn redacted_by(
    variables: &Variables,
    roles: &[Role],
    redact: fn(&Secrets, &Values) -> Values,
) -> Variables {
    let secrets = secrets(
        roles
            .iter()
            .flat_map(|role| role.config.values())
            .map(|file| &file.body),
    );
    let row = |(key, values): (&String, &Values)| (key.clone(), redact(&secrets, values));
    Variables {
        by: variables.by.clone(),
        rows: variables.rows.iter().map(row).collect(),
        default: variables.default.as_ref().map(|it| redact(&secrets, it)),
    }
}

/// Call it before the configs are redacted, because they show which values are secret.
pub fn hide_in_spec(family: &mut FamilySpec) {
    family.variables = family
        .variables
        .as_ref()
        .map(|it| redacted(it, &family.roles));
}

/// As [`hide_in_spec`].
pub fn hide_in_revision(revision: &mut api::Revision) {
    let Some(variables) = &mut revision.variables else {
        return;
    };
    let secrets = secrets(
        revision
            .roles
            .iter()
            .flat_map(|role| &role.config)
            .map(|file| &file.body),
    );
    for row in variables.rows.iter_mut().chain(&mut variables.default_row) {
        row.values = secrets.redact_with_unused(&row.values);
    }
}

/// Names the variables that have literal secrets, never their values.
pub fn secret_warning(family: &FamilySpec) -> Option<String> {
    let written = family.variables.as_ref()?;
    let shown = redacted_by(written, &family.roles, Secrets::redact);
    let rows = written.all().zip(shown.all());
    let cells = rows.flat_map(|((_, written), (_, shown))| written.iter().zip(shown.values()));
    let hidden = cells.filter(|((_, written), shown)| written != shown);
    let names: BTreeSet<String> = hidden.map(|((name, _), _)| format!("`{name}`")).collect();
    (!names.is_empty()).then(|| {
        format!(
            "literal secret in the variable {} is stored unencrypted: use ${{env:NAME}} or ${{file:PATH}} as its value",
            Vec::from_iter(names).join(", ")
        )
    })
}
