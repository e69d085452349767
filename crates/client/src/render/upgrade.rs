//! Collector versions: the result of `muster upgrade check`, a role's packages, and their progress in a rollout.

use comfy_table::Cell;
use itertools::Itertools;
use otelconfig::add::variables::row_names;
use proto::api::{self, Readiness};

use crate::render::table::table;
use crate::render::text::{assignment, clean, or_dash, plural, short, thousands};
use crate::render::{Style, Tone};

/// `-o wide` lists every version of a role.
const VERSIONS_WIDTH: usize = 50;

pub fn report(report: &api::UpgradeReadiness, style: &Style) -> String {
    let Some(binary) = report
        .candidate
        .as_ref()
        .filter(|_| !report.roles.is_empty())
    else {
        return String::new();
    };
    let mut roles: Vec<_> = report.roles.iter().collect();
    roles.sort_by_key(|role| std::cmp::Reverse(role.readiness));
    let row = |role: &&api::RoleReadiness| -> Vec<Cell> {
        let (tone, result) = result(role.readiness());
        let of_collectors = |text| if role.bridge { "-".to_owned() } else { text };
        vec![
            name(role).into(),
            style.cell(tone, result),
            thousands(role.agents).into(),
            of_collectors(thousands(role.behind)).into(),
            of_collectors(style.fit(versions(&role.versions), VERSIONS_WIDTH)).into(),
        ]
    };
    let headers = ["ROLE", "RESULT", ">AGENTS", ">BEHIND", "VERSIONS"];
    let problems = |wanted: Readiness| -> String {
        let of_role = |role: &&api::RoleReadiness| -> String {
            let problems = role.problems.iter().filter(|it| it.readiness() == wanted);
            problems.map(|it| problem(role, it)).collect()
        };
        roles.iter().map(of_role).collect()
    };
    let deprecations = roles.iter().flat_map(|role| {
        let line = |it: &String| format!("{}: {}\n", name(role), clean(it));
        role.deprecations.iter().map(line)
    });
    let unassigned = match report.unassigned.iter().map(|it| it.agents).sum() {
        0 => String::new(),
        agents => format!("{} without a stable role\n", plural(agents, "agent")),
    };
    let sections = [
        ("Blocked", problems(Readiness::Blocked)),
        ("Unknown", problems(Readiness::Unknown)),
        ("Deprecations", deprecations.collect()),
        ("Not checked", unassigned),
    ];
    format!(
        "Candidate: {} (sha256 {})\n\n{}{}",
        clean(&binary.version),
        short(&binary.sha256),
        table(&headers, roles.iter().map(row)),
        style.sections(sections)
    )
}

fn name(role: &api::RoleReadiness) -> String {
    assignment(&role.family, &role.role, role.revision)
}

fn result(readiness: Readiness) -> (Tone, &'static str) {
    match readiness {
        Readiness::Ready => (Tone::Good, "ready"),
        Readiness::Blocked => (Tone::Bad, "blocked"),
        Readiness::Unknown => (Tone::InProgress, "unknown"),
        Readiness::Pending | Readiness::Unspecified => (Tone::Quiet, "not tried"),
    }
}

fn versions(counts: &[api::VersionCount]) -> String {
    let one = |it: &api::VersionCount| {
        let version = Some(it.version.as_str()).filter(|it| !it.is_empty());
        format!(
            "{} ({})",
            version.unwrap_or("unknown"),
            thousands(it.agents)
        )
    };
    or_dash(&counts.iter().map(one).join(", "))
}

fn problem(role: &api::RoleReadiness, problem: &api::UpgradeProblem) -> String {
    let keys: Vec<&str> = problem.rows.iter().map(String::as_str).collect();
    let rows = match keys.is_empty() {
        true => String::new(),
        false => format!(" in {}", row_names(&keys)),
    };
    let agents = plural(problem.agents, "agent");
    let line = format!("{}, {agents}{rows}: {}", name(role), problem.message);
    clean(&line) + "\n"
}

/// A role's version, then one line for each package.
pub fn collector(collector: &api::RoleCollector) -> String {
    let line = |it: &api::CollectorPackage| {
        let signed = if it.signed { ", signed" } else { "" };
        let (platform, hash) = (format!("{}/{}", it.os, it.arch), short(&it.sha256));
        clean(&format!("  {platform}: {} (sha256 {hash}{signed})", it.url)) + "\n"
    };
    let packages: String = collector.packages.iter().map(line).collect();
    format!("collector {}\n{packages}", clean(&collector.version))
}

/// For example `packages: 3 downloading (40%), 1 installing`.
pub fn progress(progress: &api::PackageProgress) -> String {
    let downloading = format!("downloading ({}%)", progress.download_percent);
    let counts = [
        (progress.offered, "offered"),
        (progress.downloading, &downloading),
        (progress.installing, "installing"),
    ];
    let counts = counts.into_iter().filter(|(agents, _)| *agents > 0);
    let mut parts = counts.map(|(agents, what)| format!("{} {what}", thousands(agents)));
    format!("packages: {}", parts.join(", "))
}
