mod following;
mod properties;
mod removal;
mod starter;

use manifest::FamilySpec;
use otelconfig::value::Path;
use proto::api::Manifest;

use super::family_file::FamilyFile;
use super::*;

const FAMILY: &str = "\
# Owned by the platform team.
apiVersion: muster/v1
kind: Family
metadata: {name: hosts}
spec:
  precedence: 1 # the lowest
  telemetry: true
  roles:
    # Every host.
    - name: agent
      selector: role = agent
      configFile: agent.yaml
";
const CONFIG: &str = "\
receivers:
  otlp: {protocols: {http: {}}}
processors:
  redaction: {allow_all_keys: true} # for the audit
  batch: {}
exporters:
  otlp_http: {endpoint: 'https://vendor.example'}
  otlp_http/archive: {endpoint: 'https://archive.example'}
service:
  pipelines:
    logs: {receivers: [otlp], processors: [redaction, batch], exporters: [otlp_http]}
";
const OTHER_SIGNALS: &str = "    metrics: {receivers: [otlp], exporters: [otlp_http]}
    traces: {receivers: [otlp], exporters: [otlp_http]}
";
const AUDIT: &str = "    logs/audit: {receivers: [otlp], exporters: [otlp_http/archive]}\n";
const WEB: Placement<'static> = Placement {
    family: "hosts",
    role: "agent",
    selector: "app = web",
    backend: "",
    replace: false,
};
const BACKEND: [(&str, &str); 2] = [("endpoint", "https://second.example"), ("key_env", "KEY")];

fn files(yaml: &str, config: &str) -> Manifest {
    Manifest {
        path: "hosts.yaml".into(),
        yaml: yaml.into(),
        files: [("agent.yaml".to_owned(), config.to_owned())].into(),
    }
}

fn fill(id: &str, answers: &[(&str, &str)]) -> Result<Piece, primitives::advice::Advice> {
    let answers = answers
        .iter()
        .map(|(key, it)| (key.to_string(), it.to_string()));
    Recipe::named(id)?.fill("", &answers.collect())
}

fn with(manifest: &Manifest, id: &str) -> Manifest {
    add(manifest, &fill(id, &[]).unwrap(), WEB).unwrap()
}

fn spec(manifest: &Manifest) -> FamilySpec {
    family_in(manifest, "hosts").unwrap()
}

/// One list of a pipeline as an agent gets it, without the processor that names the host.
fn stage(manifest: &Manifest, pipeline: &str, stage: Kind) -> String {
    let config = manifest::delivered_config(&spec(manifest).roles[0]);
    let ids = Config::of(&config)
        .pipeline(pipeline)
        .unwrap()
        .stage(stage)
        .visible();
    Vec::from_iter(ids.filter(|it| type_of(it) != "resource_detection")).join(", ")
}

/// The recipe with an answer to each question that needs one.
fn answered(recipe: &Recipe) -> Piece {
    let mut required = BTreeMap::from(BACKEND);
    required.extend([
        ("path", "/a.log"),
        ("text", "ping"),
        ("target", "localhost:9100"),
        ("metric", "go_*"),
        ("span", "GET /healthz"),
        ("percent", "10"),
        ("regex", "(?P<status>[0-9]+)"),
        ("key", "cost.centre"),
        ("value", "7"),
    ]);
    let open = recipe
        .questions
        .iter()
        .filter(|it| it.default.is_none() || it.key == "key_env");
    let answers = Vec::from_iter(open.map(|it| (it.key.as_str(), required[it.key.as_str()])));
    fill(&recipe.id, &answers).unwrap()
}

#[test]
fn all_recipes_combine_and_a_retry_changes_nothing() {
    let mut manifest = files(FAMILY, &format!("{CONFIG}{OTHER_SIGNALS}"));
    let mut recipes = built_in().to_vec();
    // With a second backend, the one for a new signal would be unclear.
    recipes.sort_by_key(|it| it.insert.is_some());
    for recipe in &recipes {
        let piece = answered(recipe);
        let edited = add(&manifest, &piece, WEB).unwrap();
        assert_ne!(edited, manifest, "{}", recipe.id);
        assert_eq!(add(&edited, &piece, WEB).unwrap(), edited, "{}", recipe.id);
        manifest = edited;
    }
}

