use otelconfig::add::addon::Set;
use otelconfig::add::overlay::Overlay;
use otelconfig::family::{ConfigMap, delivery_hash};
use otelconfig::judge::gaps::{Demand, OverlayVersion, Verdict};
use otelconfig::judge::validate::{is_valid, validate};
use proptest::prelude::*;
use proto::store;
use serde_json::{Value as Json, json};
use state::control::{assembly, role_to_store, snapshot_roles, variables};
use state::partition::merged_config;

use super::*;
use crate::{
    FamilySpec, Manifest, change_text, checks, compose, files, inline, parse, setting_changes,
};

const ROLE: &str = "
receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}
processors: {batch: {}}
exporters: {otlp_http: {endpoint: 'https://a.example.com'}}
service: {pipelines: {traces: {receivers: [otlp], processors: [batch], exporters: [otlp_http]}}}
";

/// `NAME` stands for the add-on's name.
const SHAPES: [&str; 5] = [
    "{receivers: {file_log/NAME: {include: ['/${var:folder}/NAME.log']}},
      service: {pipelines: {logs/NAME: {receivers: [file_log/NAME], processors: [batch], exporters: [otlp_http]}}}}",
    "{exporters: {otlp_http/NAME: {endpoint: 'https://NAME.example.com'}},
      service: {pipelines: {traces/NAME: {receivers: [otlp], processors: [batch], exporters: [otlp_http/NAME]}}}}",
    "{connectors: {forward/NAME: {}}, service: {pipelines: {
      metrics/NAME-in: {receivers: [otlp], exporters: [forward/NAME]},
      metrics/NAME: {receivers: [forward/NAME], exporters: [otlp_http]}}}}",
    "{extensions: {file_storage/NAME: {directory: /NAME}}, service: {extensions: [file_storage/NAME]}}",
    "service::telemetry::logs::level: debug",
];

fn entry(name: &str, selector: &str, config: &str) -> Json {
    json!({"name": name, "selector": selector, "config": config.replace("NAME", name)})
}

/// The family, or its mistakes and errors.
fn family(addons: &[Json]) -> Result<FamilySpec, String> {
    let spec = json!({
        "precedence": 1,
        "telemetry": true,
        "durability": {"directory": "/data"},
        "variables": {"by": "site", "values": {"a": {"folder": "a"}, "b": {"folder": "b"}}},
        "roles": [{"name": "agent", "selector": "*", "config": ROLE, "addons": addons}],
    });
    let manifest = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "web"}, "spec": spec});
    let mut read =
        parse("", &manifest.to_string(), &BTreeMap::new()).map_err(|it| format!("{it:?}"))?;
    let Manifest::Family(family) = read.remove(0) else {
        panic!("not a family")
    };
    let errors = Vec::from_iter(
        checks::configs(&family)
            .into_iter()
            .filter(checks::is_error),
    );
    match errors.is_empty() {
        true => Ok(*family),
        false => Err(format!("{errors:?}")),
    }
}

fn overlays() -> [Overlay; 2] {
    let audit = "config: 'exporters: {otlp_http/audit: {endpoint: \"https://b.example.com\"}}', \
                 insert: [{exporter: otlp_http/audit, pipelines: [logs]}]";
    [
        ("audit", audit),
        ("mask", "sensitive: {action: mask, patterns: [email]}"),
    ]
    .map(|(name, spec)| {
        let yaml = format!(
            "{{apiVersion: muster/v1, kind: Overlay, metadata: {{name: {name}}}, spec: {{{spec}}}}}"
        );
        match parse("", &yaml, &BTreeMap::new()).unwrap().remove(0) {
            Manifest::Overlay { spec, .. } => *spec,
            other => panic!("{other:?}"),
        }
    })
}

