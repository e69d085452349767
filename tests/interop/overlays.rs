//! One overlay takes three teams' collectors from leaking to a verified certificate, and the teams cannot undo it.

use std::sync::PoisonError;

use serde_json::json;

use crate::fleet::{STARTING, arrives, ended};
use crate::leak_tests::shipped_overlay;
use crate::logs::{self, PERSONAL, Sink};
use crate::peers::{Supervisor, programs};
use crate::site::Site;

const OVERLAY: &str = "overlay/mask-emails";

/// Each family with its pipelines.
const FAMILIES: [(&str, &str); 3] = [
    ("web", "logs: {receivers: [otlp], processors: [transform/edition, batch], exporters: [file]},
             traces: {receivers: [otlp], exporters: [debug]}"),
    ("billing", "logs/in: {receivers: [otlp], exporters: [forward]},
                 logs/out: {receivers: [forward], processors: [transform/edition], exporters: [file]}"),
    ("search", "logs: {receivers: [otlp], processors: [transform/copy, transform/edition], exporters: [file]},
                metrics: {receivers: [otlp], exporters: [debug]}"),
];

/// A collector with the family that is named after it.
struct Team<'a> {
    site: &'a Site,
    supervisor: Supervisor,
    pipelines: &'static str,
    sink: Sink,
}

#[test]
fn one_overlay_masks_three_families_and_stays_in_place() {
    let otelcol = programs().join("otelcol-test");
    let site = Site::with(&["--otelcol", otelcol.to_str().unwrap()]);
    let teams = start(&site);
    std::thread::scope(|scope| {
        for (team, precedence) in teams.iter().zip(1..) {
            scope.spawn(move || {
                team.deliver(team.name(), precedence, "first", &[]);
                assert!(team.exports("before", "first").contains(PERSONAL[0]));
            });
        }
    });

    an_overlay_that_leaks_cannot_start(&site);
    fix_and_prove(&site);
    for team in &teams {
        team.is_masked("after", "first");
    }

    let [web, billing, search] = &teams;
    std::thread::scope(|scope| {
        scope.spawn(|| {
            web.deliver("web", 1, "second", &[]);
            web.is_masked("revised", "second");
            // Revision 1 is from before the overlay.
            complete(&site, &["rollout", "back", "web", "1"]);
            web.is_masked("back", "first");
        });
        scope.spawn(|| {
            site.cli.ok(&["adopt", "billing", "--source", "git"]);
            billing.deliver("billing", 2, "synced", &["--source", "git"]);
            billing.is_masked("synced", "synced");
        });
        scope.spawn(|| {
            search.deliver("successor", 10, "taken", &[]);
            assert_eq!(site.agent("search")["agent"]["family"], "successor");
            search.is_masked("taken", "taken");
        });
    });
    site.cli.ok(&["compliance"]);
    teams.iter().for_each(|team| team.supervisor.interrupt());
}

fn start(site: &Site) -> [Team<'_>; 3] {
    let _turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
    let teams = FAMILIES.map(|(name, pipelines)| {
        let sink = Sink::new(site.home.path().join(format!("{name}.jsonl")));
        let env = vec![("EXPORT_FILE", sink.path().display().to_string())];
        Team {
            site,
            // The server runs leak tests on the same cores while these collectors restart.
            supervisor: site.spawn(name, &["--apply-timeout=10s"], env),
            pipelines,
            sink,
        }
    });
    teams
        .iter()
        .for_each(|team| arrives(&site.cli, team.name()));
    teams
}

fn an_overlay_that_leaks_cannot_start(site: &Site) {
    let spec = json!({
        "config": "processors: {redaction/empty: {allow_all_keys: true}}",
        "insert": [{"processor": "redaction/empty"}],
        "tests": [{"neverExports": PERSONAL[0]}],
    });
    let overlay = json!({"apiVersion": "muster/v1", "kind": "Overlay", "metadata": {"name": "weak"}, "spec": spec});
    let mistyped = overlay
        .to_string()
        .replace("allow_all_keys", "allow_all_keyz");
    let refused = site
        .cli
        .run(&["apply", "-f", &site.file("mistyped.yaml", &mistyped)]);
    assert!(
        refused.code != 0 && refused.stderr.contains("allow_all_keyz"),
        "{refused:#?}"
    );
    site.cli
        .ok(&["apply", "-f", &site.file("weak.yaml", &overlay.to_string())]);
    let refused = site
        .cli
        .run(&["rollout", "start", "overlay/weak", "--plan", "all", "--yes"]);
    assert_eq!(refused.code, 4, "{refused:#?}");
    assert!(
        refused
            .stderr
            .contains("the leak test of overlay/weak failed"),
        "{refused:#?}"
    );
}

/// One file and three commands. The export verifies the certificate.
fn fix_and_prove(site: &Site) {
    let (document, page) = (site.file("proof.json", ""), site.file("proof.html", ""));
    site.cli.apply(&shipped_overlay());
    complete(site, &["rollout", "start", OVERLAY]);
    let exported = site.cli.run(&[
        "rollout",
        "certificate",
        OVERLAY,
        "--json",
        &document,
        "--html",
        &page,
    ]);
    assert!(
        exported.code == 0 && exported.stderr.contains("verified"),
        "{exported:#?}"
    );

    let document = std::fs::read_to_string(document).unwrap();
    assert_eq!(
        document
            .matches(&format!(
                "otelcol-test version {}",
                crate::peers::collector_version()
            ))
            .count(),
        3,
        "{document}"
    );
    let page = std::fs::read_to_string(page).unwrap();
    for part in [
        "web",
        "billing",
        "search",
        "redaction/mask-emails",
        "span.link.attributes",
    ] {
        assert!(page.contains(part), "{part} is not in {page}");
    }
}

fn complete(site: &Site, command: &[&str]) {
    ended(
        &site.cli,
        &[command, &["--plan", "all", "--yes", "--wait"]].concat(),
    )
    .completed();
}

impl Team<'_> {
    fn name(&self) -> &str {
        &self.supervisor.name
    }

    /// Applies and rolls out a family for this collector, whose config adds `edition` to each record.
    fn deliver(&self, family: &str, precedence: u32, edition: &str, options: &[&str]) {
        let config = format!(
            r#"
receivers: {{otlp: {{protocols: {{http: {{endpoint: "${{env:AGENT_OTLP_ENDPOINT}}"}}}}}}}}
processors:
  batch: {{timeout: 50ms}}
  transform/copy: {{log_statements: ['set(log.event_name, log.attributes["user"])']}}
  transform/edition: {{log_statements: ['set(log.attributes["edition"], "edition-{edition}")']}}
connectors: {{forward: {{}}}}
exporters: {{debug: {{}}, file: {{path: "${{env:EXPORT_FILE}}", append: true, flush_interval: 50ms}}}}
service: {{pipelines: {{{}}}}}
"#,
            self.pipelines
        );
        let role = json!({"name": "agent", "selector": format!("host.name = {}", self.name()), "config": config});
        let spec = json!({"precedence": precedence, "telemetry": false, "roles": [role]});
        let manifest = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": family}, "spec": spec});
        let file = self
            .site
            .file(&format!("{family}.yaml"), &manifest.to_string());
        self.site
            .cli
            .ok(&[&["apply", "-f", &file], options].concat());
        complete(self.site, &["rollout", "start", family, "--reach", "1"]);
    }

    /// Sends a record with an email address, and returns what this edition of the config exported.
    fn exports(&self, mark: &str, edition: &str) -> String {
        let offset = self.sink.len();
        logs::send(self.supervisor.otlp, mark);
        let exported = self.sink.after(offset, &[mark.to_owned()]);
        assert!(
            exported.contains(&format!("edition-{edition}")),
            "{exported}"
        );
        exported
    }

    fn is_masked(&self, mark: &str, edition: &str) {
        let exported = self.exports(mark, edition);
        assert!(
            exported.contains("****") && !exported.contains(PERSONAL[0]),
            "{}: {exported}",
            self.name()
        );
    }
}
