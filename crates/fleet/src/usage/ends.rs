//! What one config says about the receivers and exporters that a collector's counters name.

use otelconfig::read::model::SIGNALS;
use otelconfig::read::search::{Peer, Route, Topology};
use otelconfig::value::Value;

use super::components::{Key, Kind, Signal};
use super::wiring::Wiring;

#[derive(Debug, Default)]
pub struct Ends {
    /// Each exporter and signal in use, with its hosts or else its ID.
    pub exporters: Vec<(Key, String)>,
    /// The exporters that can send to another collector, grouped by their hosts. Those are empty if only the agent knows them.
    pub forwarding: Vec<(Vec<String>, Vec<Key>)>,
    pub receives_otlp: bool,
    pub wiring: Wiring,
}

impl Ends {
    pub fn of(config: &Value) -> Ends {
        let routes = Topology::of(config)
            .map(|it| it.routes().clone())
            .unwrap_or_default();
        let mut ends = Ends {
            receives_otlp: routes.all.iter().any(Route::receives_otlp),
            wiring: Wiring::of(config),
            ..Ends::default()
        };
        for route in routes.all.iter().filter(|it| !it.is_source()) {
            let hosts = if let Peer::Hosts(hosts) = &route.peer {
                hosts.clone()
            } else {
                vec![]
            };
            let key = |(id, signal): &(String, usize)| {
                Some(Key {
                    kind: Kind::Exporter,
                    id: id.clone(),
                    signal: Signal::named(SIGNALS[*signal])?,
                })
            };
            let keys = Vec::from_iter(route.components.iter().filter_map(key));
            ends.exporters.extend(keys.iter().map(|it| {
                (
                    it.clone(),
                    if hosts.is_empty() {
                        it.id.clone()
                    } else {
                        hosts.join(", ")
                    },
                )
            }));
            if route.sends_otlp() {
                ends.forwarding.push((hosts, keys));
            }
        }
        ends
    }

    /// An exporter's hosts, or its ID.
    pub fn destination<'a>(&'a self, exporter: &'a str) -> &'a str {
        let found = self.exporters.iter().find(|(key, _)| key.id == exporter);
        found.map_or(exporter, |(_, destination)| destination)
    }
}
