//! The bytes of the fields about add-ons and recipes. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

#[test]
fn addons_and_old_facts_are_frozen() {
    let role = store::Role {
        addons: vec![store::Addon {
            name: "a".into(),
            selector: "b".into(),
            ..store::Addon::default()
        }],
        ..store::Role::default()
    };
    assert_eq!(hex::encode(role.encode_to_vec()), "42060a0161120162");
    let delivery = store::Delivery {
        old_facts: vec![store::OldFact {
            key: "a".into(),
            value: Some(String::new()),
            is_label: true,
        }],
        ..store::Delivery::default()
    };
    assert_eq!(
        hex::encode(delivery.encode_to_vec()),
        "a202070a016112001801"
    );
}

#[test]
fn followed_pipelines_and_a_familys_shares_are_frozen() {
    let addon = store::Addon {
        follows: [("a".into(), "b".into())].into(),
        exporter: "c".into(),
        ..store::Addon::default()
    };
    assert_eq!(hex::encode(addon.encode_to_vec()), "1a060a0161120162220163");

    let settings = store::FamilySettings {
        telemetry: Some(store::Telemetry {
            no_bytes: true,
            ..store::Telemetry::default()
        }),
        may_drop: [("a".into(), 1)].into(),
        ..store::FamilySettings::default()
    };
    assert_eq!(
        hex::encode(settings.encode_to_vec()),
        "3202500142050a01611001"
    );
}

/// Another hash would restart every agent that has an add-on.
#[test]
fn the_delivery_hash_of_a_combination_stays() {
    let file = |name: &str| {
        let (body, content_type) = ("service: {}".to_owned(), "text/yaml".to_owned());
        (
            name.to_owned(),
            otelconfig::family::ConfigFile { body, content_type },
        )
    };
    let [one, other] = ["nginx", "syslog"].map(|it| otelconfig::add::addon::File::Config.of(it));
    let config = ["collector.yaml", &one, &other].map(file).into();
    assert_eq!(
        otelconfig::family::delivery_hash(&config).to_hex(),
        "3157448ed5fae2d3ff1986162334423cedeb2196b05dc5ca791cdbfaa4bdcafd"
    );
}
