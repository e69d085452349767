//! From the claims of a verified token to a name and roles.

use std::fmt::Write;

use fleet::governance::grants::Grants;
use serde_json::Value;

use crate::config::{IssuerConfig, Rule};

const NAME_BYTES_MAX: usize = 256;

/// A verified caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// `ISSUER:NAME`, in printable ASCII without spaces.
    pub name: String,
    /// At least one role.
    pub grants: Grants,
}

pub(crate) fn identify(issuer: &IssuerConfig, claims: &Value) -> Result<Identity, String> {
    let name = format!(
        "{}:{}",
        issuer.name,
        name(name_claim(issuer, claims), claims)?
    );
    let matching = issuer.roles.iter();
    let matching = matching.filter(|rule| matches(rule, issuer.groups_claim(), claims));
    let grants: Grants = matching.flat_map(Rule::grant).collect();
    if grants.iter().next().is_some() {
        return Ok(Identity { name, grants });
    }
    let uses_groups = issuer.roles.iter().any(|rule| rule.group.is_some());
    let lacks_groups = uses_groups && claim(claims, issuer.groups_claim()).is_none();
    Err(match has_group_overage(issuer.groups_claim(), claims) {
        true => format!(
            "{name} has no role in Muster, because the provider left its groups out of the token (group overage): \
             ask an admin to use app roles, with `groupsClaim: roles` in --sso-config"
        ),
        false if lacks_groups => format!(
            "{name} has no role in Muster, and its token has no `{}` claim: ask an admin to add that claim at the provider, \
             or to check `scopes` and `groupsClaim` in --sso-config",
            issuer.groups_claim()
        ),
        false => format!(
            "{name} has no role in Muster: ask an admin to map one of its groups or claims in --sso-config"
        ),
    })
}

/// A workload's token that lacks the issuer's name claim is named by `sub`. A person's never is: they would have two
/// names, and could approve their own revision.
fn name_claim<'a>(issuer: &'a IssuerConfig, claims: &Value) -> &'a str {
    let names = |client: &str| {
        let mut found = ["aud", "azp"].into_iter().flat_map(|key| claims.get(key));
        found.any(|found| has(found, &Value::from(client)))
    };
    let is_unnamed = claim(claims, issuer.name_claim()).is_none_or(Value::is_null);
    match is_unnamed && issuer.is_for_workloads(names) {
        true => "sub",
        false => issuer.name_claim(),
    }
}

/// Above 200 groups, Entra ID replaces the claim with a reference to its Graph API, or with `hasgroups`.
fn has_group_overage(groups_claim: &str, claims: &Value) -> bool {
    let is_distributed = claims["_claim_names"].get(groups_claim).is_some();
    let is_flagged = groups_claim == "groups" && has(&claims["hasgroups"], &Value::Bool(true));
    claim(claims, groups_claim).is_none() && (is_distributed || is_flagged)
}

fn name(key: &str, claims: &Value) -> Result<String, String> {
    let name = claim(claims, key).and_then(Value::as_str);
    let name = name.filter(|name| (1..=NAME_BYTES_MAX).contains(&name.len()));
    let name = name.ok_or_else(|| {
        format!(
            "it has no `{key}` claim of 1 to {NAME_BYTES_MAX} bytes: check `scopes` and `nameClaim` in --sso-config"
        )
    })?;
    if key != "email" {
        return Ok(escape(name));
    }
    // Some providers let people type any address. Others never send the claim.
    let verified = claims.get("email_verified");
    if verified.is_some_and(|verified| !has(verified, &Value::Bool(true))) {
        return Err("its email address is not verified by the provider".to_owned());
    }
    Ok(escape(&name.to_ascii_lowercase()))
}

/// Percent-encodes, so that different names stay different and fit in a header.
fn escape(name: &str) -> String {
    let mut escaped = String::with_capacity(name.len());
    for byte in name.bytes() {
        if byte.is_ascii_graphic() && byte != b'%' {
            escaped.push(char::from(byte));
        } else {
            let _infallible = write!(escaped, "%{byte:02X}");
        }
    }
    escaped
}