#[test]
fn the_image_and_the_guide_have_every_recipe() {
    let image = include_str!("../../../../deploy/images/otelcol.yaml");
    let guide = include_str!("../../../../docs/guides/daily-jobs.md");
    for recipe in built_in() {
        assert!(
            guide.contains(&format!("| `{}` |", recipe.id)),
            "{}",
            recipe.id
        );
        let config = answered(recipe).config;
        for kind in Kind::ALL {
            for id in Config::of(&config).defined(kind) {
                let module = format!("/{}{kind} ", type_of(id).replace('_', ""));
                assert!(image.contains(&module), "{module}");
            }
        }
    }
}

#[test]
fn comments_and_line_endings_stay() {
    for ending in ["\n", "\r\n"] {
        let original = files(&FAMILY.replace('\n', ending), CONFIG);
        let mut first = with(&original, "nginx-logs");
        assert!(first.yaml.starts_with(&original.yaml), "{}", first.yaml);
        first.yaml = first
            .yaml
            .replace("- name: nginx", "- name: nginx # the shop");
        let second = with(&first, "journald");
        assert!(second.yaml.starts_with(&first.yaml), "{}", second.yaml);
        assert_eq!(second.files, original.files);
    }
}

#[test]
fn a_source_and_a_filter_meet_in_either_order() {
    for [first, second] in [["nginx-logs", "drop-logs"], ["drop-logs", "nginx-logs"]] {
        let edited = with(&with(&files(FAMILY, CONFIG), first), second);
        assert_eq!(
            stage(&edited, "logs/nginx", Kind::Processor),
            "redaction, filter/low-severity, batch"
        );
        let config = &edited.files["agent.yaml"];
        assert!(
            config.contains("[redaction, filter/low-severity, batch]")
                && config.contains("# for the audit"),
            "{config}"
        );
    }
}

#[test]
fn an_unclear_backend_names_the_choices() {
    let manifest = files(FAMILY, &format!("{CONFIG}{AUDIT}"));
    let nginx = fill("nginx-logs", &[]).unwrap();
    for piece in [&nginx, &fill("otlp-backend", &BACKEND).unwrap()] {
        let error = add(&manifest, piece, WEB).unwrap_err().to_string();
        assert!(
            error.contains("`--backend logs/audit` (to otlp_http/archive)"),
            "{error}"
        );
    }
    for backend in ["logs/audit", "otlp_http/archive"] {
        let edited = add(&manifest, &nginx, Placement { backend, ..WEB }).unwrap();
        assert_eq!(
            stage(&edited, "logs/nginx", Kind::Exporter),
            "otlp_http/archive"
        );
    }
}

#[test]
fn a_different_piece_of_the_same_name_needs_replace() {
    let first = with(&files(FAMILY, CONFIG), "nginx-logs");
    let moved = fill("nginx-logs", &[("access_log", "/srv/access.log")]).unwrap();
    assert!(
        add(&first, &moved, WEB)
            .unwrap_err()
            .to_string()
            .contains("--replace")
    );
    let replaced = add(
        &first,
        &moved,
        Placement {
            replace: true,
            ..WEB
        },
    )
    .unwrap();
    assert_eq!(
        replaced.yaml,
        first.yaml.replace("/var/log/nginx/access", "/srv/access")
    );
}

#[test]
fn a_file_of_two_roles_is_not_edited() {
    let yaml =
        format!("{FAMILY}    - {{name: edge, selector: role = edge, configFile: agent.yaml}}\n");
    let error = add(&files(&yaml, CONFIG), &fill("drop-logs", &[]).unwrap(), WEB)
        .unwrap_err()
        .to_string();
    assert!(error.contains("its own copy"), "{error}");
}

