//! The secret of the first admin token, when the operator supplies it.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use anyhow::Context;

/// Secrets are stored under a fast hash, so a short one could be recovered from a backup.
const LENGTH: RangeInclusive<usize> = 32..=256;

#[derive(clap::Args, Debug)]
pub struct AdminToken {
    /// Use the secret in this file for the first admin token, instead of writing a random one to DIR/admin.token. Has
    /// no effect once that token has been created
    #[arg(long, requires = "require_tokens", value_name = "FILE")]
    admin_token_file: Option<PathBuf>,
}

impl AdminToken {
    /// The secret, or `None` without `--admin-token-file`.
    pub fn read(&self) -> anyhow::Result<Option<String>> {
        let Some(path) = &self.admin_token_file else {
            return Ok(None);
        };
        let text = std::fs::read_to_string(path)
            .with_context(|| format!("cannot read --admin-token-file {}", path.display()))?;
        let secret = text.trim();
        anyhow::ensure!(
            LENGTH.contains(&secret.len()) && secret.bytes().all(|byte| byte.is_ascii_graphic()),
            "--admin-token-file {} must hold {} to {} ASCII characters without spaces: create one with `openssl rand -hex 32`",
            path.display(),
            LENGTH.start(),
            LENGTH.end()
        );
        Ok(Some(secret.to_owned()))
    }
}
