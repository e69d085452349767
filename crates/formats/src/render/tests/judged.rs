//! How compliance and search judge a collector that runs a rendered config.

use otelconfig::judge::gaps::{Demand, OverlayVersion, Verdict};

use super::*;

/// As Muster stores a collector's report of it: with the defaults of `transform`, and redacted.
fn reported(file: &str) -> Value {
    let mut config = unescaped(&config(file));
    let Some(Value::Map(all)) = config.at_mut(&["processors"]) else {
        unreachable!()
    };
    for (_, settings) in all.iter_mut().filter(|it| it.0.starts_with("transform")) {
        let Value::Map(settings) = settings else {
            unreachable!()
        };
        for signal in ["log", "trace", "metric", "profile"] {
            settings
                .entry(format!("{signal}_statements"))
                .or_insert(Value::List(vec![]));
        }
    }
    otelconfig::read::redact::redact(&config)
}

fn judge(demand: Demand, config: &Value) -> Verdict {
    demand.judge(|it| proto::yaml::parse(it).ok())(config)
}

fn verdict(versions: &[&Overlay], config: &Value) -> Verdict {
    let forms = versions
        .iter()
        .flat_map(|it| OverlayVersion::of_forms(1, it));
    judge(Demand::Overlay(forms.collect()), config)
}

fn patterns(config: &Value, signal: &str) -> String {
    masks::patterns(Config::of(config), "transform/pii", signal).join(" ")
}

fn lacks(id: &str, what: &str) -> Verdict {
    Verdict::Broken(vec![format!("processor {id} lacks the overlay's {what}")])
}

fn with(config: &Value, path: &[&str], value: &str) -> Value {
    let mut config = config.clone();
    let parsed = proto::yaml::parse(&format!("a: {value}")).unwrap();
    *config.at_mut(path).unwrap() = parsed.at(&["a"]).unwrap().clone();
    config
}

#[test]
fn a_rendered_config_has_the_overlay_and_masks_with_or_without_counts() {
    let stable = overlay(EVERYTHING);
    for signal in ["logs", "traces", "metrics"] {
        for (flags, names) in [
            ("--counts", "email card token us-ssn id keys"),
            ("", "email card token us-ssn keys"),
        ] {
            let file = ok(
                &CONFIG_MAP.replace("logs:", &format!("{signal}:")),
                &stable,
                flags,
            )
            .file;
            for running in [config(&file), reported(&file)] {
                assert_eq!(verdict(&[&stable], &running), Verdict::Met);
                assert_eq!(patterns(&running, signal), names);
                let counted = judge(Demand::Counter(stable.clone().into()), &running);
                assert_eq!(counted == Verdict::Met, flags == "--counts");
            }
        }
    }
    let custom = masking("{name: id, regex: 'EMP-[0-9]{6}', examples: [EMP-004711]}");
    assert_eq!(
        patterns(&reported(&ok(CONFIG_MAP, &custom, "").file), "logs"),
        masks::ANY
    );
}

#[test]
fn an_exported_signal_needs_its_statements() {
    let email = masking("email");
    for flags in ["", "--counts"] {
        let traces = "pipelines:\n        traces: {receivers: [otlp], processors: [transform/pii], exporters: [otlphttp]}";
        let file = ok(CONFIG_MAP, &email, flags)
            .file
            .replace("pipelines:", traces);
        for running in [config(&file), reported(&file)] {
            assert_eq!(
                verdict(&[&email], &running),
                lacks("transform/pii", "statements for traces")
            );
            assert_eq!(
                ["logs", "traces"].map(|it| patterns(&running, it)),
                ["email", ""]
            );
        }
    }
}

#[test]
fn lost_statements_break_the_overlay_and_another_version_only_alters_it() {
    let (email, next) = (masking("email"), masking("email, card"));
    let path = ["processors", "transform/pii", "log_statements"];
    for flags in ["", "--counts"] {
        let healthy = reported(&ok(CONFIG_MAP, &email, flags).file);
        assert!(matches!(verdict(&[&next], &healthy), Verdict::Altered(_)));
        let groups = healthy.at(&path).unwrap().to_string();
        for list in [
            "[]",
            "null",
            "['set(log.body, 1)']",
            "[{statements: ['set(log.body, 1)']}]",
            &groups.replace("{context: log", "{conditions: ['false'], context: log"),
            &groups.replace("replace_pattern(log.body", "replace_pattern(log.event_name"),
        ] {
            let edited = with(&healthy, &path, list);
            assert_eq!(
                verdict(&[&email, &next], &edited),
                lacks("transform/pii", "statements for logs")
            );
        }
    }
}

#[test]
fn a_counter_without_statements_counts_nothing() {
    let email = masking("email");
    let id = format!(
        "transform/muster.count.{:08x}",
        email.sensitive.as_ref().unwrap().counter
    );
    let healthy = reported(&ok(CONFIG_MAP, &email, "--counts").file);
    let edited = with(&healthy, &["processors", &id, "log_statements"], "[]");
    assert_eq!(
        judge(Demand::Counter(email.into()), &edited),
        lacks(&id, "statements for logs")
    );
}

#[test]
fn the_native_engine_needs_its_patterns() {
    let stable = overlay(&EVERYTHING.replace("action", "native: ['*'], action"));
    let healthy = reported(&ok(CONFIG_MAP, &stable, "--native").file);
    assert_eq!(verdict(&[&stable], &healthy), Verdict::Met);
    let id = &stable.forms()[0].insert[0].id;
    for (key, value) in [
        ("patterns", "[email]"),
        ("custom_patterns", "[]"),
        ("keys", "[]"),
        ("action", "count"),
    ] {
        assert_eq!(
            verdict(&[&stable], &with(&healthy, &["processors", id, key], value)),
            lacks(id, key)
        );
    }
}

#[test]
fn written_statements_are_found_in_a_collectors_groups() {
    let stable = overlay(
        r#"config: 'processors: {transform: {log_statements: ["set(log.body, 1)"]}}', insert: [{processor: transform}]"#,
    );
    let healthy = reported(&ok(CONFIG_MAP, &stable, "").file);
    let of = |list| {
        verdict(
            &[&stable],
            &with(
                &healthy,
                &["processors", "transform", "log_statements"],
                list,
            ),
        )
    };
    assert_eq!(
        of("[{context: '', conditions: [], statements: ['set(log.body, 1)']}]"),
        Verdict::Met
    );
    assert!(matches!(
        of("[{statements: ['set(log.body, 2)']}]"),
        Verdict::Altered(_)
    ));
    assert_eq!(of("[]"), lacks("transform", "statements for logs"));
}
