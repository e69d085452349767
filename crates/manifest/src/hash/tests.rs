use std::collections::BTreeMap;

use crate::{Manifest, parse};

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
            Manifest::Family(family) => (&family.name, family.revision_hash()),
            Manifest::Plan { name, spec } => (name, spec.hash()),
            Manifest::Overlay { spec, .. } => (&spec.name, spec.hash()),
            Manifest::Budget(_) | Manifest::Policy(_) => panic!("no hash of it is stored"),
        };
        assert_eq!(hash.to_hex(), frozen, "{name}");
    }
}

const CONFIG_FILE: &str = "receivers: {nop: {}}\r\nexporters: {nop: {}}\r\n\
    service: {pipelines: {logs: {receivers: [nop], exporters: [nop]}}}\r\n";
