use std::collections::BTreeMap;

use super::*;

fn grants(entries: &[(&str, &str)]) -> BTreeMap<String, Grant> {
    let mut all: BTreeMap<String, Grant> = BTreeMap::new();
    for (team, entry) in entries {
        let grant = all.entry((*team).to_owned()).or_default();
        match entry.starts_with('/') {
            true => grant.paths.push((*entry).to_owned()),
            false => grant.namespaces.push((*entry).to_owned()),
        }
    }
    all
}

#[test]
fn grants_of_two_teams_cannot_cover_the_same_records() {
    for (one, other, overlaps) in [
        ("shop", "shop", true),
        ("shop", "shop*", true),
        ("shop-*", "shop-eu", true),
        ("shop-*", "shop-eu-*", true),
        ("shop", "shop-*", false),
        ("shop-*", "shopping", false),
        ("/var/log/**", "/var/log/shop/**", true),
        ("/var/log/shop/**", "/var/log/shopping/**", false),
    ] {
        for pair in [[("a", one), ("b", other)], [("b", one), ("a", other)]] {
            assert_eq!(overlap(&grants(&pair)).is_some(), overlaps, "{pair:?}");
        }
    }

    let behind_its_own = grants(&[("a", "shop*"), ("a", "shop-a"), ("b", "shop-b")]);
    assert!(overlap(&behind_its_own).is_some());
}

#[test]
fn no_spelling_of_a_path_leaves_the_granted_directory() {
    let grant = &grants(&[("a", "/var/log/shop/**")])["a"];
    for inside in ["/var/log/shop/*.log", "/var/log/shop/**/a..b.log"] {
        assert!(grant.has_path(inside), "{inside}");
    }
    for outside in [
        "/var/log/shop",
        "/var/log/shop*/a.log",
        "/var/log/shop/../pay/a.log",
        "/var/log/shop/{.,.}./pay/a.log",
        r"/var/log/shop/\.\./pay/a.log",
        "/var/log/shop/${env:UP}/a.log",
        "var/log/shop/a.log",
    ] {
        assert!(!grant.has_path(outside), "{outside}");
    }
}

#[test]
fn a_message_is_about_a_team_only_if_it_names_one_of_its_steps() {
    let text = "processors::filter/muster.tenant.shop-eu.noise: cannot parse";
    assert!(is_mentioned("shop-eu", text) && !is_mentioned("shop", text));
    assert_eq!(
        in_own_terms("shop-eu", text),
        "processors::filter/noise: cannot parse"
    );
    assert_eq!(
        team_of("filter/muster.tenant.shop-eu.noise"),
        Some("shop-eu")
    );
    assert_eq!(team_of(FOLDED), None);
}