fn composed(addons: &[Json]) -> store::Revision {
    let (family, [audit, mask]) = (family(addons).unwrap(), overlays());
    let roles = compose("web", &family.roles, &[(&audit, &[][..]), (&mask, &[][..])]).unwrap();
    store::Revision {
        roles: roles.iter().map(role_to_store).collect(),
        variables: family.variables.as_ref().map(variables::to_store),
        ..store::Revision::default()
    }
}

/// An agent of site `b` that also has these keys.
fn facts<'k>(keys: impl IntoIterator<Item = &'k str>) -> BTreeMap<String, String> {
    keys.into_iter()
        .chain(["site"])
        .map(|it| (it.to_owned(), "b".to_owned()))
        .collect()
}

fn delivered(revision: &store::Revision, agent: &BTreeMap<String, String>) -> ConfigMap {
    let hash = snapshot_roles(revision)[0].delivery_for(agent).unwrap();
    let files = assembly::with_hash(revision, &revision.roles[0], hash).unwrap();
    assert_eq!(delivery_hash(&files), hash);
    files
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn any_set_of_addons_merges_to_a_valid_config_with_the_overlays_on_every_path(
        drawn in prop::collection::vec((0..SHAPES.len(), any::<bool>()), 1..8),
    ) {
        let names = Vec::from_iter((0..drawn.len()).map(|at| format!("a{at}")));
        let all = Vec::from_iter(names.iter().zip(&drawn).map(|(name, it)| entry(name, name, SHAPES[it.0])));
        let set = Set::of(drawn.iter().map(|it| it.1));
        let agent = facts(set.pick(&names).map(String::as_str));
        let files = delivered(&composed(&all), &agent);

        let config = merged_config(&files).unwrap();
        let findings = validate(&config);
        prop_assert!(is_valid(&findings), "{:?}", findings);
        let [_, mask] = overlays();
        let demand = Demand::Overlay(OverlayVersion::of_forms(1, &mask));
        let verdict = demand.judge(|it| proto::yaml::parse(it).ok())(&config);
        let has_debug_log = drawn.contains(&(4, true));
        prop_assert_eq!(verdict, if has_debug_log { Verdict::Escapes(otelconfig::add::sensitive::exits::Escape::DebugLog) } else { Verdict::Met });
        for (name, (shape, is_chosen)) in names.iter().zip(&drawn) {
            prop_assert_eq!(files.contains_key(&File::Config.of(name)), *is_chosen);
            let exporters = config.at(&["service", "pipelines", &format!("logs/{name}"), "exporters"]);
            let is_audited = exporters.is_some_and(|it| it.to_string().contains("otlp_http/audit"));
            prop_assert_eq!(is_audited, *is_chosen && *shape == 0);
        }

        // The add-ons that do not select the agent leave no trace in its files.
        let alone = composed(&Vec::from_iter(set.pick(&all).cloned()));
        prop_assert_eq!(snapshot_roles(&alone)[0].delivery_for(&agent), Some(delivery_hash(&files)));
    }
}

#[test]
fn the_debug_level_is_a_warning_only_under_masking() {
    let [audit, mask] = overlays();
    for (overlay, shape, expected) in [(&mask, 4, 1), (&audit, 4, 0), (&mask, 0, 0)] {
        let mut family = family(&[entry("x", "x", SHAPES[shape])]).unwrap();
        family.roles = compose("web", &family.roles, &[(overlay, &[][..])]).unwrap();
        let mut found = checks::by_itself(&family);
        found.retain(|it| {
            it.message
                .starts_with("add-on x sets the log level to debug")
        });
        assert_eq!(found.len(), expected, "{found:?}");
    }
}

