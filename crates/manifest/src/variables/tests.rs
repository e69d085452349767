use otelconfig::judge::policy::FleetPolicy;
use serde_json::json;

use super::*;
use crate::{FamilySpec, Manifest, change_text, checks, inline, parse, setting_changes};

const CONFIG: &str = "receivers: {otlp: {}}\nexporters: {otlp: {endpoint: '${var:host}'}}\n\
                      service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp]}}}";

fn read(variables: &str, config: &str, file: (&str, &str)) -> Result<FamilySpec, String> {
    let role = json!({"name": "agent", "selector": "*", "config": config});
    let yaml = format!(
        "---\n---\n{{apiVersion: muster/v1, kind: Plan, metadata: {{name: p}}, spec: {{waves: [{{size: 100%}}]}}}}\n---\n\
         apiVersion: muster/v1\nkind: Family\nmetadata: {{name: f}}\nspec:\n  precedence: 1\n  roles: [{role}]\n  {variables}\n"
    );
    match parse("", &yaml, &[(file.0.to_owned(), file.1.to_owned())].into()).as_deref() {
        Ok([_, Manifest::Family(family)]) => Ok(FamilySpec::clone(family)),
        other => Err(format!("{other:?}")),
    }
}

fn with_values(values: &str, config: &str) -> Result<FamilySpec, String> {
    read(
        &format!("variables: {{by: site, values: {values}}}"),
        config,
        ("", ""),
    )
}

fn with_file(name: &str, text: &str) -> Result<FamilySpec, String> {
    read(
        &format!("variables: {{by: site, valuesFile: {name}}}"),
        CONFIG,
        (name, text),
    )
}

#[test]
fn every_form_of_a_table_gives_the_same_revision() {
    let expected = with_values(
        r#"{"007": {host: "1.10", x: "a,\"b\""}, "no": {host: "007"}}"#,
        CONFIG,
    )
    .unwrap();
    let yaml = r#"{007: {host: 1.10, x: 'a,"b"'}, no: {host: 007, x: }}"#;
    let forms = [
        with_values(yaml, CONFIG),
        with_file("v.txt", "x|Site|host\na,\"b\"|007|1.10\n|no|007"),
        with_file("v.yaml", &format!("\u{feff}{yaml}\r\n")),
        with_file("v.csv", "site,host,x\n007,1.10,\"a,\"\"b\"\"\"\nno,007,"),
        with_file(
            "v.CSV",
            "\u{feff}sep=;\r\n\r\nSite name;x;host;\r\n;;;\r\nno;;=\"007\";\r\n007;a,\"b\";1.10;\r\n;;;\r\n",
        ),
        with_file(
            "v.tsv",
            "# sites\r\"site\"\t\"host\"\t\"x\"\r 007 \t1.10\u{a0}\ta,\"b\"\r#old\tx\t\rno\t007\t\r",
        ),
    ];
    for (at, form) in forms.into_iter().enumerate() {
        assert_eq!(form.as_ref(), Ok(&expected), "form {at}");
    }
    let exported = inline(&Manifest::Family(Box::new(expected.clone())));
    assert_eq!(
        parse("", &exported, &[].into()),
        Ok(vec![Manifest::Family(Box::new(expected))])
    );
}

#[test]
fn a_table_that_could_be_misread_is_refused_with_its_line() {
    for (rows, expected) in [
        ("a,1\nb,2\na,3", "line 4: row `a` is there twice"),
        ("a,\"1\nb,2", "line 2: a quote is never closed"),
        ("a,\"1\nb,\"2", "line 2: text follows a closing quote"),
        (
            "a,\"1\n1\"\nb,1,5",
            "line 4: row `b` has a value in column 3",
        ),
        (
            "a;1",
            "line 2: the header has 2 columns, and this line has 1",
        ),
        (",1", "line 2: the key is empty"),
        ("#N/A,1", "line 2: column 1 has the formula error"),
        ("a,1.23457E+11", "has rounded"),
        ("a\u{200b},1", "invisible character"),
        ("a,4\u{a0}000", "invisible character U+00A0"),
        ("a,1\nsite,host", "line 3: the header is repeated"),
        ("a,1\nb,", "which has no value in row `b`"),
        ("", "has no rows"),
    ] {
        let error = with_file("v.csv", &format!("site,host\n{rows}")).unwrap_err();
        assert!(error.contains(expected), "{rows:?}: {error}");
    }
    let headless = with_file("v.csv", "a,https://example.com").unwrap_err();
    assert!(
        headless.contains("line 1: column 2 has an invalid header"),
        "{headless}"
    );
}