fn matches(rule: &Rule, groups_claim: &str, claims: &Value) -> bool {
    let holds = |key: &str, wanted: &Value| claim(claims, key).is_some_and(|it| has(it, wanted));
    let mut groups = rule.group.iter();
    groups.all(|group| holds(groups_claim, &Value::from(group.as_str())))
        && rule.claims.iter().all(|(key, wanted)| holds(key, wanted))
}

/// A key that begins with a slash is a JSON pointer to a nested claim.
fn claim<'a>(claims: &'a Value, key: &str) -> Option<&'a Value> {
    match key.starts_with('/') {
        true => claims.pointer(key),
        false => claims.get(key),
    }
}

/// Providers differ on whether they quote numbers and booleans, so values are compared as text.
fn has(found: &Value, wanted: &Value) -> bool {
    let text = |value: &Value| match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    };
    let values = match found {
        Value::Array(values) => values.as_slice(),
        value => std::slice::from_ref(value),
    };
    text(wanted).is_some_and(|wanted| values.iter().flat_map(text).any(|value| value == wanted))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Config;

    fn identity(claims: &Value) -> Result<String, String> {
        let config = "issuers:
- name: corp
  url: https://id.example
  clientId: muster
  audience: jobs
  roles:
  - {group: staff, role: viewer}
  - {group: web, claims: {/org/id: 7}, role: editor, team: web}";
        let config = Config::parse(config).unwrap();
        identify(&config.issuers[0], claims).map(|it| format!("{} {}", it.name, it.grants))
    }

    #[test]
    fn every_matching_rule_gives_its_role() {
        let mut claims = json!({"email": "Ann@Example.com", "groups": ["staff", "web"]});
        assert_eq!(identity(&claims).unwrap(), "corp:ann@example.com viewer");
        claims["org"] = json!({"id": "7"});
        assert!(identity(&claims).unwrap().ends_with(" viewer,editor@web"));
        claims["groups"] = json!("staffing");
        assert!(identity(&claims).unwrap_err().contains("has no role"));
    }

    #[test]
    fn only_a_workload_without_the_name_claim_is_named_by_its_subject() {
        let mut claims = json!({"aud": "jobs", "sub": "deployer", "groups": "staff"});
        assert_eq!(identity(&claims).unwrap(), "corp:deployer viewer");
        for (key, value) in [("aud", json!(["jobs", "muster"])), ("azp", json!("muster"))] {
            let mut person = claims.clone();
            person[key] = value;
            assert!(identity(&person).unwrap_err().contains("no `email` claim"));
        }
        claims["email"] = json!("ci@example.com");
        assert_eq!(identity(&claims).unwrap(), "corp:ci@example.com viewer");
    }

    #[test]
    fn a_group_overage_is_named() {
        for claims in [
            json!({"email": "a@b", "_claim_names": {"groups": "src1"}}),
            json!({"email": "a@b", "hasgroups": true}),
        ] {
            let refusal = identity(&claims).unwrap_err();
            assert!(refusal.contains("`groupsClaim: roles`"), "{refusal}");
        }
        let other = json!({"email": "a@b", "_claim_names": {"address": "src1"}});
        assert!(
            identity(&other)
                .unwrap_err()
                .contains("has no `groups` claim")
        );
        let unmapped = json!({"email": "a@b", "groups": ["unmapped"]});
        assert!(identity(&unmapped).unwrap_err().contains("map one of its"));
    }

    #[test]
    fn a_name_is_present_verified_and_escaped() {
        let mut claims = json!({"groups": "staff"});
        assert!(identity(&claims).unwrap_err().contains("no `email` claim"));
        claims["email"] = json!("a via b%\né");
        assert_eq!(
            identity(&claims).unwrap(),
            "corp:a%20via%20b%25%0A%C3%A9 viewer"
        );
        claims["email_verified"] = json!("false");
        assert!(identity(&claims).unwrap_err().contains("not verified"));
    }
}
