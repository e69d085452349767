//! Turns a supervised collector's own metrics on and off.

use std::os::unix::fs::PermissionsExt;

use super::{Home, Setup, Supervisor, programs};

/// A config file that the collector reads last. It keeps port 8888 free while the Supervisor bootstraps.
const METRICS_SWITCH: &str = "metrics-switch.yaml";

const METRICS_OFF: &str = "service: {telemetry: {metrics: {level: none}}}";

impl Supervisor {
    /// As [`Supervisor::start`], but own metrics are off only until [`Supervisor::allow_own_metrics`]. `outdated` removes
    /// from its config what releases without own metrics did not print.
    pub fn start_for_own_metrics(setup: Setup<'_>, home: &Home, outdated: bool) -> Self {
        let switch = home.directory(setup.name).join(METRICS_SWITCH);
        std::fs::write(&switch, METRICS_OFF).unwrap();
        Self::start_with(
            setup,
            home,
            &format!("--config={}", switch.display()),
            outdated,
            None,
        )
    }

    /// As [`Supervisor::start`], with own metrics under each config that sets their port. It adds no config file.
    pub fn start_with_own_metrics(setup: Setup<'_>, home: &Home) -> Self {
        let wrapper = home.directory(setup.name).join("collector.sh");
        let script = format!(
            r#"#!/bin/bash
if grep -qs METRICS_PORT "${{0%/*}}/storage/effective.yaml"; then
    for it; do shift; [[ $it == *metrics.level=none ]] || set -- "$@" "$it"; done
fi
exec {:?} "$@"
"#,
            programs().join("otelcol-test")
        );
        std::fs::write(&wrapper, script).unwrap();
        std::fs::set_permissions(&wrapper, PermissionsExt::from_mode(0o755)).unwrap();
        let options = &[setup.options, &["--executable", wrapper.to_str().unwrap()]].concat();
        Self::start(Setup { options, ..setup }, home)
    }

    /// Takes effect when its collector next starts.
    pub fn allow_own_metrics(&self) {
        self.override_config("{}");
    }

    /// As [`Supervisor::allow_own_metrics`], with settings that win over those that it is sent.
    pub fn override_config(&self, yaml: &str) {
        std::fs::write(self.directory.join(METRICS_SWITCH), yaml).unwrap();
    }

    /// Turns own metrics off until the collector starts with a config that sets their port. Call it while the Supervisor is stopped.
    ///
    /// A wrapper of the collector flips the switch, since a test that watches the config can be slower than the restart.
    pub fn allow_own_metrics_once_configured(&self) {
        self.override_config(METRICS_OFF);
        let [wrapper, settings] =
            ["collector.sh", "supervisor.yaml"].map(|it| self.directory.join(it));
        if wrapper.exists() {
            return;
        }
        let yaml = std::fs::read_to_string(&settings).unwrap();
        let collector = yaml
            .lines()
            .find_map(|it| it.strip_prefix("  executable: "))
            .unwrap();
        let script = format!(
            r#"#!/bin/sh
switch="${{0%/*}}/{METRICS_SWITCH}"
grep -qs METRICS_PORT "${{0%/*}}/storage/effective.yaml" && grep -q 'level: none' "$switch" && echo '{{}}' >"$switch"
exec {collector} "$@"
"#
        );
        std::fs::write(&wrapper, script).unwrap();
        std::fs::set_permissions(&wrapper, PermissionsExt::from_mode(0o755)).unwrap();
        std::fs::write(settings, yaml.replace(collector, &format!("{wrapper:?}"))).unwrap();
    }
}
