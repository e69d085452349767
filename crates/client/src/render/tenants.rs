//! The output of `muster tenants`.

use primitives::wording::{first_few, rate};
use proto::api::{self, TenantState};

use crate::render::table::{facts, table, table_if_any};
use crate::render::text::{clean, key_values, or_dash, plural, revision};
use crate::render::{Style, Tone};

/// Without `-o wide`, the versions that are shown.
const VERSIONS_SHOWN: usize = 3;

fn state(tenant: &api::Tenant) -> (Tone, &'static str) {
    match tenant.state() {
        TenantState::Unspecified | TenantState::Unused => (Tone::Quiet, "unused"),
        TenantState::Live if tenant.live == 0 => (Tone::Quiet, "unused"),
        TenantState::Live => (Tone::Good, "live"),
        TenantState::Pending => (Tone::InProgress, "pending"),
        TenantState::RollingOut => (Tone::InProgress, "rolling out"),
        TenantState::Failed => (Tone::Bad, "failed"),
        TenantState::NotGranted => (Tone::Bad, "not granted"),
    }
}

pub fn status_line(tenant: &api::Tenant) -> String {
    clean(&format!("tenant {}: {}", tenant.name, tenant.summary))
}

pub fn list(response: &api::ListTenantsResponse, style: &Style) -> String {
    if response.tenants.is_empty() {
        return "no tenants: a family grants namespaces to teams with `tenants` in one of its roles\n".to_owned();
    }
    let row = |it: &api::Tenant| {
        let (tone, state) = state(it);
        let grant = first_few(it.namespaces.iter().chain(&it.paths), style.limit(2));
        let texts = [
            revision(it.live),
            or_dash(&grant),
            style.fit(clean(&it.summary), 70),
        ];
        let front = [
            clean(&it.name).into(),
            clean(&it.family).into(),
            style.cell(tone, state),
        ];
        front.into_iter().chain(texts.map(Into::into)).collect()
    };
    table(
        &["NAME", "FAMILY", "STATE", "LIVE", "GRANT", "LAST CHANGE"],
        response.tenants.iter().map(row),
    )
}

pub fn detail(detail: &api::TenantDetail, style: &Style) -> String {
    let tenant = detail.tenant.clone().unwrap_or_default();
    let facts = facts([
        ("Tenant", clean(&tenant.name)),
        (
            "Status",
            style.paint(state(&tenant).0, &clean(&tenant.summary)),
        ),
        ("Team", clean(&tenant.team)),
        ("Family", clean(&tenant.family)),
        ("Namespaces", clean(&tenant.namespaces.join(", "))),
        ("Paths", clean(&tenant.paths.join(", "))),
        ("Source", clean(&tenant.source)),
        ("Records on", plural(detail.agents, "agent")),
    ]);

    let balance = |it: &api::TenantBalance| {
        let rates = [it.received, it.dropped, it.kept, it.failed].map(rate);
        Vec::from_iter([clean(&it.signal)].into_iter().chain(rates))
    };
    let balances = table_if_any(
        &[
            "SIGNAL",
            ">RECEIVED",
            ">DROPPED",
            ">KEPT",
            ">LOST BY OWN BACKENDS",
        ],
        detail.balances.iter().map(balance),
    );

    let version = |it: &api::TenantVersion| {
        vec![
            revision(it.number),
            style.age(it.created_ms),
            clean(&it.author),
            or_dash(&it.steps.join(", ")),
        ]
    };
    let versions = detail
        .versions
        .iter()
        .take(style.limit(VERSIONS_SHOWN))
        .map(version);
    facts
        + &style.sections([
            ("Records a second", balances),
            ("Steps", steps(&detail.steps)),
            (
                "Versions",
                table_if_any(&["VERSION", "AGE", "AUTHOR", "STEPS"], versions),
            ),
        ])
}

fn steps(steps: &[api::TenantStep]) -> String {
    let row = |it: &api::TenantStep| {
        let problems = [
            (!it.live).then(|| "not live".to_owned()),
            (it.failed > 0.0).then(|| format!("loses {} a second", rate(it.failed))),
            (it.stalled > 0).then(|| format!("sends nothing from {}", plural(it.stalled, "agent"))),
            (!it.error.is_empty()).then(|| clean(&it.error)),
        ];
        let problems = Vec::from_iter(problems.into_iter().flatten());
        let [incoming, outgoing] = [it.incoming, it.outgoing]
            .map(|value| if it.live { rate(value) } else { "-".to_owned() });
        vec![
            clean(&it.name),
            clean(&it.recipe),
            incoming,
            outgoing,
            or_dash(&key_values(&it.answers)),
            problems.join("; "),
        ]
    };
    table_if_any(
        &["NAME", "RECIPE", ">IN/S", ">OUT/S", "ANSWERS", "NOTE"],
        steps.iter().map(row),
    )
}
