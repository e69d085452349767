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
    let name = format!("{}:{}", issuer.name, name(issuer.name_claim(), claims)?);
    let matching = issuer.roles.iter();
    let matching = matching.filter(|rule| matches(rule, issuer.groups_claim(), claims));
    let grants: Grants = matching.flat_map(Rule::grant).collect();
    if grants.iter().next().is_none() {
        return Err(format!(
            "{name} has no role in Muster: ask an admin to map one of its groups or claims in --sso-config"
        ));
    }
    Ok(Identity { name, grants })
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
