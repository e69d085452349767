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
const AUDIT: &str = "    logs/audit: {receivers: [otlp], exporters: [otlp_http/archive]}\n";
const WEB: Placement<'static> = Placement {
    family: "hosts",
    role: "agent",
    selector: "app = web",
    backend: "",
    replace: false,
    measured_by_overlay: &[],
};
const BACKEND: [(&str, &str); 2] = [("endpoint", "https://second.example"), ("key_env", "KEY")];

fn files(yaml: &str, config: &str) -> Manifest {
    Manifest {
        path: "hosts.yaml".into(),
        yaml: yaml.into(),
        files: [("agent.yaml".to_owned(), config.to_owned())].into(),
    }
}

fn fill(id: &str, answers: &[(&str, &str)]) -> Result<Piece, String> {
    let answers = answers
        .iter()
        .map(|(key, it)| (key.to_string(), it.to_string()));
    Recipe::named(id)?.fill("", &answers.collect())
}

fn with(manifest: &Manifest, id: &str) -> Manifest {
    add(manifest, &fill(id, &[]).unwrap(), WEB).unwrap()
}

fn nginx_pipeline(manifest: &Manifest, stage: &str) -> String {
    let file = FamilyFile::open(manifest, "hosts").unwrap();
    let config = file
        .config(&file.addons(&file.roles()["agent"])["nginx"])
        .unwrap();
    config
        .at(&["service", "pipelines", "logs/nginx", stage])
        .unwrap()
        .to_string()
}

#[test]
fn all_recipes_combine_and_a_retry_changes_nothing() {
    let mut manifest = files(FAMILY, CONFIG);
    let mut required = BTreeMap::from(BACKEND);
    required.extend([
        ("path", "/a.log"),
        ("text", "ping"),
        ("target", "localhost:9100"),
    ]);
    let mut recipes = built_in().to_vec();
    // With a second backend, the one for a new signal would be unclear.
    recipes.sort_by_key(|it| it.insert.is_some());
    for recipe in &recipes {
        let open = recipe.questions.iter().filter(|it| it.default.is_none());
        let answers = Vec::from_iter(open.map(|it| (it.key.as_str(), required[it.key.as_str()])));
        let piece = fill(&recipe.id, &answers).unwrap();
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
        let config = parse_map(&recipe.config).unwrap();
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
            nginx_pipeline(&edited, "processors"),
            "[redaction, filter/low-severity, batch]"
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
        let error = add(&manifest, piece, WEB).unwrap_err();
        assert!(
            error.contains("`--backend logs/audit` (to otlp_http/archive)"),
            "{error}"
        );
    }
    for backend in ["logs/audit", "otlp_http/archive"] {
        let edited = add(&manifest, &nginx, Placement { backend, ..WEB }).unwrap();
        assert_eq!(nginx_pipeline(&edited, "exporters"), "[otlp_http/archive]");
    }
}

#[test]
fn a_different_piece_of_the_same_name_needs_replace() {
    let first = with(&files(FAMILY, CONFIG), "nginx-logs");
    let moved = fill("nginx-logs", &[("access_log", "/srv/access.log")]).unwrap();
    assert!(add(&first, &moved, WEB).unwrap_err().contains("--replace"));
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
    let error = add(&files(&yaml, CONFIG), &fill("drop-logs", &[]).unwrap(), WEB).unwrap_err();
    assert!(error.contains("its own copy"), "{error}");
}

fn telemetry(manifest: &Manifest) -> Option<Value> {
    let file = FamilyFile::open(manifest, "hosts").unwrap();
    file.get(&Path::of(["spec", "telemetry"])).cloned()
}