#[test]
fn mistakes_name_the_variable_and_the_row() {
    let rows: Vec<String> = (0..=ROWS_MAX)
        .map(|n| format!("r{n}: {{host: a}}"))
        .collect();
    for (found, expected) in [
        (
            read("", CONFIG, ("", "")),
            "`${var:host}` at `exporters.otlp.endpoint`, but the family has no",
        ),
        (
            with_values("{a: {hots: x}}", CONFIG),
            "which no row defines: the variables are hots",
        ),
        (
            with_values("{a: {host: x}}, default: {}", CONFIG),
            "no value in the default row",
        ),
        (
            with_values("{a: {host: x}, a: {host: y}}", CONFIG),
            "duplicate key `a`",
        ),
        (
            with_values("{a: {host: [x]}}", CONFIG),
            "row `a`: `host` is a list",
        ),
        (
            with_values("{a: {host: '${var:x}'}}", CONFIG),
            "refers to a variable",
        ),
        (
            with_values(&format!("{{{}}}", rows.join(", ")), CONFIG),
            "has 1,001 rows",
        ),
        (with_file("v.xlsx", ""), "unknown type"),
    ] {
        let error = found.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn validation_and_policies_see_each_row() {
    let config = CONFIG.replace("exporters: [otlp]", "exporters: ['${var:to}']");
    let values = "{a: {host: a.example.com, to: otlp}, b: {host: b.example.org, to: otlp}, c: {host: c, to: kafka}}";
    let family = with_values(values, &config).unwrap();
    let errors = |findings: Vec<api::Finding>| -> Vec<String> {
        findings
            .into_iter()
            .filter(checks::is_error)
            .map(|it| it.message)
            .collect()
    };
    let invalid = errors(checks::configs(&family));
    assert!(
        matches!(&invalid[..], [it] if it.contains("kafka") && it.ends_with("(in row `c`)")),
        "{invalid:?}"
    );

    let policy = FleetPolicy {
        exceptions: vec![],
        name: "p".into(),
        owner: String::new(),
        enforced: true,
        rules: vec![],
        destinations: vec!["*.example.com".into()],
        refuses_unknown: false,
        omitted: Default::default(),
        tests: vec![],
    };
    let family = with_values(
        "{a: {host: a.example.com}, b: {host: b.example.org}}",
        CONFIG,
    )
    .unwrap();

    let forbidden = errors(checks::fleet_policies(
        &[policy],
        &family.roles,
        family.variables.as_ref(),
        |roles, rules| otelconfig::judge::census::Census::of(roles, rules),
    ));
    assert!(
        matches!(&forbidden[..], [it] if it.contains("(in row `b`)")),
        "{forbidden:?}"
    );
}

#[test]
fn a_diff_lists_changed_values_without_secrets() {
    let before = with_values("{a: {host: x, token: one}, b: {host: z}}", CONFIG).unwrap();
    let after = with_values(
        "{a: {host: w, token: two}, b: {host: z}, c: {host: z, token: three}}",
        CONFIG,
    )
    .unwrap();
    let changes = setting_changes(Some(&before), &after);
    assert_eq!(
        Vec::from_iter(changes.iter().map(change_text)),
        [
            "variables.values.a.host: x → w",
            r#"variables.values.a.token: "[REDACTED]" → "[REDACTED]""#,
            r#"variables.values.c added: {host: z, token: "[REDACTED]"}"#,
        ]
    );
    assert!(
        secret_warning(&after)
            .unwrap()
            .contains("the variable `token` is")
    );
}

#[test]
fn the_revision_hash_of_variables_is_frozen() {
    let family = with_values("{a: {host: x}}, default: {host: y}", CONFIG).unwrap();
    assert_eq!(family.revision_hash().to_string(), "fed17628d7ac");
}

#[test]
fn a_policy_can_refuse_a_row_whose_destination_is_unknown() {
    let family = with_values(
        "{a: {host: a.example.com}, b: {host: '${env:HOST}'}}",
        CONFIG,
    )
    .unwrap();
    for (choice, severity) in [("warn", "warning"), ("refuse", "error")] {
        let yaml = format!(
            "{{apiVersion: muster/v1, kind: Policy, metadata: {{name: p}}, \
              spec: {{mode: enforce, destinations: ['*.example.com'], unknownDestinations: {choice}}}}}"
        );
        let read = parse("", &yaml, &[].into()).unwrap();
        assert_eq!(parse("", &inline(&read[0]), &[].into()).unwrap(), read);
        let Manifest::Policy(policy) = read[0].clone() else {
            panic!("{read:?}")
        };
        let found = checks::fleet_policies(
            &[policy],
            &family.roles,
            family.variables.as_ref(),
            |roles, rules| otelconfig::judge::census::Census::of(roles, rules),
        );
        assert!(
            found.len() == 1
                && proto::enums::words(found[0].level()) == severity
                && found[0].message.contains("row `b`"),
            "{found:?}"
        );
    }
}

fn by_cluster(more: &str, text: &str) -> Result<Variables, String> {
    let variables = format!("variables: {{by: k8s.cluster.name, valuesFile: v.csv, {more}}}");
    read(&variables, CONFIG, ("v.csv", text)).map(|it| it.variables.unwrap())
}

#[test]
fn the_keys_are_found_among_other_columns_in_any_order() {
    let extras = [
        ("region", "eu"),
        ("", "0"),
        ("id", "1"),
        ("#", "1"),
        ("Owner team", "ops"),
    ];
    for key in ["cluster", "Cluster Name", "k8s.cluster.name", "K8S_CLUSTER"] {
        for (extra, host) in extras.into_iter().zip(["host", "Host"].into_iter().cycle()) {
            let columns = [(key, "prod"), (host, "h"), extra];
            for order in [
                [0, 1, 2],
                [0, 2, 1],
                [1, 0, 2],
                [1, 2, 0],
                [2, 0, 1],
                [2, 1, 0],
            ] {
                let (header, row) = (order.map(|at| columns[at].0), order.map(|at| columns[at].1));
                for title in ["", "Clusters\n", "Clusters,,\n,,\n"] {
                    let text = format!("{title}{}\n{}\n", header.join(","), row.join(","));
                    match by_cluster("", &text) {
                        Ok(read) => assert_eq!(read.rows["prod"]["host"], "h", "{text}"),
                        // Further right, it could be a value with an unquoted comma.
                        Err(why) => assert!(extra.0.is_empty() && order[0] != 2, "{text}{why}"),
                    }
                }
            }
        }
    }
}

#[test]
fn the_manifest_can_name_the_key_column() {
    let text = "region,site,host\neu,prod,h\n";
    assert!(by_cluster("", text).unwrap().rows.contains_key("eu"));
    assert!(
        by_cluster("keyColumn: site", text)
            .unwrap()
            .rows
            .contains_key("prod")
    );
    let error = by_cluster("keyColumn: sight", text).unwrap_err();
    assert!(
        error.contains("line 1: no column is named `sight`"),
        "{error}"
    );
    let own_key = by_cluster("keyColumn: host", text).unwrap();
    assert_eq!(own_key.rows["h"]["host"], "h");
}

#[test]
fn a_row_that_begins_like_a_comment_is_not_dropped() {
    let with = |row| by_cluster("", &format!("channel,cluster,host\n# a note\n{row}\n"));
    let error = with("#eu-ops,prod,h").unwrap_err();
    assert!(
        error.contains("line 3: it could be a comment or a row"),
        "{error}"
    );
    assert_eq!(
        with("\"#eu-ops\",prod,h").unwrap().rows["prod"]["channel"],
        "#eu-ops"
    );
}

#[test]
fn a_value_that_changes_a_settings_type_is_warned_about() {
    for (setting, values, expected) in [
        (
            "headers: {X: '${var:v}'}",
            ["1", "2", "3"],
            "a number or boolean in row `a`, row `b`, row `c`",
        ),
        (
            "user: '${var:v}'",
            ["blue", "12345", "007"],
            "a number or boolean in row `b`: for text, write `${var:v:string}`",
        ),
        (
            "size: '${var:v}'",
            ["400", "0.5", "1,400"],
            "text in row `c`",
        ),
        ("size: '${var:v}'", ["400", "800", "${env:SIZE}"], ""),
        (
            "headers: {X: '${var:v:string}', Y: 'x${var:v}'}",
            ["blue", "1", "true"],
            "",
        ),
    ] {
        let rows = json!({"a": {"v": values[0]}, "b": {"v": values[1]}, "c": {"v": values[2]}});
        let family = with_values(
            &rows.to_string(),
            &CONFIG.replace("endpoint: '${var:host}'", setting),
        )
        .unwrap();
        let findings = checks::by_itself(&family);
        let found = findings.iter().find(|it| it.message.contains(":string"));
        let found = found.map_or("", |it| &it.message);
        assert!(
            found.contains(expected) && found.is_empty() == expected.is_empty(),
            "{setting}: {found}"
        );
    }
}
