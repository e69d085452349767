use proptest::prelude::*;

use super::*;
use crate::judge::validate::marks;
use crate::read::redact::{literal_secrets, redact, redact_text};
use crate::value::testing::{flow, list, map};

fn transform(statement: &str) -> Value {
    let statements = map([("log_statements", list([statement.into()]))]);
    map([("processors", map([("transform", statements)]))])
}

fn secret() -> String {
    primitives::digest::Digest::of("test", &[]).to_hex()[..24].to_owned()
}

#[test]
fn masking_statements_stay_as_written() {
    for statement in [
        r#"replace_pattern(log.body, "api_key=[a-z0-9]+", "api_key=xxx")"#,
        r#"replace_pattern(log.body, "token=\\w+", "token=hidden") where IsMatch(log.body, "token=")"#,
        r#"replace_pattern(body, "password=(\\S+)", "password=[REDACTED]")"#,
        r#"replace_pattern(body, "(?i)authorization: bearer [A-Za-z0-9._-]+", "Authorization: Bearer <gone>")"#,
        r#"replace_pattern(body, "\"password\":\"[^\"]*\"", "\"password\":\"not-shown\"")"#,
        r#"replace_pattern(url, "://(\\w+):[^@]+@", "://$$1:xxxxxxxx@")"#,
        r#"replace_pattern(body, "(secret=)(\\w{4})\\w+", "secret=$${2}XXXX", SHA256)"#,
        r#"replace_pattern(target=body, regex_pattern="token=sk_live_\\w+", replacement="token=some-key")"#,
        r#"replace_pattern(body, "-----BEGIN PRIVATE KEY-----[\\s\\S]+?-----END PRIVATE KEY-----", "")"#,
        r#"replace_all_patterns(attributes, "value", "mysql -p\\S+", "mysql -pGONE")"#,
        r#"replace_pattern(body, "token=\\S+", "token=masked-by-rule-12 pwd=XXXXXXXX1234 secret=ThisValueWasRemoved")"#,
        r#"replace_all_matches(attributes, "/login?token=*", "/login?token={token}")"#,
        r#"set(attributes["authorization"], "Bearer ***") where attributes["password"] != nil"#,
        r#"merge_maps(attributes, {"token": attributes["a"], "password": "***"}, "upsert")"#,
        "replace_pattern(body,\n  \"token: \\\\d+\",\n  \"token: nothing\")\n",
    ] {
        let config = transform(statement);
        assert_eq!(redact(&config).to_string(), config.to_string());
        assert_eq!(literal_secrets(&config), []);
        assert_eq!(marks::check(&config), [], "{statement}");
        if !statement.contains('\n') {
            let line = format!("    - '{statement}'");
            assert_eq!(redact_text(&line), line);
        }
    }
}

#[test]
fn other_masking_rules_stay_as_written() {
    let config = flow(
        r#"{processors: {attributes: {actions: [{key: password, value: "***", action: update}]},
            redaction: {blocked_values: ["password=plain", "Bearer [a-z0-9]+"]}},
        receivers: {filelog: {operators: [{regex: "token: (?P<token1>.*)", replace_with: "token: gone", if: "body matches \"token=a+b*\""}]},
            prometheus: {metric_relabel_configs: [{regex: "(.*)token=t[0-9]+", replacement: "$$1token=gone"}]}}}"#,
    );
    assert_eq!(redact(&config).to_string(), config.to_string());
}

#[test]
fn a_secret_in_a_statement_is_hidden_inside_its_quotes_and_cannot_be_applied() {
    for template in [
        r#"replace_pattern(body, "api_key=SECRET", "api_key=xxx")"#,
        r#"replace_pattern(body, "api_key=\\w+", "api_key=SECRET")"#,
        r#"replace_pattern(body, "password=SECRET", "password=[REDACTED]")"#,
        r#"set(attributes["url"], "https://u:SECRET@h/x") where a == "b""#,
        r#"set(attributes["a"], "\"https://h?token=SECRET\"")"#,
        r#"set(attributes["api_key"], "SECRET")"#,
        r#"replace_pattern(body, "a", "token=SECRET masked")"#,
        r#"attributes["token"] == "SECRET""#,
        r#"merge_maps(attributes, {"password": "SECRET"}, "upsert")"#,
        r#"Decrypt(body, password="SECRET")"#,
        r#"host=db f("x") password=SECRET"#,
    ] {
        let hidden = redact(&transform(&template.replace("SECRET", &secret())));
        let expected = transform(&template.replace("SECRET", HIDDEN));
        assert_eq!(hidden.to_string(), expected.to_string());
        assert_eq!(redact(&hidden), hidden);
        assert_eq!(marks::check(&hidden).len(), 1, "{template}");
    }
    let weak = redact(&transform(
        r#"replace_pattern(body, "password=letmein", "")"#,
    ));
    assert!(!weak.to_string().contains("letmein"), "{weak}");
    let blocked = format!(
        r#"{{processors: {{redaction: {{blocked_values: ["token={}"]}}}}}}"#,
        secret()
    );
    assert_eq!(
        redact(&flow(&blocked)),
        flow(&blocked.replace(&secret(), HIDDEN))
    );
}

#[test]
fn a_statement_that_ends_in_a_redaction_mark_cannot_be_applied() {
    for cut in [
        r#"replace_pattern(log.body, "api_key=[a-z0-9]+", "api_key=[REDACTED]"#,
        r#"replace_pattern(log.body, "token=[REDACTED] "token=[REDACTED]"#,
    ] {
        assert!(
            marks::check(&transform(cut))[0]
                .message
                .contains("is cut off"),
            "{cut}"
        );
    }
}

proptest! {
    #[test]
    fn a_statement_stays_one_whatever_its_literals_hold(
        parts in prop::collection::vec(r#"token=|password: |Bearer |://u:|@h|\?sig=|--password |\\\\|\\"|\$\{env:A\}|[a-z0-9é&;,() ]{0,9}"#, 0..8),
    ) {
        let literal = parts.concat();
        let statement = format!(r#"replace_pattern(body, "{literal}", "{literal}") where a == "{literal}""#);
        let hidden = super::redact(&statement, "statements", Class::Plain);
        let parsed = statement::parse(&hidden);
        prop_assert!(matches!(parsed, Parsed::Statement(literals) if literals.len() == 3), "{}", hidden);
        prop_assert_eq!(super::redact(&hidden, "statements", Class::Plain), hidden);
    }
}
