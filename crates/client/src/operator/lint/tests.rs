use super::*;

const CONFIG: &str = "\
receivers: {otlp: {}}
exporters:
  debug: {}
service:
  pipelines:
    logs:
      receivers: [otlp]
      exporters: [debug]
";

fn manifest(kind: &str, name: &str, spec: &str) -> String {
    format!("apiVersion: muster/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec:\n{spec}\n")
}

/// Its role begins on line 7, and `more` on line 10.
fn family(name: &str, more: &str) -> String {
    let role = "  - name: agent\n    selector: env = prod\n    configFile: ./configs/two.yaml";
    manifest(
        "Family",
        name,
        &format!("  precedence: 1\n  roles:\n{role}\n{more}"),
    )
}

/// `FILE:LINE Severity` of each problem.
fn lint(files: &[(&str, &str)], local_configs: bool) -> Vec<String> {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("configs")).unwrap();
    for (name, text) in [("configs/two.yaml", CONFIG)].iter().chain(files) {
        std::fs::write(directory.path().join(name), text).unwrap();
    }
    let report = check(&[directory.path().to_owned()], local_configs).unwrap();
    let place = |it: &Problem| {
        assert!(!it.message.contains("collector.yaml"), "{it:?}");
        let file = Path::new(&it.file).strip_prefix(directory.path()).unwrap();
        format!("{}:{} {:?}", file.display(), it.line, it.severity)
    };
    report.problems.iter().map(place).collect()
}

#[test]
fn a_broken_file_does_not_hide_the_problems_of_others() {
    let outside = family("c", "").replace("./configs", "..");
    let files = [
        ("a.yaml", &*family("a", "")),
        ("b.yaml", "kind: Plan\nkind: Plan\n"),
        ("c.yaml", &outside),
        ("configs/two.yaml", "a: 1\nb: 1\nb: 2\n"),
    ];
    let expected = [
        "b.yaml:2 Error",
        "c.yaml:9 Error",
        "configs/two.yaml:3 Error",
    ];
    assert_eq!(lint(&files, false), expected);
}

#[test]
fn a_missing_component_is_an_error_unless_hosts_have_local_configs() {
    let config = CONFIG.replace("[otlp]", "[otlp, filelog]");
    let files = [("a.yaml", &*family("a", "")), ("configs/two.yaml", &config)];
    assert_eq!(lint(&files, false), ["configs/two.yaml:7 Error"]);
    assert_eq!(lint(&files, true), ["configs/two.yaml:7 Warning"]);
}

#[test]
fn a_problem_of_a_baseline_is_in_the_baseline() {
    let family = family("a", "    baselineFile: base.yaml");
    let baseline = CONFIG.replace("[otlp]", "[otlp, filelog]");
    let files = [("a.yaml", &*family), ("base.yaml", &baseline)];
    assert_eq!(lint(&files, false), ["base.yaml:7 Error"]);
}

#[test]
fn names_are_unique_across_files() {
    let (a, b) = (family("a", ""), family("b", ""));
    let twice = lint(&[("a.yaml", &a), ("b.yaml", &a)], false);
    assert_eq!(twice, ["a.yaml:3 Error", "b.yaml:3 Error"]);
    let tied = lint(&[("a.yaml", &a), ("b.yaml", &b)], false);
    assert!(tied.is_empty(), "{tied:?}");
}

#[test]
fn policies_see_the_configs_with_their_overlays() {
    let policy = |rule: &str| {
        manifest(
            "Policy",
            "p",
            &format!("  mode: enforce\n  rules: [{rule}]"),
        )
    };
    let overlay = "  insert: [{processor: batch, pipelines: [logs]}]\n  config: |\n    processors:\n      batch: {}";
    let (family, overlay) = (family("a", ""), manifest("Overlay", "o", overlay));
    let lint = |rule: &str, overlay: &str| {
        lint(
            &[
                ("a.yaml", &family),
                ("o.yaml", overlay),
                ("p.yaml", &policy(rule)),
            ],
            false,
        )
    };
    let require = "{require: {pipeline: logs, processor: batch}}";
    assert_eq!(lint(require, ""), ["configs/two.yaml:6 Error"]);
    assert_eq!(lint(require, &overlay), [""; 0]);
    let forbid = "{forbid: {kind: processor, component: batch}}";
    assert_eq!(lint(forbid, &overlay), ["o.yaml:8 Error"]);
    let only =
        |env| format!("{{forbid: {{kind: exporter, component: debug}}, where: env = {env}}}");
    assert_eq!(lint(&only("prod"), ""), ["configs/two.yaml:3 Error"]);
    assert_eq!(lint(&only("dev"), ""), [""; 0]);
}

#[test]
fn an_undefined_variable_is_on_the_line_that_uses_it() {
    let family = family("a", "  variables: {by: site, valuesFile: sites.csv}");
    let lint = |name: &str| {
        let config = CONFIG.replace(
            "debug: {}",
            &format!("debug: {{verbosity: '${{var:{name}}}'}}"),
        );
        let values = "site,level\neu,basic\n";
        lint(
            &[
                ("a.yaml", &family),
                ("configs/two.yaml", &config),
                ("sites.csv", values),
            ],
            false,
        )
    };
    assert_eq!(lint("level"), [""; 0]);
    assert!(lint("levle").contains(&"configs/two.yaml:3 Error".to_owned()));
}

#[test]
fn a_manifest_can_alias_one_row_many_times() {
    let rows: String = (0..300).map(|n| format!("      r{n}: *row\n")).collect();
    let variables = format!(
        "  variables:\n    by: site\n    values:\n      first: &row {{level: basic}}\n{rows}"
    );
    let config = CONFIG.replace("debug: {}", "debug: {verbosity: '${var:level}'}");
    assert_eq!(
        lint(
            &[
                ("a.yaml", &family("a", &variables)),
                ("configs/two.yaml", &config)
            ],
            false
        ),
        [""; 0]
    );
}
