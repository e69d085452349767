//! The file of `--sso-config`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use fleet::governance::grants::Grant;
use otelconfig::family::check_name;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::http_client::secure_url;

const ISSUERS_MAX: usize = 16;
/// A caller's roles travel to the node in one header.
const RULES_MAX: usize = 1_000;
/// The domains of Entra ID's issuers, in the global and national clouds.
const ENTRA_DOMAINS: [&str; 6] = [
    ".microsoftonline.com",
    ".microsoftonline.us",
    ".microsoftonline.cn",
    ".chinacloudapi.cn",
    ".windows.net",
    ".ciamlogin.com",
];

/// The trusted issuers.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    pub(crate) issuers: Vec<IssuerConfig>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct IssuerConfig {
    pub name: String,
    pub url: String,
    client_id: Option<String>,
    cli_client_id: Option<String>,
    audience: Option<String>,
    scopes: Option<Vec<String>>,
    name_claim: Option<String>,
    groups_claim: Option<String>,
    pub ca_file: Option<PathBuf>,
    pub token_file: Option<PathBuf>,
    pub roles: Vec<Rule>,
}

/// Gives a role to tokens that have the group and all the claims.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rule {
    pub group: Option<String>,
    #[serde(default)]
    pub claims: BTreeMap<String, Value>,
    role: String,
    // A `team:` that a template left empty must not mean the whole fleet.
    #[serde(default, deserialize_with = "present")]
    team: Option<String>,
}

/// What the console and `muster login` need to sign a person in. None of it is secret.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SignIn {
    /// The provider's URL.
    pub issuer: String,
    /// Of the console.
    pub client_id: String,
    /// Of `muster login`.
    pub cli_client_id: String,
    /// To ask for.
    pub scopes: Vec<String>,
}

fn present<'de, D: serde::Deserializer<'de>>(value: D) -> Result<Option<String>, D::Error> {
    Option::<String>::deserialize(value).map(|team| Some(team.unwrap_or_default()))
}

impl Config {
    /// Reads YAML or JSON. The error names the key and the fix.
    pub fn parse(text: &str) -> Result<Self, String> {
        let config: Config = serde_saphyr::from_str_with_options(text, proto::yaml::limits())
            .map_err(|error| error.to_string())?;
        if !(1..=ISSUERS_MAX).contains(&config.issuers.len()) {
            return Err(format!("issuers: list 1 to {ISSUERS_MAX} issuers"));
        }
        let (mut names, mut urls) = (BTreeSet::new(), BTreeSet::new());
        for (at, issuer) in config.issuers.iter().enumerate() {
            let checked = issuer.check();
            checked.map_err(|why| format!("issuers[{at}].{why}"))?;
            if !names.insert(&issuer.name) || !urls.insert(&issuer.url) {
                return Err(format!(
                    "issuers[{at}]: an earlier issuer has the same name or url; merge their roles"
                ));
            }
        }
        if config
            .issuers
            .iter()
            .flat_map(IssuerConfig::sign_in)
            .count()
            > 1
        {
            return Err(
                "issuers: only one can have a clientId; give the others an audience".to_owned(),
            );
        }
        Ok(config)
    }
}

impl IssuerConfig {
    fn check(&self) -> Result<(), String> {
        check_name("issuer", &self.name).map_err(|error| format!("name: {error}"))?;
        secure_url(&self.url).map_err(|why| format!("url: {why}"))?;
        let audiences = self.audiences();
        if audiences.is_empty() || audiences.contains(&"") {
            return Err("clientId: set it if people sign in here, or `audience` for workloads; neither can be empty".to_owned());
        }
        if self.client_id.is_none() && (self.cli_client_id.is_some() || self.scopes.is_some()) {
            return Err("clientId: cliClientId and scopes need it".to_owned());
        }
        let lacks_openid = |scopes: &Vec<String>| !scopes.iter().any(|scope| scope == "openid");
        if self.scopes.as_ref().is_some_and(lacks_openid) {
            return Err("scopes: add `openid`".to_owned());
        }
        if !(1..=RULES_MAX).contains(&self.roles.len()) {
            return Err(format!("roles: list 1 to {RULES_MAX} rules"));
        }
        let mut rules = self.roles.iter().enumerate();
        rules.try_for_each(|(at, rule)| rule.check().map_err(|why| format!("roles[{at}]: {why}")))
    }