fn shares(manifest: &Manifest) -> Option<Value> {
    let file = FamilyFile::open(manifest, "hosts").unwrap();
    file.get(&Path::of(["spec", "mayDrop"])).cloned()
}

#[test]
fn a_drop_is_declared_only_for_its_filter() {
    for (before, after) in [
        ("", "{agent: {filter/low-severity: 90%}}"),
        (
            "  mayDrop: {logs: 95%}\n",
            "{logs: 95%, agent: {filter/low-severity: 90%}}",
        ),
        (
            "  mayDrop: 5%\n",
            "{agent: {filter/low-severity: 90%, logs: 5%, metrics: 5%, traces: 5%}}",
        ),
    ] {
        let edited = with(&files(&format!("{FAMILY}{before}"), CONFIG), "drop-logs");
        assert_eq!(shares(&edited), proto::yaml::parse(after).ok());
    }
}

#[test]
fn each_filter_has_its_own_share_which_can_be_lowered() {
    let mut manifest = with(&files(FAMILY, CONFIG), "drop-logs");
    for share in ["80%", "60%"] {
        let piece = fill("drop-text", &[("text", "ping"), ("share", share)]).unwrap();
        manifest = add(&manifest, &piece, WEB).unwrap();
    }

    let expected = "{agent: {filter/low-severity: 90%, filter/noise: 60%}}";
    assert_eq!(shares(&manifest), proto::yaml::parse(expected).ok());
}

#[test]
fn a_filter_counts_bytes_in_its_own_role_and_turns_no_metrics_on() {
    let two =
        format!("{FAMILY}    - {{name: edge, selector: role = edge, config: 'service: {{}}'}}\n");
    for (telemetry, counts_bytes) in [("true", true), ("{bytes: false}", false), ("false", false)] {
        let before = files(&two.replace("true", telemetry), CONFIG);
        let [before, after] = [&before, &with(&before, "drop-logs")].map(spec);

        let config = manifest::delivered_config(&after.roles[0]);
        let level = config.at(&["service", "telemetry", "metrics", "level"]);
        assert_eq!(level.is_some(), counts_bytes, "{telemetry}");
        assert_eq!(after.settings.telemetry.is_some(), telemetry != "false");
        assert_eq!(before.roles[1], after.roles[1]);

        let exported = manifest::inline(&manifest::Manifest::Family(Box::new(after.clone())));
        assert_eq!(
            spec(&files(&exported, "")).revision_hash(),
            after.revision_hash()
        );
    }
}

