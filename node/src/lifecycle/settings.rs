//! The flags that a leader acts on, as a node registers them.
//!
//! Every viewer can read the values. Of a file they say only that it is set, since paths may differ between hosts.

use std::collections::BTreeSet;
use std::time::Duration;

use control::external_checks::{self, Credentials};
use membership::settings::{KEEP_STORAGE_FORMAT, SET, Settings, UNSET};

use super::Config;
use crate::otelcol::Binary;

pub(super) fn of(config: &Config) -> Settings {
    let partition = &config.partition;
    let (retention, timing) = (partition.retention, partition.timing);
    let [heartbeat, quorum, contact] = [timing.heartbeat, timing.quorum, timing.contact].map(time);
    let requires_tokens = config.cluster.iter().any(|it| it.config.requires_tokens);
    let flags = [
        ("agent-interval", time(partition.agent_interval)),
        ("lost-after", partition.lost_after_intervals.to_string()),
        ("offer-timeout", time(partition.offer_timeout)),
        ("keep-history", time(partition.history)),
        ("keep-absent", list(config.keep_absent.map(time))),
        ("archive-after", time(config.archive_after)),
        (
            "repair-after",
            list(config.cluster.as_ref().map(|_| time(config.repair_after))),
        ),
        ("keep-audit", list(retention.audit.map(time))),
        ("keep-rollouts", list(retention.rollouts.map(time))),
        ("keep-evidence", time(retention.evidence)),
        (KEEP_STORAGE_FORMAT, switch(config.keep_storage_format)),
        ("require-tokens", switch(requires_tokens)),
        (
            "compare-every",
            list(
                config
                    .cluster
                    .iter()
                    .map(|it| time(it.config.compare_every)),
            ),
        ),
        ("otelcol", distributions(&config.otelcol)),
        (
            "otelcol-candidate",
            distributions(&config.otelcol_candidates),
        ),
        ("package-hosts", list(&config.package_hosts)),
        (
            "timing",
            format!("heartbeat={heartbeat},quorum={quorum},contact={contact}"),
        ),
    ];
    let mut settings = of_checks(&config.external_checks);
    settings.extend(flags.map(|(flag, value)| (flag.to_owned(), value)));
    settings
}

fn of_checks(checks: &external_checks::Config) -> Settings {
    let (prometheus, webhook) = (&checks.prometheus_credentials, &checks.webhook_credentials);
    let flags = [
        (
            "prometheus",
            list(checks.prometheus.iter().map(|it| it.authority())),
        ),
        ("prometheus-headers-file", header_hosts(prometheus)),
        ("prometheus-token-file", switch(prometheus.token.is_some())),
        ("prometheus-ca-file", switch(prometheus.ca.is_some())),
        ("prometheus-cert", switch(prometheus.identity.is_some())),
        ("webhook-hosts", list(&checks.webhook_hosts)),
        ("webhook-headers-file", header_hosts(webhook)),
        ("webhook-ca-file", switch(webhook.ca.is_some())),
        ("webhook-cert", switch(webhook.identity.is_some())),
    ];
    flags.map(|(flag, value)| (flag.to_owned(), value)).into()
}

fn header_hosts(credentials: &Credentials) -> String {
    let hosts = credentials.headers.iter().map(|file| file.host.as_ref());
    list(hosts.map(|host| host.map_or_else(|| SET.to_owned(), ToString::to_string)))
}

fn distributions(binaries: &[Binary]) -> String {
    list(
        binaries
            .iter()
            .map(|it| it.distribution.as_deref().unwrap_or(SET)),
    )
}

fn switch(is_set: bool) -> String {
    list(is_set.then_some(SET))
}

/// Ignores order and repetition.
fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let items: BTreeSet<String> = items.into_iter().map(|it| it.to_string()).collect();
    match items.is_empty() {
        true => UNSET.to_owned(),
        false => Vec::from_iter(items).join(","),
    }
}

/// In the largest unit that is exact.
fn time(duration: Duration) -> String {
    let ms = duration.as_millis();
    let units = [
        (86_400_000, "d"),
        (3_600_000, "h"),
        (60_000, "m"),
        (1_000, "s"),
    ];
    let exact = units.into_iter().find(|(size, _)| ms.is_multiple_of(*size));
    let (size, unit) = exact.unwrap_or((1, "ms"));
    format!("{}{unit}", ms / size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_one_spelling_and_no_secret() {
        let secret = uuid::Uuid::new_v4().to_string();
        let settings = of_checks(&external_checks::Config {
            prometheus: Some(format!("http://127.0.0.1:9090/{secret}").parse().unwrap()),
            prometheus_credentials: Credentials {
                token: Some(secret.clone().into()),
                ..Credentials::default()
            },
            webhook_hosts: vec!["B.test:80".parse().unwrap(), "a.test".parse().unwrap()],
            webhook_credentials: Credentials::default(),
        });
        assert_eq!(settings["prometheus"], "127.0.0.1:9090");
        assert_eq!(settings["prometheus-token-file"], "set");
        assert_eq!(settings["webhook-hosts"], "a.test,b.test:80");
        assert!(settings.values().all(|value| !value.contains(&secret)));
        let times = [1_500, 90_000, 172_800_000].map(Duration::from_millis);
        assert_eq!(times.map(time), ["1500ms", "90s", "2d"]);
    }
}
