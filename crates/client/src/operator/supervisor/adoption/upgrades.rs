//! `--upgrades`: the options of `muster-updater` on an adopted host.

use clap::Args;
use itertools::Itertools;

#[derive(Args)]
pub(super) struct UpgradeArgs {
    /// With --for systemd: run muster-updater above the Supervisor, so that rollouts can upgrade the collector
    #[arg(long, requires = "trust")]
    pub upgrades: bool,
    /// With --upgrades: URL prefix of the packages that the host accepts, and of their redirects (repeatable)
    #[arg(long, value_name = "URL", requires = "upgrades", value_parser = prefix)]
    trust: Vec<String>,
    /// With --upgrades: path on the host of an ECDSA P-256 public key (PEM) that must have signed each package
    #[arg(long, value_name = "PATH", requires = "upgrades", value_parser = path)]
    public_key: Option<String>,
}

impl UpgradeArgs {
    /// Empty without `--upgrades`.
    pub fn options(&self) -> String {
        let trust = self.trust.iter().map(|it| format!("--trust={it}"));
        let key = self.public_key.iter();
        trust
            .chain(key.map(|it| format!("--public-key={it}")))
            .join(" ")
    }
}

/// Neither a shell nor systemd gives these characters a meaning inside a word.
fn is_plain(text: &str) -> bool {
    text.chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_.:/+~".contains(c))
}

fn prefix(text: &str) -> Result<String, &'static str> {
    let is_url = reqwest::Url::parse(text).is_ok_and(|it| matches!(it.scheme(), "http" | "https"));
    (is_url && is_plain(text))
        .then(|| text.to_owned())
        .ok_or("expected an http or https URL of letters, digits and -_.:/+~")
}

fn path(text: &str) -> Result<String, &'static str> {
    (text.starts_with('/') && is_plain(text))
        .then(|| text.to_owned())
        .ok_or("expected an absolute path of letters, digits and -_.:/+~")
}