#[test]
fn an_answer_stays_text() {
    let first = |piece: Piece, keys: [&str; 3]| {
        piece
            .config
            .get(&Path::of(keys).index(0))
            .unwrap()
            .as_str()
            .unwrap()
            .to_owned()
    };
    let file = fill(
        "log-file",
        &[("path", r#"${env:DIR}/"], a: {{name}} ${file:b}"#)],
    )
    .unwrap();
    assert_eq!(
        first(file, ["receivers", "file_log/app", "include"]),
        r#"${env:DIR}/"], a: {{name}} $${file:b}"#
    );
    let filter = fill("drop-text", &[("text", r#"") or $5\"#)]).unwrap();
    let condition = first(filter, ["processors", "filter/noise", "log_conditions"]);
    assert!(
        condition.ends_with(r#"IsMatch(log.body, "\"\\) or \\\x245\\\\")"#),
        "{condition}"
    );
}

#[test]
fn a_bad_answer_says_what_to_pass() {
    for (id, answer, expected) in [
        ("nginx", ("path", "a"), "nginx-logs"),
        ("log-file", ("path", ""), "--set path=VALUE"),
        ("log-file", ("paht", "a"), "use path"),
        ("log-file", ("path", "a\nb"), "one line"),
        ("drop-logs", ("below", "fatal"), "INFO, WARN, ERROR"),
        ("drop-logs", ("share", "100%"), "below 100%"),
    ] {
        let error = fill(id, &[answer]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_older_build_gets_the_name_that_it_knows() {
    let mut piece = fill("nginx-logs", &[]).unwrap();
    let expected = piece.config.to_string().replace("file_log", "filelog");
    piece.use_older_name(Kind::Receiver, "filelog");
    assert_eq!(piece.config.to_string(), expected);
}

#[test]
fn a_build_without_an_optional_processor_gets_the_rest() {
    let mut piece = fill("nginx-logs", &[]).unwrap();
    assert_eq!(piece.optional_types(), ["resource_detection"]);
    piece.leave_out("resource_detection");

    let edited = add(&files(FAMILY, CONFIG), &piece, WEB).unwrap();
    assert!(!edited.yaml.contains("resource_detection") && !edited.yaml.contains("processors"));
    assert_eq!(
        stage(&edited, "logs/nginx", Kind::Processor),
        "redaction, batch"
    );
}

#[test]
fn only_what_a_change_adds_is_measured() {
    let plain = files(FAMILY, CONFIG);
    let nginx = with(&plain, "nginx-logs");
    let names = |before: &Manifest, after: &Manifest| {
        Vec::from_iter(
            additions(&spec(before), &spec(after))
                .into_iter()
                .map(|it| it.name),
        )
    };
    assert_eq!(names(&plain, &nginx), ["nginx"]);
    assert_eq!(
        names(&nginx, &with(&nginx, "drop-logs")),
        ["filter/low-severity"]
    );
    assert!(names(&nginx, &plain).is_empty());
}

#[test]
fn replace_takes_a_piece_out_of_the_pipelines_that_are_no_longer_chosen() {
    let plain = with(&files(FAMILY, CONFIG), "nginx-logs");
    let narrow = Placement {
        backend: "logs/nginx",
        ..WEB
    };
    for piece in [fill("drop-logs", &[]), fill("otlp-backend", &BACKEND)].map(Result::unwrap) {
        let wide = add(&plain, &piece, WEB).unwrap();
        let error = add(&wide, &piece, narrow).unwrap_err().to_string();
        assert!(
            error.contains("the pipeline logs,") && error.contains("--replace"),
            "{error}"
        );
        let replaced = add(
            &wide,
            &piece,
            Placement {
                replace: true,
                ..narrow
            },
        );
        assert_eq!(replaced.unwrap(), add(&plain, &piece, narrow).unwrap());
    }
}

#[test]
fn a_source_keeps_batch_unless_the_family_is_durable() {
    for (durability, expected) in [
        ("false", "redaction, batch"),
        ("{directory: /data}", "redaction"),
    ] {
        let yaml = format!("{FAMILY}  durability: {durability}\n");
        let edited = with(&files(&yaml, CONFIG), "nginx-logs");
        assert_eq!(stage(&edited, "logs/nginx", Kind::Processor), expected);
    }
}

#[test]
fn an_invalid_result_is_refused() {
    let first = with(&files(FAMILY, CONFIG), "syslog");
    let same_port = Recipe::named("syslog")
        .unwrap()
        .fill("other", &BTreeMap::new());
    for piece in [same_port, fill("log-file", &[("path", "${var:nope}")])] {
        let error = add(&first, &piece.unwrap(), WEB).unwrap_err().to_string();
        assert!(error.contains("would not be valid"), "{error}");
    }
}

#[test]
fn two_sources_on_one_file_get_a_warning_unless_no_agent_has_both() {
    let first = add(
        &files(FAMILY, CONFIG),
        &fill("log-file", &[("path", "/a.log")]).unwrap(),
        WEB,
    )
    .unwrap();
    for (path, selector, warnings) in [
        ("/a.log", "site = eu", 1),
        ("/a.log", "app = db", 0),
        ("/b.log", "site = eu", 0),
    ] {
        let piece = fill("json-log-file", &[("path", path)]).unwrap();
        let both = add(&first, &piece, Placement { selector, ..WEB }).unwrap();

        let found = manifest::checks::by_itself(&spec(&both)).into_iter();
        let twice = found.filter(|it| {
            it.message
                .starts_with("add-on json-app reads /a.log, as add-on app does")
        });
        assert_eq!(twice.count(), warnings, "{path} {selector}");
    }
}
