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

#[test]
fn pod_logs_that_skip_a_new_nodes_first_lines_are_an_earlier_form() {
    let piece = fill("kubernetes-logs", &[]).unwrap();
    let mut released = fill("kubernetes-logs", &[]).unwrap();
    let Some(Value::Map(receiver)) = released.config.at_mut(&["receivers", "file_log/pods"]) else {
        panic!("the recipe has no receiver");
    };
    receiver.remove("start_at");
    let Some(Value::List(operators)) = receiver.get_mut("operators") else {
        panic!("the receiver has no operators");
    };
    operators.remove(1);

    // `muster connect` makes the same edit as the recipe has.
    assert_eq!(
        crate::pod_logs::with_first_lines(&released.config),
        piece.config
    );
    for (added, is_earlier) in [(&released, true), (&piece, false)] {
        let family = add(&files(FAMILY, CONFIG), added, WEB).unwrap();
        assert_eq!(skips_first_lines(&family, &piece, WEB), is_earlier);
    }
}
