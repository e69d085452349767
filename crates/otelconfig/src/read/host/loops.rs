//! Exporters that send to a receiver of their own collector.

use crate::judge::diff::listeners_of;
use crate::read::model::{Config, Kind};
use crate::read::search::destinations::{self, Purpose, authority};
use crate::value::Value;

/// The IDs of the config's own receivers to which this exporter sends a signal.
///
/// Only the addresses tell. A Service or a host port that leads back to the collector is not found.
pub fn own_receivers(config: &Value, exporter: &str, signal: &str) -> Vec<String> {
    let mut backends = destinations::of(config, exporter);
    backends.retain(|it| it.purpose == Purpose::Backend && it.takes(signal));

    let mut receivers = Vec::new();
    for component in Config::of(config).in_use() {
        if component.kind != Kind::Receiver {
            continue;
        }
        for listener in listeners_of(&component) {
            let mut addresses = backends.iter().map(|it| authority(it.address()));
            if addresses.any(|it| listener.accepts_own(it)) {
                receivers.push(component.id.to_owned());
            }
        }
    }
    receivers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::testing::flow;

    #[test]
    fn only_an_address_that_is_certain_to_be_the_receivers_counts() {
        for (listens, sends, expected) in [
            (":4318", "http://:4318", true),
            ("0.0.0.0:4318", "http://localhost:4318/", true),
            ("localhost:4318", "127.0.0.1:4318", true),
            ("${env:POD_IP}:4318", "http://${env:POD_IP}:4318", true),
            ("10.1.2.3:4318", "http://10.1.2.3:4318", true),
            (":4318", "http://gateway:4318", false),
            (":4318", "http://localhost:4319", false),
            (":4318", "http://${env:GATEWAY_HOST}:4318", false),
            // Another container of the pod can have this port on loopback.
            ("10.1.2.3:4318", "http://localhost:4318", false),
        ] {
            let config = flow(&format!(
                r#"{{receivers: {{otlp: {{protocols: {{http: {{endpoint: "{listens}"}}}}}}}},
                exporters: {{otlp_http: {{endpoint: "{sends}"}}}},
                service: {{pipelines: {{logs: {{receivers: [otlp], exporters: [otlp_http]}}}}}}}}"#
            ));
            let found = own_receivers(&config, "otlp_http", "logs");
            assert_eq!(found == ["otlp"], expected, "{listens} and {sends}");
        }
    }
}
