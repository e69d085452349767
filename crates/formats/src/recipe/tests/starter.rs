//! The starter family of the chart `muster-collectors`.

use super::*;

const POD_LOGS: &str =
    include_str!("../../../../../deploy/helm/muster-collectors/starter/pod-logs.yaml");

#[test]
fn its_pod_logs_are_what_the_recipe_writes() {
    let piece = fill("kubernetes-logs", &[("skip_container", "collector")]).unwrap();
    let added = add(&files(FAMILY, CONFIG), &piece, WEB).unwrap();

    let file = FamilyFile::open(&added, "hosts").unwrap();
    let addon = &file.addons(&file.roles()["agent"])["pods"];
    assert_eq!(
        file.config(addon).unwrap(),
        proto::yaml::parse(POD_LOGS).unwrap()
    );
}
