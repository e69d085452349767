//! The columns that depend only on a config: effects, policy, search and flows.

use std::sync::Arc;

use fleet::flows::{Cohort, Gateways, Place, draw};
use otelconfig::judge::diff;
use otelconfig::judge::validate::{Rule, check_policies};
use otelconfig::read::search::{Peer, Search, Topology};
use otelconfig::value::Value;
use partition::client::configs;
use state::inventory::effective_key;

use super::cases::Defaults;
use super::situation::Situation;
use super::{Answer, list_or};

/// `before` is the subject's config before the last step.
pub fn answers(situation: &Situation<'_>, defaults: &Defaults, before: &Value) -> [Answer; 4] {
    let config = situation.subject.config();
    let [search, flows] = match stored_topology(situation) {
        Some(it) => [search(&it, &defaults.searches), flows(&it)],
        None => ["unknown"; 2].map(str::to_owned),
    };
    [
        ("effects", effects(before, &config)),
        ("policy", policy(&config)),
        ("search", search),
        ("flows", flows),
    ]
}

/// From the redacted effective config, as the API reads it.
fn stored_topology(situation: &Situation<'_>) -> Option<Topology> {
    let (server, id) = (situation.server(), situation.subject.id);
    let key = Arc::<str>::from(&*effective_key(&server.record(id)?));
    let config = configs::parsed(server.partition(id), &key, server.locate(id).1)?.config?;
    Topology::of(&config)
}

fn effects(before: &Value, after: &Value) -> String {
    let effects = diff::effects(before, after).into_iter();
    list_or(
        "none",
        effects.map(|it| format!("{:?} {}", it.kind, it.subject)),
    )
}

/// The rule is `require: {mask: email}`.
fn policy(config: &Value) -> String {
    let rule = Rule::RequireProcessor {
        pipeline: String::new(),
        processor: "mask:email".to_owned(),
    };
    let findings = check_policies(config, &[rule.always()]).into_iter();
    // The rest of a message repeats the rule and gives advice.
    list_or(
        "met",
        findings.map(|it| it.message.split(',').next().unwrap().to_owned()),
    )
}

fn search(topology: &Topology, searches: &[String]) -> String {
    let mut found = Vec::new();
    for text in searches {
        let (flag, term) = text.split_once(' ').expect("a flag and a term");
        let terms = [term.to_owned()];
        let search = match flag {
            "has" => Search::parse(&terms, &[], "", &[]),
            "lacks" => Search::parse(&[], &terms, "", &[]),
            "sends-to" => Search::parse(&[], &[], "", &terms),
            _ => panic!("there is no search `{flag}`"),
        };
        match search.unwrap().matches(topology) {
            Some(true) => found.push(text.clone()),
            Some(false) => {}
            None => found.push(format!("maybe {text}")),
        }
    }
    list_or("no match", found)
}

fn flows(topology: &Topology) -> String {
    let mut cohort = Cohort::new(String::new(), topology.routes().clone());
    cohort.agents = 1;
    let (cohorts, gateways) = ([cohort], Gateways::new());
    let mut ends = Vec::new();
    for node in draw(&cohorts, &gateways, 100).nodes {
        let note = match node.traffic.unmasked {
            0 => "",
            _ => " (not masked)",
        };
        ends.push(match node.places[0] {
            Place::Role(_) => continue,
            Place::Peer(Peer::Source(kind)) => format!("from {kind}"),
            Place::Peer(Peer::Hosts(hosts)) => format!("to {}{note}", hosts.join(", ")),
            Place::Peer(Peer::Local(kind)) => format!("to local {kind}{note}"),
            Place::Peer(Peer::Unknown(kind)) => format!("to unknown {kind}{note}"),
        });
    }
    list_or("none", ends)
}
