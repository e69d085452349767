use super::*;
use crate::{Manifest, checks};

const CONFIG: &str = "\
receivers: {otlp: {}}
exporters: {debug: {}}
service:
  pipelines:
    logs:
      receivers: [otlp]
      exporters:
        - debug
        - missing
";

fn sent(yaml: &str, files: &[(&str, &str)]) -> api::Manifest {
    let files = files.iter().map(|(k, v)| (k.to_string(), v.to_string()));
    api::Manifest {
        path: "m.yaml".into(),
        yaml: yaml.into(),
        files: files.collect(),
    }
}

/// `config` begins on line 9.
fn family(config: &str) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Family\nmetadata: {{name: f}}\nspec:\n  precedence: 1\n  roles:\n    \
         - name: a\n      selector: env = prod\n      {config}\n"
    )
}

fn block(header: &str, body: &str) -> String {
    let lines = body.lines().map(|line| format!("\n          {line}"));
    format!("{header}{}", lines.collect::<String>())
}

fn places(sent: &api::Manifest) -> Vec<String> {
    let place = |it: &api::ManifestProblem| format!("{}:{}", it.file, it.line);
    problems(sent).iter().map(place).collect()
}

fn first_error(sent: &api::Manifest) -> String {
    let parsed = crate::parse(&sent.path, &sent.yaml, &sent.files).unwrap();
    let Manifest::Family(family) = &parsed[0] else {
        panic!("not a family");
    };
    let error = checks::configs(family).into_iter().find(checks::is_error);
    let place = documents(sent)[0].finding(&error.unwrap(), "config");
    format!("{}:{}", place.file, place.line)
}

#[test]
fn a_mistake_is_on_the_line_of_its_key_or_of_the_closest_parent() {
    let valid = family("config: 'a: 1'");
    for (from, to, line) in [
        ("env = prod", "env ==== (", ":8"),
        ("  roles:", "  rolls: 1\n  roles:", ":6"),
        ("      selector: env = prod\n", "", ":7"),
        ("config: 'a: 1'", "configFile: none.yaml", ":9"),
        ("kind: Family", "kind: Family\nstatus: 1", ":3"),
        ("precedence: 1", "precedence: a: b", ":5"),
    ] {
        assert_eq!(places(&sent(&valid.replace(from, to), &[])), [line], "{to}");
    }
}

#[test]
fn empty_documents_and_windows_files_do_not_shift_lines() {
    let broken = family("config: 'a: 1'").replace("precedence: 1", "precedence: x");
    let yaml = format!("\u{feff}---\n# nothing\n---\nnull\n---\n{broken}");
    assert_eq!(places(&sent(&yaml.replace('\n', "\r\n"), &[])), [":10"]);
}

#[test]
fn a_finding_is_in_the_file_that_holds_the_config() {
    let referenced = sent(&family("configFile: two.yaml"), &[("two.yaml", CONFIG)]);
    assert_eq!(first_error(&referenced), "two.yaml:9");
    let split = block("config:\n        z.yaml: 'a: 1'\n        b.yaml: |", CONFIG);
    for (config, place) in [
        (block("config: |", CONFIG), ":18"),
        (block("config: |\n\n", CONFIG), ":20"),
        (split.replace("a: 1", "processors: {}"), ":20"),
        (format!("config: {CONFIG:?}"), ":9"),
    ] {
        assert_eq!(first_error(&sent(&family(&config), &[])), place, "{config}");
    }
}

#[test]
fn a_syntax_error_is_on_its_line() {
    let broken = "a: 1\nb: 2\nb: 3\n";
    let referenced = sent(&family("configFile: two.yaml"), &[("two.yaml", broken)]);
    assert_eq!(first_error(&referenced), "two.yaml:3");
    let inline = sent(&family(&block("config: |", broken)), &[]);
    assert_eq!(first_error(&inline), ":12");
}

#[test]
fn a_mistake_in_an_overlays_config_is_in_that_config() {
    let yaml = "apiVersion: muster/v1\nkind: Overlay\nmetadata: {name: o}\nspec:\n  configFile: o.yaml\n  \
                insert: [{processor: batch, pipelines: [logs]}]\n";
    let config = "processors:\n  batch: {}\n  unused: {}\n";
    assert_eq!(places(&sent(yaml, &[("o.yaml", config)])), ["o.yaml:3"]);
}

#[test]
fn a_mistake_in_a_values_file_is_in_that_file() {
    let yaml = family("config: 'a: 1'") + "  variables: {by: site, valuesFile: v.csv}\n";
    let values = "site,endpoint\neu,a\neu,b\n";
    assert_eq!(places(&sent(&yaml, &[("v.csv", values)])), ["v.csv:3"]);
    let values = "eu:\n  endpoint: a\nus:\n  region: a\n  endpoint: [b]\n";
    let yaml = yaml.replace("v.csv", "v.yaml");
    assert_eq!(places(&sent(&yaml, &[("v.yaml", values)])), ["v.yaml:5"]);
}

#[test]
fn paths_follow_quoted_keys_aliases_and_merges() {
    let yaml = "base: &base\n  x: 1\n  y: 1\na.b:\n  <<: *base\n  y: 2\nlist:\n  - 0\n  - *base\n";
    let root = outline::documents(yaml).remove(0);
    for (path, line) in [
        ("\"a.b\".x", 2),
        ("\"a.b\".y", 6),
        ("a.b.y is wrong", 6),
        ("list[1]", 9),
        ("list[1].y", 3),
        ("list[10]", 7),
    ] {
        assert_eq!(root.follow(path).0.line, line, "{path}");
    }
}
