//! The certificate of a period: what one overlay watched, what matched, and what was not seen.
//!
//! As in [`super::document`], fields are in alphabetical order, and unknown ones are refused. Times are in RFC 3339.

mod answers;
pub mod audit;

use std::collections::BTreeMap;

use proto::api::Protection;
use serde::{Deserialize, Serialize};

use super::document::{Caveat, Invalid, leaf};
use super::key::{PrivateKey, PublicKey};
use super::verdict::{self, Verdict};

pub const FORMAT: &str = "muster.period-certificate.v1";

/// The name of the answer that limits the headline, and therefore comes first.
pub(crate) const INCOMPLETE: &str = "Incomplete";

pub const METHOD: &str = "one detector masks and counts, so what it misses is in no figure; a record is counted at each collector that it passes";

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Document {
    pub format: String,
    /// The tree's only leaf is the statement.
    pub merkle_root: String,
    pub key_fingerprint: String,
    pub signature: String,
    pub statement: Statement,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Statement {
    /// Those with matches that should have been masked, most first.
    pub agents: Vec<Agent>,
    pub agents_unlisted: u64,
    /// Since 0.6.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<audit::Audit>,
    /// The gaps, summed by cause.
    pub causes: Vec<Gap>,
    /// Exceptions, skipped families and failures.
    pub caveats: Vec<Caveat>,
    pub cluster: String,
    /// Counts for the time after this had not all arrived.
    pub complete_to: String,
    /// The records that were counted after the last match.
    pub examined_since: u64,
    /// The empty name has the agents without a family.
    pub families: BTreeMap<String, Records>,
    /// Set if the certificate covers only this one.
    pub family: String,
    pub from: String,
    pub gaps: Vec<Gap>,
    pub headline: String,
    pub intervals: Vec<Interval>,
    pub issued_at: String,
    pub issued_to: String,
    /// The share of agent time that was watched under `action: mask`, such as `99.95%`.
    pub masked: String,
    pub method: String,
    pub overlay: String,
    /// Below 100 if some agents examined only that share of their records.
    pub sample_percent: u32,
    pub to: String,
    pub total: Records,
    /// Since 0.5.0, like the optional fields of the types below. `headline` is its sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
    /// Oldest first.
    pub versions: Vec<Version>,
    pub watched: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Records {
    pub examined: u64,
    /// Empty if there was none.
    pub last_match: String,
    /// The matches that should have been masked, and had no exception.
    pub leaked: u64,
    /// By the native engine.
    pub masked: u64,
    pub matched: u64,
    pub patterns: BTreeMap<String, u64>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Agent {
    pub detail: String,
    pub excepted: bool,
    pub family: String,
    pub from: String,
    pub matched: u64,
    pub name: String,
    pub to: String,
    pub uid: String,
}

/// See `muster.v1.LeakGap`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Gap {
    pub agent_seconds: u64,
    pub cause: String,
    pub detail: String,
    pub family: String,
    pub from: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub protection: String,
    pub region: String,
    pub to: String,
}

/// A part of the period, for a chart. Figures are spread over the time that they cover, and rounded up.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Interval {
    pub from: String,
    pub matched: u64,
    pub seconds: u64,
    pub unwatched_percent: u32,
}

/// A rollout of the overlay that ran in the period, or whose version was stable when it began.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Version {
    /// `mask` or `count`. Empty if it does neither, like a removal.
    pub action: String,
    /// The keys of `spec.sensitive.allow`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed_keys: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed_values: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub approved_by: Vec<String>,
    /// Required approvals were skipped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub break_glass: bool,
    /// Empty if it is open.
    pub ended_at: String,
    pub limits: String,
    /// Without secrets. Empty if an earlier entry has it.
    pub manifest: String,
    pub patterns: Vec<String>,
    pub rollout: String,
    /// Which agents it selects, in words.
    pub scope: String,
    pub started_at: String,
    pub started_by: String,
    pub state: String,
    pub version: u64,
}

/// Whether a file claims to be the certificate of a period, even if it is damaged.
pub fn is_format_of(json: &str) -> bool {
    #[derive(Deserialize)]
    struct Header {
        format: String,
    }
    serde_json::from_str::<Header>(json).map_or_else(
        |_| json.contains(FORMAT),
        |it| it.format.starts_with("muster.period-"),
    )
}

impl Document {
    pub fn sign(statement: Statement, key: &PrivateKey) -> serde_json::Result<Self> {
        let merkle_root = hex::encode(leaf(&statement)?);
        Ok(Document {
            format: FORMAT.to_owned(),
            signature: hex::encode(key.sign(format!("{FORMAT}:{merkle_root}").as_bytes())),
            key_fingerprint: key.public().fingerprint(),
            merkle_root,
            statement,
        })
    }

    /// Parses a document and checks it against a key that the caller trusts.
    pub fn verify(json: &str, key: &PublicKey) -> Result<Self, Invalid> {
        let document: Document = serde_json::from_str(json)?;
        if document.format != FORMAT {
            return Err(Invalid::Format(document.format));
        }
        let message = format!("{FORMAT}:{}", document.merkle_root);
        super::document::check_signature(
            key,
            &document.key_fingerprint,
            &message,
            &document.signature,
        )?;
        match hex::encode(leaf(&document.statement)?) == document.merkle_root {
            true => Ok(document),
            false => Err(Invalid::Altered),
        }
    }
}

