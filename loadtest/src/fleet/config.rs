//! What a fleet is made of.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::time::Duration;

use crate::agent::{Options, Wire};
use crate::collector::Distribution;
use crate::pod::Pods;
use crate::script::ScriptFile;

/// Which transport the agents use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Transport {
    /// HTTP polling.
    #[default]
    Http,
    /// Persistent WebSocket connections.
    Ws,
    /// Half HTTP, half WebSocket.
    Mixed,
}

/// Agent `i` is agent `first + i × step` of the whole fleet. Fleets with the same `step` and different values of `first`
/// below it share no uid, however many pods they add.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Numbering {
    pub first: usize,
    pub step: usize,
}

impl Numbering {
    pub const WHOLE: Numbering = Numbering { first: 0, step: 1 };

    pub fn number(self, index: usize) -> usize {
        self.first + index * self.step
    }

    /// Part `index` of `count` equal parts of these agents.
    pub fn part(self, index: usize, count: usize) -> Numbering {
        Numbering {
            first: self.number(index),
            step: self.step * count,
        }
    }

    /// How many agents of each role of the whole fleet belong to this part.
    pub fn share(self, roles: &[(String, usize)]) -> Vec<(String, usize)> {
        let below = |end: usize| end.saturating_sub(self.first).div_ceil(self.step);
        let mut start = 0;
        let share = |(role, count): &(String, usize)| {
            let own = below(start + count) - below(start);
            start += count;
            (role.clone(), own)
        };
        roles.iter().map(share).collect()
    }
}

/// All there is to say about a fleet before it starts.
#[derive(Clone, Debug)]
pub struct FleetConfig {
    /// URLs of http, https, ws or wss; agent `i` starts at the `i`-th and moves on when a connection fails.
    pub servers: Vec<String>,
    pub transport: Transport,
    /// Agents that poll share so many connections to each server; none: each has its own.
    pub pool: Option<NonZeroU16>,
    /// Name and number; indices are given in this order.
    pub roles: Vec<(String, usize)>,
    /// Decides uids and attributes.
    pub seed: u64,
    pub pods: Pods,
    pub distribution: Distribution,
    /// Which agents of a larger fleet these are.
    pub numbering: Numbering,
    /// Non-identifying attributes that replace or add to the drawn ones.
    pub attributes: BTreeMap<String, String>,
    pub options: Options,
    /// The starts are spread evenly over this.
    pub ramp: Duration,
    pub scripts: ScriptFile,
    /// Sent as `Authorization: Bearer`.
    pub token: Option<String>,
    /// Instead of `token`, by role.
    pub role_tokens: BTreeMap<String, String>,
    /// PEM file of the certificates to trust over https and wss.
    pub ca: Option<PathBuf>,
    /// Servers that are not loopback are refused without this.
    pub allow_remote: bool,
}

// === impl Transport ===

impl Transport {
    /// A mixed fleet uses HTTP for even indices, and WebSocket for odd ones.
    pub(super) fn wire(self, index: usize) -> Wire {
        match self {
            Transport::Http => Wire::Http,
            Transport::Ws => Wire::Ws,
            Transport::Mixed if index.is_multiple_of(2) => Wire::Http,
            Transport::Mixed => Wire::Ws,
        }
    }
}

// === impl FleetConfig ===

impl FleetConfig {
    /// `agents` agents in the role `agent`, over HTTP, with the real supervisor's times.
    pub fn new(server: impl Into<String>, agents: usize) -> Self {
        FleetConfig {
            servers: vec![server.into()],
            transport: Transport::Http,
            pool: None,
            roles: vec![("agent".to_owned(), agents)],
            seed: 1,
            pods: Pods::Minimal,
            distribution: Distribution::default(),
            numbering: Numbering::WHOLE,
            attributes: BTreeMap::new(),
            options: Options::default(),
            ramp: Duration::ZERO,
            scripts: ScriptFile::default(),
            token: None,
            role_tokens: BTreeMap::new(),
            ca: None,
            allow_remote: false,
        }
    }

    /// As [`FleetConfig::new`], with times for tests ([`Options::fast`]).
    pub fn fast(server: impl Into<String>, agents: usize) -> Self {
        FleetConfig {
            options: Options::fast(),
            ..FleetConfig::new(server, agents)
        }
    }

    /// How many agents in all.
    pub fn agents(&self) -> usize {
        self.roles.iter().map(|(_, count)| count).sum()
    }
}
