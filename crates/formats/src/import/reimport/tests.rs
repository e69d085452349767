use super::*;
use crate::import::{from_files, manifest};

const CHART: &str = "\
receivers:
  otlp: {protocols: {http: {}}}
processors:
  batch: {}
exporters:
  # Ours.
  otlp_http:
    endpoint: http://a
    headers: {authorization: Bearer one}
service:
  pipelines:
    logs: {receivers: [otlp], processors: [batch], exporters: [otlp_http]}
    metrics: {receivers: [otlp], exporters: [otlp_http]}
";

fn config(text: &str) -> Value {
    from_files(&[text.to_owned()], "", &[], 0).unwrap().config
}

fn imported(edit: impl Fn(&str) -> String) -> Manifest {
    let import = from_files(&[CHART.to_owned()], "", &[], 0).unwrap();
    Manifest {
        yaml: edit(&manifest("otel", Some(10), "a = b", &import, &[])),
        ..Manifest::default()
    }
}

fn changes(family: &Manifest, chart: &str) -> Vec<String> {
    let found = compare(family, "otel", &config(chart), false)
        .unwrap()
        .changes;
    Vec::from_iter(found.iter().map(|it| format!("{:?} {}", it.kind, it.entry)))
}

fn merged(family: &Manifest, chart: &str, side: Side) -> Manifest {
    let comparison = compare(family, "otel/agent", &config(chart), false);
    comparison.unwrap().merged(side).unwrap()
}

#[test]
fn the_charts_changes_are_imported_and_the_familys_edits_stay() {
    let family = imported(|it| it.replace("batch: {}", "batch: {timeout: 5s}"));
    assert_eq!(changes(&family, CHART), [""; 0]);

    let chart = CHART
        .replace("http://a", "http://b")
        .replace("metrics: {", "traces: {");
    assert_eq!(
        changes(&family, &chart),
        [
            "Changed exporters.otlp_http",
            "Removed service.pipelines.metrics.exporters",
            "Removed service.pipelines.metrics.receivers",
            "Added service.pipelines.traces.exporters",
            "Added service.pipelines.traces.receivers",
        ]
    );

    let family = merged(&family, &chart, Side::Family);
    let file = FamilyFile::open(&family, "otel").unwrap();
    let expected = config(&chart.replace("batch: {}", "batch: {timeout: 5s}"));
    assert_eq!(file.config(&file.roles()["agent"]).unwrap(), expected);
    assert!(family.yaml.contains("# Ours."), "{}", family.yaml);
    assert_eq!(changes(&family, &chart), [""; 0]);
    assert_eq!(merged(&family, &chart, Side::Source), family);
}

#[test]
fn an_entry_that_both_have_changed_is_a_conflict_until_a_side_is_chosen() {
    let family = imported(|it| it.replace("http://a", "http://family"));
    let chart = CHART.replace("http://a", "http://chart");
    assert_eq!(changes(&family, &chart), ["Conflict exporters.otlp_http"]);

    for (side, kept) in [
        (Side::Source, "http://chart"),
        (Side::Family, "http://family"),
    ] {
        let family = merged(&family, &chart, side);
        assert!(family.yaml.contains(kept));
        assert_eq!(changes(&family, &chart), [""; 0]);
    }
}

#[test]
fn a_changed_secret_is_noticed_although_the_record_does_not_depend_on_it() {
    let chart = CHART.replace("Bearer one", "Bearer two");
    assert_eq!(Record::of(&config(&chart)), Record::of(&config(CHART)));
    let family = imported(str::to_owned);
    assert_eq!(changes(&family, &chart), ["Conflict exporters.otlp_http"]);
}

#[test]
fn without_a_record_every_difference_is_a_conflict() {
    let family = imported(|it| it.replace("# imported:", "#"));
    assert_eq!(changes(&family, CHART), [""; 0]);
    let chart = CHART.replace("batch: {}", "batch: {timeout: 1s}");
    assert_eq!(changes(&family, &chart), ["Conflict processors.batch"]);
}

#[test]
fn the_edit_that_reads_a_new_nodes_pod_logs_outlasts_a_change_of_the_chart() {
    let chart = CHART.replace(
        "receivers:\n",
        "receivers:\n  file_log: {include: [/a], operators: [{type: container}]}\n",
    );
    let connected = pod_logs::with_first_lines(&config(&chart));
    let import = from_files(&[connected.to_string()], "", &[], 0).unwrap();
    let family = Manifest {
        yaml: manifest("otel", Some(10), "a = b", &import, &[]),
        ..Manifest::default()
    };
    assert_eq!(changes(&family, &chart), [""; 0]);

    let chart = chart.replace("[/a]", "[/b]");
    assert_eq!(changes(&family, &chart), ["Changed receivers.file_log"]);
    let family = merged(&family, &chart, Side::Family);
    assert!(family.yaml.contains(pod_logs::SINCE_VARIABLE));
    assert_eq!(changes(&family, &chart), [""; 0]);
}
