use std::collections::BTreeMap;

use primitives::digest::Digest;

use crate::{FamilySpec, Manifest, parse};

/// Releases before the defaults stored `telemetry: false` as they did its absence.
fn hash_when_applied_again(family: &FamilySpec) -> Digest {
    let (mut stored, mut applied) = (family.clone(), family.clone());
    stored.settings.declined = Default::default();
    applied.keep_generated(&stored, false);
    applied.revision_hash()
}

#[test]
fn released_manifests_keep_their_hashes() {
    let yaml = include_str!("frozen.yaml");
    let files = BTreeMap::from([("file.yaml".to_owned(), CONFIG_FILE.to_owned())]);
    let manifests = parse("frozen.yaml", yaml, &files).unwrap();
    let frozen: Vec<&str> = yaml
        .lines()
        .filter_map(|line| line.strip_prefix("--- # "))
        .collect();
    assert_eq!(manifests.len(), frozen.len());
    for (manifest, frozen) in manifests.iter().zip(frozen) {
        let (name, hash) = match manifest {
            Manifest::Family(family) => (&family.name, hash_when_applied_again(family)),
            Manifest::Plan { name, spec } => (name, spec.hash()),
            Manifest::Overlay { spec, .. } => (&spec.name, spec.hash()),
            Manifest::Budget(_) | Manifest::Policy(_) | Manifest::Tenant(_) => {
                panic!("no hash of it is stored")
            }
        };
        assert_eq!(hash.to_hex(), frozen, "{name}");
    }
}

const CONFIG_FILE: &str = "receivers: {nop: {}}\r\nexporters: {nop: {}}\r\n\
    service: {pipelines: {logs: {receivers: [nop], exporters: [nop]}}}\r\n";