#[test]
fn durability_variables_and_the_component_check_cover_an_addon() {
    let revision = composed(&[entry("x", "x", SHAPES[0])]);
    let config = merged_config(&delivered(&revision, &facts(["x"]))).unwrap();
    let text = |path: &[&str]| config.at(path).unwrap().to_string();
    assert!(text(&["receivers", "file_log/x", "include"]).contains("/b/x.log"));
    assert!(text(&["receivers", "file_log/x", "storage"]).contains("file_storage/muster"));
    assert!(!text(&["service", "pipelines", "logs/x", "processors"]).contains("batch"));

    let slim = otelconfig::judge::components::Available::from_report([("receivers", "otlp")]);
    let role = snapshot_roles(&revision).remove(0);
    let unmet = |agent: BTreeMap<String, String>| {
        role.unmet(Set::selecting(role.addons(), &agent), Some(&slim), &agent)
    };
    assert_eq!(unmet(facts([])), None);
    assert_eq!(unmet(facts(["x"])).unwrap(), "receiver file_log");
}

#[test]
fn an_export_reads_back_and_only_the_order_is_no_change() {
    let [x, y] = [entry("x", "x", SHAPES[0]), entry("y", "y", SHAPES[1])];
    let first = family(&[x.clone(), y.clone()]).unwrap();
    assert_eq!(family(&[y.clone(), x]).unwrap(), first);
    let wider = family(&[entry("x", "z", SHAPES[0]), y]).unwrap();
    assert_ne!(wider.revision_hash(), first.revision_hash());
    let changes = Vec::from_iter(
        setting_changes(Some(&first), &wider)
            .iter()
            .map(change_text),
    );
    assert_eq!(changes, ["roles.agent.addons.x.selector: x → z"]);

    let manifest = Manifest::Family(Box::new(first));
    let beside = BTreeMap::from_iter(
        files(&manifest)
            .into_iter()
            .map(|(path, text)| (path.replace("family/", ""), text)),
    );
    for yaml in [&inline(&manifest), &beside["web.yaml"]] {
        assert_eq!(parse("", yaml, &beside).unwrap()[0], manifest);
    }
}

#[test]
fn an_addon_only_adds_and_stands_alone() {
    for (config, expected) in [
("processors: {batch: {timeout: 1s}}", "would change processors.batch"),
("service::pipelines::traces::processors: []", "would change service.pipelines.traces"),
("processors:", "would replace what its role has"),
("service: {telemetry: {metrics: {level: none}}}", "can only add"),
("receivers: {file_log/x: {}}", "as add-on x does"),
("service: {pipelines: {logs/y: {receivers: [file_log/x], exporters: [otlp_http]}}}", "cannot rely on another"),
("{processors: {batch/y: {send_batch_max_size: 9000}},
              service: {pipelines: {logs/y: {receivers: [otlp], processors: [batch/y], exporters: [otlp_http]}}}}", "an exporter of its own"),
("{", "not valid YAML"),
] {
let error = family(&[entry("x", "x", SHAPES[0]), entry("y", "y", config)]).unwrap_err();
assert!(error.contains(expected), "{error}");
}
    for (count, name, expected) in [
        (2, "x", "rename one"),
        (33, "x", "at most 32"),
        (1, "a.b", "is not a name"),
    ] {
        let error = family(&vec![entry(name, "x", SHAPES[4]); count]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn two_addons_share_a_port_only_if_no_agent_can_have_both() {
    let tcp = "{receivers: {syslog/NAME: {tcp: {listen_address: '127.0.0.1:5140'}}},
                service: {pipelines: {logs/NAME: {receivers: [syslog/NAME], exporters: [otlp_http]}}}}";
    let beside = |selector: &str, config: &str| {
        family(&[entry("x", "app = web", tcp), entry("y", selector, config)])
    };
    for selector in ["app = db", "app != web", "!app", "env, app in (a, b)"] {
        beside(selector, tcp).unwrap();
    }
    for selector in ["*", "env = prod", "app = w*"] {
        assert!(
            beside(selector, tcp)
                .unwrap_err()
                .contains("both open port 5140")
        );
    }
    beside("*", &tcp.replace("tcp", "udp")).unwrap();
    assert!(
        beside("*", &tcp.replace("5140", "4318"))
            .unwrap_err()
            .contains("as its role does")
    );
}