    pub fn audiences(&self) -> Vec<&str> {
        let all = [&self.client_id, &self.cli_client_id, &self.audience];
        all.into_iter().filter_map(Option::as_deref).collect()
    }

    pub fn name_claim(&self) -> &str {
        let default = self.client_id.as_ref().map_or("sub", |_| "email");
        self.name_claim.as_deref().unwrap_or(default)
    }

    /// Whether a token that names these clients, in `aud` and `azp`, is a workload's and not a person's sign-in.
    pub fn is_for_workloads(&self, names: impl Fn(&str) -> bool) -> bool {
        let named = |client: &Option<String>| client.as_deref().is_some_and(&names);
        named(&self.audience) && !named(&self.client_id) && !named(&self.cli_client_id)
    }

    /// Whether callers are named by a claim that the provider documents as unfit for authorisation.
    pub fn has_mutable_names(&self) -> bool {
        let url = secure_url(&self.url).ok();
        let host = url.as_ref().and_then(|url| url.host_str()).unwrap_or("");
        let mutable = ["email", "preferred_username", "upn", "unique_name", "name"];
        ENTRA_DOMAINS.iter().any(|domain| host.ends_with(domain))
            && mutable.contains(&self.name_claim())
    }

    pub fn groups_claim(&self) -> &str {
        self.groups_claim.as_deref().unwrap_or("groups")
    }

    pub fn sign_in(&self) -> Option<SignIn> {
        let client_id = self.client_id.clone()?;
        let default = || ["openid", "email", "profile", "offline_access"].map(str::to_owned);
        Some(SignIn {
            issuer: self.url.clone(),
            cli_client_id: self.cli_client_id.as_ref().unwrap_or(&client_id).clone(),
            client_id,
            scopes: self.scopes.clone().unwrap_or_else(|| default().into()),
        })
    }
}

impl Rule {
    pub fn grant(&self) -> Result<Grant, String> {
        Grant::new(&self.role, self.team.as_deref())
    }

    fn check(&self) -> Result<(), String> {
        if self.group.is_none() && self.claims.is_empty() {
            return Err(
                "set `group` or `claims`; without them every token of the issuer would get the role"
                    .to_owned(),
            );
        }
        let is_plain = |value: &Value| value.is_string() || value.is_number() || value.is_boolean();
        if let Some((claim, _)) = self.claims.iter().find(|(_, value)| !is_plain(value)) {
            return Err(format!(
                "claim `{claim}` must be one string, number or boolean; write a rule for each value"
            ));
        }
        self.grant().map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entra_id_needs_an_immutable_name_claim() {
        for (host, claim, is_mutable) in [
            ("login.microsoftonline.com", "", true),
            ("sts.windows.net", "nameClaim: upn,", true),
            ("login.microsoftonline.com", "nameClaim: oid,", false),
            ("id.example", "", false),
        ] {
            let text = format!(
                "issuers: [{{name: a, url: 'https://{host}/t', clientId: m, {claim} roles: [{{group: g, role: admin}}]}}]"
            );
            let config = Config::parse(&text).unwrap();
            assert_eq!(config.issuers[0].has_mutable_names(), is_mutable, "{text}");
        }
    }

    #[test]
    fn a_mistake_is_named_with_its_key() {
        let good = "issuers:\n- {name: corp, url: 'https://id.example', clientId: muster, roles: [{group: sre, role: admin}]}";
        Config::parse(good).unwrap();
        for (from, to, error) in [
            ("https:", "http:", "issuers[0].url: "),
            ("corp", "Corp", "issuers[0].name: "),
            ("clientId: muster, ", "", "issuers[0].clientId: "),
            ("clientId", "clientID", "clientID"),
            ("group: sre, ", "", "roles[0]: set `group` or `claims`"),
            ("admin", "root", "roles[0]: there is no role `root`"),
            ("admin", "admin, team: ''", "roles[0]: "),
            ("admin", "admin, team: null", "roles[0]: "),
            ("group: sre", "claims: {ref: [a]}", "roles[0]: claim `ref`"),
        ] {
            let found = Config::parse(&good.replace(from, to)).unwrap_err();
            assert!(found.contains(error), "{found}");
        }
    }
}
