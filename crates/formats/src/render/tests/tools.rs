//! With the real Helm and Kustomize, and the library with which Flux substitutes variables. `make test-full` runs these.

use std::process::Command;

use super::*;

const PRODUCTION: &str = include_str!("cases/values-prod.yaml");

/// Runs a script in a new directory with these files. `$TESTS` is the repository's directory of tests.
fn shell(script: &str, files: &[(&str, &str)]) -> String {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::write(directory.path().join(name), text).unwrap();
    }
    let output = Command::new("sh")
        .args(["-ec", script])
        .env("TESTS", concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests"))
        .current_dir(&directory)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

fn helm(first: &str, second: &str) -> String {
    shell(
        r#"helm template otel "$TESTS/kubernetes/plain-chart" -f a -f b"#,
        &[("a", first), ("b", second)],
    )
}

fn checksum(manifests: &str) -> &str {
    manifests
        .lines()
        .find(|it| it.contains("checksum/muster-overlays"))
        .unwrap()
}

#[test]
#[ignore = "needs helm"]
fn slow_helms_output_shows_what_other_values_have_unmasked() {
    let email = masking("email");
    let base = ok(VALUES, &email, "--counts").file;
    // Unlike upstream's chart, this one has no such defaults to remove.
    let base = base.replace("      traces: null\n      metrics: null\n", "");
    assert!(!ok(&helm(&base, ""), &email, "").changed);
    let journal =
        "config: {service: {pipelines: {logs/host: {receivers: [otlp], exporters: [debug]}}}}";
    for second in [PRODUCTION, journal] {
        let output = helm(&base, second);
        assert_eq!(email.gaps(&config(&output)).unwrap().len(), 1);
        let rendered = ok(&output, &email, "");
        assert!(rendered.changed && email.gaps(&config(&rendered.file)) == Some(vec![]));
    }
}

#[test]
#[ignore = "needs helm"]
fn slow_rendering_after_helm_masks_the_charts_defaults_and_restarts_its_pods() {
    let output = helm("mode: daemonset", "");
    let [first, again, next] =
        ["email", "email", "card"].map(|it| ok(&output, &masking(it), "").file);
    assert_eq!(
        processors(&config(&first)),
        "[resource, transform/pii, batch]"
    );
    assert!(first == again && checksum(&first) != checksum(&next));
}

#[test]
#[ignore = "needs helm and kustomize"]
fn slow_kustomizes_output_is_rendered_with_its_generated_names_and_images() {
    let (email, base) = (masking("email"), helm("mode: daemonset", ""));
    let (_, workloads) = base.split_once("kind: Service").unwrap();
    let workloads = format!("apiVersion: v1\nkind: Service{workloads}");
    let build = |relay: &str, tag: &str| {
        let kustomization = format!(
            "{{namespace: shop, resources: [base.yaml], configMapGenerator: [{{name: otel, files: [relay.yaml]}}],
              images: [{{name: otel/opentelemetry-collector-contrib, newTag: {tag}}}]}}"
        );
        shell(
            "kustomize build",
            &[
                ("kustomization.yaml", &kustomization),
                ("base.yaml", &workloads),
                ("relay.yaml", relay),
            ],
        )
    };
    let relay = ConfigFile::read(CONFIG_MAP, "").unwrap().text();
    let output = build(&relay, "0.158.0");
    let rendered = ok(&output, &email, "").file;
    assert_eq!(
        processors(&config(&rendered)),
        "[resource, transform/pii, batch]"
    );
    checksum(&rendered);
    assert_eq!(ok(&rendered, &email, "--remove").file, output);
    assert!(
        !ok(
            &build(&ok(&relay, &email, "--counts").file, "0.158.0"),
            &email,
            ""
        )
        .changed
    );
    assert_has(
        &said(&build(&relay, "0.128.0"), &email, ""),
        "contrib:0.128.0: upgrade it first",
    );
}

#[test]
#[ignore = "needs kustomize and Go"]
fn slow_rendered_text_survives_fluxs_substitution() {
    let flux = |file: &str| {
        let script = r#"kustomize build >built; BACKEND=there GOWORK=off go -C "$TESTS/flux" run -buildvcs=false . <built"#;
        config(&shell(
            script,
            &[
                ("kustomization.yaml", "resources: [a.yaml]"),
                ("a.yaml", file),
            ],
        ))
    };
    let hashing = "sensitive: {action: mask, native: ['*'], patterns: [email], hash: {patterns: [email], key: '${env:KEY}'}}";
    let dollars = r"sensitive: {action: mask, patterns: [{name: price, regex: 'P\${2}[0-9]{6}', examples: [P$$123456]}]}";
    for (spec, flag) in [(EVERYTHING, ""), (hashing, "--flux"), (dollars, "--flux")] {
        let stable = overlay(spec);
        let direct = config(&ok(CONFIG_MAP, &stable, "--native --counts").file);
        let escaped = ok(CONFIG_MAP, &stable, &format!("--native --counts {flag}")).file;
        assert!(!ok(&escaped, &stable, "").changed);
        assert!(unescaped(&flux(&escaped)) == unescaped(&direct), "{spec}");

        let release = flux(&ok(FLUX, &stable, "--native").file);
        let masker = ["processors", &stable.forms()[0].insert[0].id];
        assert!(
            unescaped(&release).at(&masker) == unescaped(&direct).at(&masker),
            "{spec}"
        );
        assert_has(
            &release.to_string(),
            r#"{endpoint: there, headers: {x-key: "${env:KEY}"}}"#,
        );
    }
}
