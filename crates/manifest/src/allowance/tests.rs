use proto::api::{ParseValuesRequest, ParseValuesResponse};

use crate::variables::read_upload;

const TOO_MANY: &str = "the configs of family f have too many values, or very long keys";

fn repeated(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect()
}

/// Each key weighs about 100 KB.
fn joined(count: usize) -> String {
    repeated(count, |n| format!("k{n}{}: 1\n", "::a".repeat(55)))
}

fn object(kind: &str, spec: &str) -> String {
    format!("---\napiVersion: muster/v1\nkind: {kind}\nmetadata: {{name: f}}\nspec: {{{spec}}}\n")
}

fn family(roles: usize, fields: &str, spec: &str) -> String {
    let roles = repeated(roles, |n| {
        format!("{{name: r{n}, selector: n = {n}, {fields}}},")
    });
    object(
        "Family",
        &format!("precedence: 1, roles: [{roles}], {spec}"),
    )
}

/// The first mistake of a manifest beside the file `c.yaml`, or nothing.
fn mistake(yaml: &str, file: &str) -> String {
    let files = [("c.yaml".to_owned(), file.to_owned())].into();
    crate::parse("", yaml, &files)
        .err()
        .map(|it| it[0].message.clone())
        .unwrap_or_default()
}

fn upload(config: &str, table: &str) -> Result<ParseValuesResponse, String> {
    read_upload(ParseValuesRequest {
        yaml: family(1, &format!("config: {config:?}"), "variables: {by: site}"),
        content: table.into(),
        ..Default::default()
    })
}

#[test]
fn every_text_of_a_manifest_is_measured_after_expansion() {
    let (text, file) = (joined(5_000), "configFile: c.yaml");
    let nodes = "more than 100000 keys and values";
    for (yaml, expected) in [
        (family(1, file, ""), TOO_MANY),
        (
            family(1, file, "telemetry: true, durability: {directory: /d}"),
            TOO_MANY,
        ),
        (
            family(1, "config: 'a: 1', baselineFile: c.yaml", ""),
            TOO_MANY,
        ),
        (
            family(1, &format!("config: {{a.yaml: {text:?}}}"), ""),
            TOO_MANY,
        ),
        (
            family(
                1,
                "config: 'a: 1'",
                "variables: {by: site, valuesFile: c.yaml}",
            ),
            nodes,
        ),
        (
            object("Overlay", &format!("config: {:?}", joined(300))),
            "the config of overlay f is too large",
        ),
        (text.clone(), nodes),
    ] {
        let found = mistake(&yaml, &text);
        assert!(found.contains(expected), "{yaml:.200}: {found:.200}");
    }
    assert!(
        upload(&text, "site,a\neu,1")
            .unwrap_err()
            .starts_with(TOO_MANY)
    );
}

#[test]
fn roles_families_and_rows_do_not_multiply_the_limit() {
    let (text, file) = (joined(100), "configFile: c.yaml");
    assert_eq!(mistake(&family(1, file, ""), &text), "");
    assert!(mistake(&family(2, file, ""), &text).starts_with(TOO_MANY));
    assert!(mistake(&family(1, file, "").repeat(3), &text).contains("too much data in all"));

    let with_rows = |count| {
        let rows = repeated(count, |n| format!("s{n}: {{a: x}},"));
        family(
            1,
            file,
            &format!("variables: {{by: site, values: {{{rows}}}}}"),
        )
    };
    let template = text + "v: ${var:a}\n";
    assert_eq!(mistake(&with_rows(1), &template), "");
    let padded = template.clone() + &"#".repeat(100_000);
    for text in [template, padded] {
        assert!(mistake(&with_rows(1_000), &text).contains("rendered for 1000 rows"));
    }
}

#[test]
fn a_values_file_can_be_as_wide_as_a_spreadsheet() {
    let table = |columns, rows| {
        let header = repeated(columns, |n| format!(",c{n}"));
        format!("site{header}\n") + &repeated(rows, |n| format!("s{n}{}\n", ",1".repeat(columns)))
    };
    let config = repeated(5_000, |n| format!("k{n}: ${{var:C{n}}}\n"));
    let values = &upload(&config, &table(16_383, 1)).unwrap().rows[0].values;
    assert_eq!(
        (values.len(), &*values["C7"], &*values["c7000"]),
        (16_383, "1", "1")
    );
    for columns in [16_384, 50_000] {
        assert!(
            upload("", &table(columns, 1))
                .unwrap_err()
                .starts_with("line 1: it has more than 16384 columns")
        );
    }
    assert!(
        upload("", &table(1_000, 100))
            .unwrap_err()
            .contains("larger than 512 KiB")
    );
}
