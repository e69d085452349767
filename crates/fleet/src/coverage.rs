//! Compares what should report with what does.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use primitives::selector::{Selector, Test};

/// Attributes and labels that name an environment, in order of preference.
pub const ENVIRONMENT_KEYS: [&str; 4] = [
    "deployment.environment.name",
    "deployment.environment",
    "environment",
    "env",
];

/// The status of an agent, best first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum Status {
    Covered,
    /// With the reason.
    Outdated(String),
    Unmanaged,
    /// Since this time. The agent that was seen last is the best.
    Silent(Reverse<u64>),
}

/// An agent that an expectation's selector matches.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Agent {
    pub uid: [u8; 16],
    pub name: String,
    /// Its host and node names, after [`normalise`].
    pub hosts: Vec<String>,
    pub status: Status,
    /// Why the collector of a connected agent does not work. The status is then `Silent`, which older nodes also read as
    /// a gap.
    pub down: Option<String>,
}

/// An entry of a host list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// After [`normalise`].
    pub name: String,
    /// Empty: the list names none.
    pub environment: String,
}

/// The agents that were found for one host.
#[derive(Debug, Default)]
pub struct Match<'a> {
    pub agents: Vec<&'a Agent>,
    /// An agent reports this host's short name, which other hosts of the list share.
    pub ambiguous: bool,
}

impl Agent {
    pub fn is_connected(&self) -> bool {
        self.down.is_some() || !matches!(self.status, Status::Silent(_))
    }

    /// Best first. A connected agent explains a gap better than the record of one that has gone.
    fn rank(&self) -> (bool, &Status) {
        (!self.is_connected(), &self.status)
    }
}

impl<'a> Match<'a> {
    /// The agent that decides the host's status. None: the host is missing.
    pub fn best(&self) -> Option<&'a Agent> {
        self.agents.iter().copied().min_by_key(|agent| agent.rank())
    }
}

/// A host name as it is compared: in lower case, without a final dot.
pub fn normalise(name: &str) -> String {
    name.trim().trim_end_matches('.').to_lowercase()
}

/// The first label of a fully qualified name. None for a short name or an IPv4 address.
fn short_name(name: &str) -> Option<&str> {
    let is_address = name.bytes().all(|b| b.is_ascii_digit() || b == b'.');
    name.split_once('.')
        .filter(|_| !is_address)
        .map(|(short, _)| short)
}

/// The environment that a selector requires, as in `env = prod`.
pub fn required_environment(selector: &Selector) -> Option<&str> {
    selector.terms().iter().find_map(|term| match term.test() {
        Test::Equal(value) if ENVIRONMENT_KEYS.contains(&term.key()) => Some(value.as_str()),
        _ => None,
    })
}

/// Finds the agents of each host, in the order of `hosts`.
///
/// A short name matches a fully qualified one with the same first label. Names in different domains never match, and
/// one short name never covers two qualified hosts.
pub fn match_hosts<'a>(hosts: &[Host], agents: &[&'a Agent]) -> Vec<Match<'a>> {
    let mut exact = BTreeMap::new();
    let mut qualified: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, host) in hosts.iter().enumerate() {
        exact.insert(host.name.as_str(), index);
        if let Some(short) = short_name(&host.name) {
            qualified.entry(short).or_default().push(index);
        }
    }
    let mut matches: Vec<Match<'a>> = hosts.iter().map(|_| Match::default()).collect();
    for agent in agents {
        for name in &agent.hosts {
            let same = exact.get(name.as_str());
            let shortened = short_name(name).and_then(|short| exact.get(short));
            let longer = qualified.get(name.as_str()).map_or(&[][..], Vec::as_slice);
            let only_longer = longer.first().filter(|_| longer.len() == 1);
            for index in same.into_iter().chain(shortened).chain(only_longer) {
                matches[*index].agents.push(agent);
            }
            for index in longer.iter().filter(|_| longer.len() > 1) {
                matches[*index].ambiguous = true;
            }
        }
    }
    matches
}

/// The best agents for a count, at most `count` of them. The remainder is missing.
///
/// A restarted pod leaves a silent record under its old uid, so each name is silent at most once, and never while an
/// agent of that name is connected.
pub fn fill_count<'a>(count: u64, agents: &[&'a Agent]) -> Vec<&'a Agent> {
    let mut ranked = agents.to_vec();
    ranked.sort_by(|a, b| (a.rank(), &a.name, a.uid).cmp(&(b.rank(), &b.name, b.uid)));
    let mut names = BTreeSet::new();
    ranked.retain(|agent| names.insert(agent.name.as_str()) || agent.is_connected());
    ranked.truncate(usize::try_from(count).unwrap_or(usize::MAX));
    ranked
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agent(name: &str, status: Status) -> Agent {
        Agent {
            uid: [0; 16],
            name: name.to_owned(),
            hosts: vec![normalise(name)],
            status,
            down: None,
        }
    }

    /// For each host: `y` found, `n` missing, `?` ambiguous.
    fn found(hosts: &str, agents: &str) -> String {
        let host = |name: &str| Host {
            name: name.to_owned(),
            environment: String::new(),
        };
        let hosts: Vec<Host> = hosts.split(' ').map(host).collect();
        let agents: Vec<Agent> = agents
            .split(' ')
            .map(|name| agent(name, Status::Covered))
            .collect();
        let matches = match_hosts(&hosts, &agents.iter().collect::<Vec<_>>());
        let letter = |found: &Match<'_>| match (found.best(), found.ambiguous) {
            (Some(_), _) => 'y',
            (None, true) => '?',
            (None, false) => 'n',
        };
        matches.iter().map(letter).collect()
    }

    #[test]
    fn short_and_qualified_names_match_unless_that_could_hide_a_host() {
        assert_eq!(found("a b.example c", "A.Example. B"), "yyn");
        assert_eq!(found("a.eu.example", "a.us.example"), "n");
        assert_eq!(found("a.eu.example a.us.example", "a"), "??");
        assert_eq!(found("a.eu.example a.us.example", "a a.us.example"), "?y");
        assert_eq!(found("10.0.0.1 10.0.0.2", "10 10.0.0.2"), "ny");
    }

    #[test]
    fn a_collector_that_is_down_ranks_between_a_working_and_a_departed_one() {
        let down = Agent {
            down: Some("the collector was stopped".to_owned()),
            ..agent("b", Status::Silent(Reverse(1)))
        };
        let (departed, working) = (
            agent("a", Status::Silent(Reverse(9))),
            agent("c", Status::Unmanaged),
        );
        let ranked = fill_count(3, &[&departed, &down, &working]);
        let names: Vec<&str> = ranked.iter().map(|agent| agent.name.as_str()).collect();
        assert_eq!(names, ["c", "b", "a"]);
    }

    #[test]
    fn replaced_pods_do_not_explain_a_shortfall() {
        let silent = |name, since_ms| agent(name, Status::Silent(Reverse(since_ms)));
        let agents = [
            silent("a", 9),
            agent("a", Status::Unmanaged),
            silent("b", 1),
            silent("b", 2),
            silent("c", 5),
            agent("d", Status::Covered),
        ];
        let agents: Vec<&Agent> = agents.iter().collect();
        let names = |count| -> String {
            fill_count(count, &agents)
                .iter()
                .map(|agent| agent.name.as_str())
                .collect()
        };
        assert_eq!([names(1), names(3), names(9)], ["d", "dac", "dacb"]);
    }
}
