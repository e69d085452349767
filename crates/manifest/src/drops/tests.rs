use super::*;
use crate::{FamilySpec, Manifest, checks, compose, inline, parse, weakened};

/// Also checks that the manifest is written as it was read.
fn read(kind: &str, spec: &str) -> Result<Manifest, String> {
    let parsed = |yaml: &str| parse("", yaml, &BTreeMap::new()).map(|mut it| it.remove(0));
    let yaml =
        format!("apiVersion: muster/v1\nkind: {kind}\nmetadata: {{name: a}}\nspec: {{{spec}}}");
    let manifest = parsed(&yaml).map_err(|it| it[0].message.clone())?;
    assert_eq!(parsed(&inline(&manifest)).unwrap(), manifest);
    Ok(manifest)
}

fn family(role: &str, options: &str) -> Result<FamilySpec, String> {
    filtering(role, "", options)
}

fn filtering(role: &str, processors: &str, options: &str) -> Result<FamilySpec, String> {
    let config = format!(
        "service: {{pipelines: {{logs: {{receivers: [otlp], {processors}exporters: [otlp]}}}}}}"
    );
    let roles = format!("[{{name: {role}, selector: '*', config: '{config}'}}]");
    match read(
        "Family",
        &format!("precedence: 1, telemetry: {{{options}}}, roles: {roles}"),
    )? {
        Manifest::Family(family) => Ok(FamilySpec::clone(&family)),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_family_declares_by_role_and_signal() {
    let mut hashes = std::collections::BTreeSet::new();
    for (role, declared, shares) in [
        ("agent", "70%", [0.7; 3]),
        ("agent", "{agent: 70%}", [0.7; 3]),
        ("logs", "{logs: 70%}", [0.7; 3]),
        ("logs", "{logs: {logs: 70%}}", [0.7, 0.0, 0.0]),
        ("agent", "{logs: 70%}", [0.7, 0.0, 0.0]),
        ("agent", "{logs: 70%, agent: 10%}", [0.1; 3]),
        (
            "agent",
            "{logs: 70%, traces: 5%, agent: {traces: 100%}}",
            [0.7, 0.0, 1.0],
        ),
    ] {
        let [before, after] =
            ["", &format!("mayDrop: {declared}")].map(|it| family(role, it).unwrap());
        let declared = after.settings.shares();
        assert_eq!(SIGNALS.map(|it| declared.of_signal(role, it)), shares);
        assert_eq!(
            [
                weakened(&before, &after).len(),
                weakened(&after, &before).len()
            ],
            [1, 0]
        );
        assert_eq!(before.roles, after.roles);
        assert!(hashes.insert(after.revision_hash()));
    }
    for wrong in [
        "{log: 1%}",
        "{agent/logs: 1%}",
        "{agent: {spans: 1%}}",
        "{logs: {agent: 1%}}",
        "{logs: 70}",
        "[logs]",
    ] {
        assert!(
            family("agent", &format!("mayDrop: {wrong}")).is_err(),
            "{wrong}"
        );
    }
}

const NOISE: &str = "processors: [filter/noise, transform], ";

#[test]
fn a_components_share_excuses_no_signal_and_no_other_role() {
    let declared = "mayDrop: {agent: {filter/noise: 90%, otlp: 50%, logs: 10%}}";
    let declaring = filtering("agent", NOISE, declared).unwrap();
    let shares = declaring.settings.shares();

    let expected = [("filter/noise".to_owned(), 0.9), ("otlp".to_owned(), 0.5)];
    assert_eq!(shares.of_components("agent"), expected.into());
    assert_eq!(shares.of_components("gateway"), BTreeMap::new());
    assert_eq!(
        SIGNALS.map(|it| shares.of_signal("agent", it)),
        [0.1, 0.0, 0.0]
    );

    let by_signal = filtering("agent", NOISE, "mayDrop: {agent: {logs: 10%}}").unwrap();
    assert_ne!(declaring.revision_hash(), by_signal.revision_hash());
    assert_eq!(declaring.roles, by_signal.roles);
}

#[test]
fn a_share_names_a_signal_or_a_component_of_its_role() {
    for key in ["log", "filter", "filter/other", ""] {
        let declared = format!("mayDrop: {{agent: {{'{key}': 70%}}}}");
        assert_eq!(
            filtering("agent", NOISE, &declared).unwrap_err(),
            format!(
                "spec.telemetry.mayDrop.agent has an unknown key `{key}`: valid keys are logs, metrics, traces, \
                 and the IDs of the role's processors and receivers"
            )
        );
    }

    let without_role = filtering("agent", NOISE, "mayDrop: {filter/noise: 70%}");
    assert!(without_role.unwrap_err().contains("not a role"));
}

#[test]
fn a_components_share_rises_unless_it_comes_with_its_filter() {
    let declaring = |processors, shares| {
        filtering(
            "agent",
            processors,
            &format!("mayDrop: {{agent: {{{shares}}}}}"),
        )
        .unwrap()
    };

    for (processors, before, after, rises) in [
        ("", "", "filter/noise: 90%", None),
        ("", "", "transform: 90%", Some("transform")),
        ("", "", "otlp: 90%", Some("otlp")),
        (NOISE, "", "filter/noise: 90%", Some("filter/noise")),
        (
            NOISE,
            "filter/noise: 60%",
            "filter/noise: 90%",
            Some("filter/noise"),
        ),
        (NOISE, "filter/noise: 90%", "filter/noise: 60%", None),
    ] {
        let expected = rises.map(|id| {
            format!("mayDrop rises for {id} of role agent: the flow check accepts more lost data")
        });
        assert_eq!(
            weakened(&declaring(processors, before), &declaring(NOISE, after)),
            Vec::from_iter(expected)
        );
    }
}

#[test]
fn an_overlays_declaration_changes_its_hash_and_no_config() {
    let overlay = |more: &str| {
        let spec = format!(
            "config: 'processors: {{filter: {{}}}}', insert: [{{processor: filter}}], {more}"
        );
        read("Overlay", &spec).map(|it| match it {
            Manifest::Overlay { spec, .. } => *spec,
            other => panic!("{other:?}"),
        })
    };
    let (roles, plain) = (family("agent", "").unwrap().roles, overlay("").unwrap());
    for (declared, shares) in [("60%", [0.6; 3]), ("{logs: 60%}", [0.6, 0.0, 0.0])] {
        let declaring = overlay(&format!("mayDrop: {declared}")).unwrap();
        assert_eq!(SIGNALS.map(|it| declaring.may_drop(it)), shares);
        assert_ne!(declaring.hash(), plain.hash());
        let [with, without] =
            [&declaring, &plain].map(|it| compose("a", &roles, &[(it, &[])]).unwrap());
        assert_eq!(with, without);
    }
    assert!(overlay("mayDrop: {agent: 60%}").is_err());
    assert!(overlay("mayDrop: {filter: 60%}").is_err());
}

#[test]
fn bytes_change_a_revision_only_when_they_are_on() {
    let [unset, off, on] =
        ["", "bytes: false", "bytes: true"].map(|it| family("agent", it).unwrap());
    assert_eq!(unset.revision_hash(), off.revision_hash());
    assert!(checks::blind_spots(&on).is_empty());
    // Other views would restart every collector that counts bytes.
    assert_eq!(
        on.revision_hash().to_hex(),
        "23be88cafc11f0d4c9714242a53471e04f3371144cd1302785639d94bb316e6c"
    );
}