impl Statement {
    /// See [`verdict::shown_as`].
    pub fn shown_as(&self) -> Protection {
        let stated = self.verdict.as_ref();
        stated.map_or(Protection::Unspecified, |it| {
            verdict::shown_as(verdict::parse(&it.protection), &it.incomplete)
        })
    }

    /// Removes the fields that a verifier before 0.5.0 refuses.
    pub fn remove_verdict(&mut self) {
        self.verdict = None;
        for gap in self.causes.iter_mut().chain(&mut self.gaps) {
            gap.protection.clear();
        }
        for version in &mut self.versions {
            version.allowed_keys.clear();
            version.allowed_values.clear();
            version.approved_by.clear();
            version.break_glass = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_figure_or_another_key_is_refused_and_names_stay_text() {
        let [key, other] = [1, 2].map(|it| PrivateKey::from_seed(&[it; 32]).unwrap());
        let agent = Agent {
            name: "<script>".into(),
            matched: 50,
            ..Agent::default()
        };
        let signed = Document::sign(
            Statement {
                agents: vec![agent],
                ..Statement::default()
            },
            &key,
        )
        .unwrap();
        let json = serde_json::to_string(&signed).unwrap();
        let page = Document::verify(&json, &key.public()).unwrap().page();
        assert!(is_format_of(&json) && page.contains("&#60;script") && !page.contains("<script"));
        let changed = json.replace("\"matched\":50", "\"matched\":0");
        assert!(matches!(
            Document::verify(&changed, &key.public()),
            Err(Invalid::Altered)
        ));
        assert!(matches!(
            Document::verify(&json, &other.public()),
            Err(Invalid::OtherKey { .. })
        ));
    }

    fn exposed() -> Statement {
        let version = |version| Version {
            version,
            started_by: "ci".into(),
            ..Version::default()
        };
        let lenient = Version {
            allowed_keys: vec!["sender".into()],
            allowed_values: vec![".*@example.com".into()],
            approved_by: vec!["security".into()],
            break_glass: true,
            ..version(1)
        };
        let agent = verdict::AgentGap {
            name: "<web-1>".into(),
            protection: "exposed".into(),
            ..Default::default()
        };
        let note = |kind: &str, text: &str| verdict::Note {
            kind: kind.into(),
            text: text.into(),
        };
        Statement {
            verdict: Some(Verdict {
                agents: vec![agent],
                collectors: 48,
                notes: vec![
                    note("outage", "first"),
                    note("outage", "second"),
                    note("restore", "third"),
                ],
                protection: "exposed".into(),
                ..Verdict::default()
            }),
            versions: vec![lenient, version(2)],
            ..Statement::default()
        }
    }

    #[test]
    fn the_first_screen_has_the_population_and_every_versions_allow_and_approver() {
        let key = PrivateKey::from_seed(&[1; 32]).unwrap();
        let page = Document::sign(exposed(), &key).unwrap().page();
        let first = page.split("<h2>").next().unwrap();
        for text in [
            "class=\"verdict exposed\"",
            "48 collectors; collectors that never connected",
            "<dt>Exposed<dd>&#60;web-1&#62;",
            "version 1: keys sender; values .*@example.com",
            "version 1: approved by security",
            "version 2: no approval",
            "<dt>Outage<dd>first\n<dt>Outage<dd>second\n<dt>Restore<dd>third",
            "<dt>Tolerance<dd>none",
        ] {
            assert!(first.contains(text), "{text}: {first}");
        }
    }

    #[test]
    fn the_time_before_masking_is_stated_under_the_headline_and_as_a_caveat() {
        let key = PrivateKey::from_seed(&[1; 32]).unwrap();
        let page = |from: &str, incomplete: &str| {
            let statement = Statement {
                from: "2026-01-01T06:30:00Z".into(),
                total: Records {
                    examined: 900,
                    matched: 797,
                    ..Records::default()
                },
                verdict: Some(Verdict {
                    from: from.into(),
                    incomplete: incomplete.into(),
                    protection: "protected".into(),
                    ..Verdict::default()
                }),
                ..Statement::default()
            };
            Document::sign(statement, &key).unwrap().page()
        };
        let partial = page("2026-01-01T07:22:52Z", "in part");
        for text in [
            "<dl>\n<dt>Incomplete<dd><mark>in part; earlier data was not all masked or watched; 797 matching records",
            "0 of 900 examined records; 797 of those examined left unmasked",
            "<dt>Caveats<dd>the verdict is incomplete",
            "class=\"verdict unknown\"",
        ] {
            assert!(partial.contains(text), "{text}: {partial}");
        }
        let whole = page("2026-01-01T06:30:00Z", "");
        assert!(whole.contains("<dt>Caveats<dd>none") && !whole.contains(INCOMPLETE));
        assert!(whole.contains("class=\"verdict protected\""));
    }

    #[test]
    fn a_statement_without_a_verdict_has_only_the_fields_of_0_4_0() {
        let mut statement = exposed();
        statement.remove_verdict();
        let json = serde_json::to_string(&statement).unwrap();
        for field in ["verdict", "allowed", "approved", "break_glass"] {
            assert!(!json.contains(field), "{json}");
        }
        assert!(statement.answers().iter().all(|it| it.0 != "Allowed"));
    }
}
