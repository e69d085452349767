//! What a file remembers, and what takes an overlay out.

use super::*;
use crate::config_file::marks::RENDERED;

const CARDS: &str =
    "families: ['payments-*'], sensitive: {action: mask, native: [payments-eu], patterns: [card]}";
const WRITTEN: &str = "families: [a], config: 'processors: {redaction: {blocked_values: [x]}}', insert: [{processor: redaction}]";

fn reporting(attribute: &str) -> String {
    let added = format!(
        "    extensions:
      opamp: {{agent_description: {{non_identifying_attributes: {{{attribute}: 'true'}}}}}}
    service:
      extensions: [opamp]
      telemetry: {{metrics: {{readers: [{{periodic: {{exporter: {{otlp: {{endpoint: 'https://a.example'}}}}}}}}]}}}}"
    );
    CONFIG_MAP.replace("    service:", &added)
}

/// With `comment` in place of each of rendering's own.
fn with_marks(file: &str, comment: &str) -> String {
    let line = |it: &str| {
        it.split_once(RENDERED)
            .map_or(it.to_owned(), |it| it.0.to_owned() + comment)
    };
    file.lines().map(|it| line(it) + "\n").collect()
}

#[test]
fn a_file_remembers_its_options_also_with_older_comments_or_none() {
    for (spec, flags) in [
        (CARDS, ""),
        (CARDS, "--counts"),
        (CARDS, "--native --counts"),
        (&CARDS.replace("mask", "count"), "--counts"),
        (WRITTEN, ""),
    ] {
        let stable = overlay(spec);
        let once = ok(CONFIG_MAP, &stable, &format!("--overlay=pii {flags}"));
        assert!(once.changed);
        for file in [
            with_marks(&once.file, RENDERED),
            with_marks(&once.file, ""),
            once.file,
        ] {
            assert!(!ok(&file, &stable, "").changed, "{spec} {flags}");
        }
    }
    let email = masking("email");
    let uncounted = ok(&reporting("muster.own_reader"), &email, "--counts=false").file;
    assert_has(
        &uncounted,
        "transform/pii:  # added by muster overlays render: overlay pii, masks email, --counts=false\n",
    );
    assert!(!ok(&uncounted, &email, "").changed);
    let counted = ok(&uncounted, &email, "--counts").file;
    assert!(counted.contains("forward/") && !ok(&counted, &email, "").changed);
}

#[test]
fn masking_is_taken_out_only_on_request() {
    let counting = overlay("sensitive: {action: count, patterns: [card]}");
    for (spec, id) in [(CARDS, "transform/pii"), (WRITTEN, "redaction")] {
        let file = ok(CONFIG_MAP, &overlay(spec), "--overlay=pii").file;
        for stable in [None, Some(&counting)] {
            assert_has(
                &run(&file, stable, "").unwrap_err(),
                &format!("would take out {id},"),
            );
            let pruned = run(&file, stable, "--prune").unwrap();
            assert_eq!(
                (&*pruned.file, pruned.pruned),
                (CONFIG_MAP, vec![id.to_owned()])
            );
        }
    }
    let file = ok(CONFIG_MAP, &masking("email, card"), "").file;
    assert!(said(&file, &masking("card"), "").ends_with("\nthe result no longer masks email"));
}

#[test]
fn an_overlay_that_awaits_its_rollout_is_named_and_a_secret_is_refused() {
    let request = RenderOverlaysRequest {
        file: CONFIG_MAP.into(),
        ..Default::default()
    };
    let mut overlays = Overlays {
        unreleased: vec![("pii".into(), 2)],
        ..Default::default()
    };
    let notes = |it: &Overlays| render(&request, it).unwrap().notes.concat();
    assert_has(
        &render(&request, &overlays).unwrap_err().to_string(),
        "no overlay is stable, so nothing would be masked: run `muster rollout start overlay/pii",
    );
    overlays.stable.push((1, masking("email")));
    assert_has(
        &notes(&overlays),
        "pii r2 has not completed a rollout, so r1",
    );
    overlays.secret.push("pii".into());
    assert!(matches!(render(&request, &overlays), Err(Error::Secret(_))));
}

#[test]
fn an_overlay_for_some_families_must_be_added_or_excluded() {
    let cards = overlay(CARDS);
    for flags in ["", "--prune"] {
        assert_has(
            &said(CONFIG_MAP, &cards, flags),
            "error: it would stay unmasked",
        );
    }
    let without = ok(CONFIG_MAP, &cards, "--exclude=overlay/pii");
    assert!(!without.changed && without.notes.is_empty());

    assert_has(
        &said(CONFIG_MAP, &masking("email"), "--exclude=overlay/pii"),
        "error: overlay pii selects every family",
    );
}

#[test]
fn only_a_config_that_reports_to_muster_counts() {
    for (attribute, counts) in [("muster.own_reader", true), ("vendor", false)] {
        let response = ok(&reporting(attribute), &masking("email"), "");
        assert_eq!(response.file.contains("forward/"), counts);
        assert_eq!(response.notes.concat().contains("not verified"), !counts);
    }
}

#[test]
fn only_the_signals_in_use_are_written() {
    let stable = masking("email, card, token");
    let sidecar = "kind: OpenTelemetryCollector\nspec:\n  mode: sidecar\n  config:\n    service:\n      pipelines:\n        traces: {receivers: [otlp], exporters: [otlp]}\n";
    let file = ok(sidecar, &stable, "--counts").file;
    let has = |file: &str| ["log_", "trace_", "metric_"].map(|it| file.contains(&format!(" {it}")));
    assert_eq!(has(&file), [false, true, false]);
    let more = file.replace(
        "        traces: {",
        "        logs: {receivers: [otlp], exporters: [otlp]}\n        traces: {",
    );
    assert_eq!(
        has(&ok(&more, &stable, "--counts=false").file),
        [true, true, false]
    );

    let whole = compose_untrimmed(&stable);
    assert!(has(&whole) == [true; 3] && !ok(&whole, &stable, "").changed);
}

fn compose_untrimmed(stable: &Overlay) -> String {
    let chosen = vec![(1, stable.clone())];
    let result = composition::compose(
        &config(CONFIG_MAP),
        Form::Plain,
        chosen,
        Options::default(),
        &mut vec![],
    );
    proto::yaml::to_yaml(&result.unwrap().untrimmed)
}