#[test]
fn a_drop_is_declared_only_for_its_filter() {
    for (before, after) in [
        (
            "true",
            "{bytes: true, mayDrop: {agent: {filter/low-severity: 90%}}}",
        ),
        ("false", "false"),
        (
            "{bytes: false, interval: 5s, mayDrop: {logs: 95%}}",
            "{bytes: false, interval: 5s, mayDrop: {logs: 95%, agent: {filter/low-severity: 90%}}}",
        ),
        (
            "{mayDrop: 5%}",
            "{bytes: true, mayDrop: {agent: {filter/low-severity: 90%, logs: 5%, metrics: 5%, traces: 5%}}}",
        ),
    ] {
        let edited = with(&files(&FAMILY.replace("true", before), CONFIG), "drop-logs");
        assert_eq!(telemetry(&edited), proto::yaml::parse(after).ok());
    }
}

#[test]
fn each_filter_has_its_own_share_which_can_be_lowered() {
    let mut manifest = with(&files(FAMILY, CONFIG), "drop-logs");
    for share in ["80%", "60%"] {
        let piece = fill("drop-text", &[("text", "ping"), ("share", share)]).unwrap();
        manifest = add(&manifest, &piece, WEB).unwrap();
    }

    let expected = "{bytes: true, mayDrop: {agent: {filter/low-severity: 90%, filter/noise: 60%}}}";
    assert_eq!(telemetry(&manifest), proto::yaml::parse(expected).ok());
}

#[test]
fn a_drop_is_declared_without_telemetry_only_if_every_role_already_sends_metrics() {
    let one = FAMILY.replace("  telemetry: true\n", "");
    let two =
        format!("{one}    - {{name: edge, selector: role = edge, config: 'service: {{}}'}}\n");
    let shares = "mayDrop: {agent: {filter/low-severity: 90%}}";

    for (yaml, measured, expected) in [
        (&one, vec![], None),
        (
            &one,
            vec!["agent"],
            Some(format!("{{bytes: true, {shares}}}")),
        ),
        (&two, vec!["agent"], None),
        (&two, vec!["agent", "edge"], Some(format!("{{{shares}}}"))),
    ] {
        let measured = Vec::from_iter(measured.iter().map(ToString::to_string));
        let to = Placement {
            measured_by_overlay: &measured,
            ..WEB
        };

        let edited = add(&files(yaml, CONFIG), &fill("drop-logs", &[]).unwrap(), to).unwrap();
        let expected = expected.map(|it| proto::yaml::parse(&it).unwrap());
        assert_eq!(telemetry(&edited), expected, "{measured:?}");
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
        let error = fill(id, &[answer]).unwrap_err();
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
fn only_what_a_change_adds_is_measured() {
    let plain = files(FAMILY, CONFIG);
    let nginx = with(&plain, "nginx-logs");
    let names = |before: &Manifest, after: &Manifest| {
        Vec::from_iter(
            additions("hosts", before, after)
                .unwrap()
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
        backend: "logs",
        ..WEB
    };
    for piece in [fill("drop-logs", &[]), fill("otlp-backend", &BACKEND)].map(Result::unwrap) {
        let wide = add(&plain, &piece, WEB).unwrap();
        let error = add(&wide, &piece, narrow).unwrap_err();
        assert!(
            error.contains("logs/nginx") && error.contains("--replace"),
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
        ("false", "[redaction, batch]"),
        ("{directory: /data}", "[redaction]"),
    ] {
        let yaml = format!("{FAMILY}  durability: {durability}\n");
        let edited = with(&files(&yaml, CONFIG), "nginx-logs");
        assert_eq!(nginx_pipeline(&edited, "processors"), expected);
    }
}

#[test]
fn an_invalid_result_is_refused() {
    let first = with(&files(FAMILY, CONFIG), "syslog");
    let same_port = Recipe::named("syslog")
        .unwrap()
        .fill("other", &BTreeMap::new());
    for piece in [same_port, fill("log-file", &[("path", "${var:nope}")])] {
        let error = add(&first, &piece.unwrap(), WEB).unwrap_err();
        assert!(error.contains("would not be valid"), "{error}");
    }
}
