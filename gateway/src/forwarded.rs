//! The address of a client behind trusted reverse proxies.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use http::HeaderMap;
use ipnet::IpNet;

/// The proxies whose `X-Forwarded-For` is believed. The default is none.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies(Arc<[IpNet]>);

impl TrustedProxies {
    /// Trusts every address in these ranges.
    pub fn new(ranges: &[IpNet]) -> Self {
        TrustedProxies(ranges.into())
    }

    /// Reads a CIDR range or a single address.
    pub fn parse_range(text: &str) -> Result<IpNet, String> {
        let text = text.trim();
        text.parse()
            .or_else(|_| text.parse::<IpAddr>().map(IpNet::from))
            .map_err(|_| "expected an IP address or a CIDR range, such as 10.0.0.0/8".to_owned())
    }

    /// The nearest hop that is not a trusted proxy. Entries to the left of it were written by the client, and are not read.
    pub(crate) fn client(&self, peer: SocketAddr, headers: &HeaderMap) -> SocketAddr {
        if !self.contains(peer) {
            return peer;
        }
        let values = headers.get_all("x-forwarded-for").iter().rev();
        let mut client = peer;
        for hop in values.flat_map(|value| value.as_bytes().rsplit(|byte| *byte == b',')) {
            let Some(hop) = parse_hop(hop) else { break };
            client = hop;
            if !self.contains(client) {
                break;
            }
        }
        client
    }

    fn contains(&self, address: SocketAddr) -> bool {
        // A dual-stack listener sees IPv4 peers as mapped IPv6 addresses.
        let contains = |range: &IpNet| range.contains(&address.ip().to_canonical());
        self.0.iter().any(contains)
    }
}

/// Most proxies send no port, which gives port 0.
fn parse_hop(hop: &[u8]) -> Option<SocketAddr> {
    let hop = std::str::from_utf8(hop).ok()?.trim();
    match hop.parse::<IpAddr>() {
        Ok(ip) => Some(SocketAddr::new(ip, 0)),
        Err(_) => hop.parse().ok(),
    }
}
