//! Offers to store the literal keys of an imported config as secrets.

use formats::import::keys::{Key, Replacement, keys};
use itertools::Itertools;
use otelconfig::value::Value;
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, idempotency_key};
use crate::output::{ask, notice};
use crate::render::text::clean;

/// The family that is to use the secrets.
pub struct Importer<'a> {
    pub family: &'a str,
    pub owner: Option<&'a str>,
    /// `--secrets` was given, so nothing is asked.
    pub stores_all: bool,
}

/// Stores the keys that the user agrees to, and returns the references that replace them.
pub async fn store(
    config: &Value,
    importer: &Importer<'_>,
    client: &Client,
) -> Result<Vec<Replacement>, Failure> {
    let mut agreed = keys(config, importer.family);
    agreed.retain(|it| importer.stores_all || ask(&clean(&question(it))) == Some(true));
    if agreed.is_empty() {
        return Ok(vec![]);
    }

    // An earlier try of this import may have stored the secret. One that a family uses must keep its value.
    let mut taken = super::list(client).await?.secrets;
    taken.retain(|it| !it.families.is_empty());
    let mut replacements = Vec::new();
    for key in agreed {
        let numbered = (2..).map(|number| format!("{}-{number}", key.name));
        let mut names = [key.name.clone()].into_iter().chain(numbered);
        let name = names
            .find(|name| taken.iter().all(|it| it.name != *name))
            .unwrap_or_default();

        let request = api::SetSecretRequest {
            name,
            value: Some(key.value.clone()),
            hosts: key.hosts.iter().cloned().collect(),
            owner: importer.owner.map(str::to_owned),
            note: "imported".to_owned(),
            idempotency_key: idempotency_key(),
            ..Default::default()
        };
        let stored = super::store(&request, client).await?;
        notice(crate::render::secrets::stored(&stored, true).trim_end());
        let is_alike = |it: &&api::Secret| it.hosts.iter().any(|host| stored.hosts.contains(host));
        if let Some(other) = taken.iter().find(is_alike) {
            let (new, other) = (clean(&stored.name), clean(&other.name));
            notice(format_args!(
                "secret {other} is for that host too. If it has the same key, refer to it in place of {new}, so that one rollout replaces both"
            ));
        }
        replacements.extend(key.replacements(&stored.name));
        taken.push(stored);
    }
    Ok(replacements)
}

fn question(key: &Key) -> String {
    let settings = key.settings.iter().map(|(path, _)| path).join(" and ");
    format!(
        "Store the key in {settings} as secret {}, for {}?",
        key.name,
        key.hosts.iter().join(", ")
    )
}
