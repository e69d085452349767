//! The certificate of a period: what one overlay watched, what matched, and what was not seen.
//!
//! As in [`super::document`], fields are in alphabetical order, and unknown ones are refused. Times are in RFC 3339.

use std::collections::{BTreeMap, BTreeSet};

use primitives::wording::{duration, plural, thousands};
use serde::{Deserialize, Serialize};

use super::document::{Caveat, Invalid, leaf};
use super::key::{PrivateKey, PublicKey};

pub const FORMAT: &str = "muster.period-certificate.v1";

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

impl Gap {
    fn summary(&self) -> String {
        match self.agent_seconds {
            0 => self.cause.clone(),
            seconds => format!(
                "{} ({})",
                self.cause,
                duration(seconds.saturating_mul(1000))
            ),
        }
    }
}

impl Statement {
    /// What an auditor asks first, each with its answer.
    pub fn answers(&self) -> Vec<(&'static str, String)> {
        let pending = match self.complete_to < self.to {
            true => format!("; counts after {} had not all arrived", self.complete_to),
            false => String::new(),
        };
        let only = if self.family.is_empty() {
            String::new()
        } else {
            format!(", in family {} only", self.family)
        };
        let causes = Vec::from_iter(self.causes.iter().map(Gap::summary)).join(", ");
        let mut kinds = BTreeMap::<&str, u64>::new();
        self.caveats
            .iter()
            .for_each(|it| *kinds.entry(&it.kind).or_default() += 1);
        let caveats = Vec::from_iter(
            kinds
                .iter()
                .map(|(kind, count)| format!("{kind} ({count})")),
        )
        .join(", ");
        let or_none = |text: String| {
            if text.is_empty() {
                "none".to_owned()
            } else {
                text
            }
        };
        vec![
            ("Overlay", self.overlay.clone() + &only),
            ("Period", format!("{} to {}{pending}", self.from, self.to)),
            ("Protected", self.protected()),
            (
                "Watched",
                format!(
                    "{} of agent time; {} with masking",
                    self.watched, self.masked
                ),
            ),
            ("Leaked", self.leaked()),
            ("Gaps", or_none(causes)),
            ("Caveats", or_none(caveats)),
            ("Method", self.method.clone()),
        ]
    }

    /// By the newest version that masked. It says so if the others differ.
    fn protected(&self) -> String {
        let masking = Vec::from_iter(self.versions.iter().filter(|it| it.action == "mask"));
        let completed = masking.iter().rfind(|it| it.state == "completed");
        let Some(newest) = completed.or(masking.last()) else {
            return "nothing: no version of this period masks".to_owned();
        };
        if self.total.examined == 0 {
            return "not shown: no record was examined".to_owned();
        }
        let stable = self.versions.iter().rfind(|it| it.state == "completed");
        let ended = stable.filter(|it| it.action != "mask" && it.started_at > newest.started_at);
        let kinds = BTreeSet::from_iter(
            self.versions
                .iter()
                .map(|it| (&it.action, &it.patterns, &it.scope)),
        );
        let others = match (ended, kinds.len()) {
            (Some(it), _) => format!(
                ", until version {} ended masking at {}",
                it.version, it.started_at
            ),
            (_, 1) => String::new(),
            _ => format!(
                " (version {}, started {}; other versions of the period differ)",
                newest.version, newest.started_at
            ),
        };
        format!(
            "{}, in {}{others}",
            newest.patterns.join(", "),
            newest.scope
        )
    }

    fn leaked(&self) -> String {
        let Records {
            examined,
            leaked,
            matched,
            ..
        } = self.total;
        let mut text = format!(
            "{} of {}",
            thousands(leaked),
            plural(examined, "examined record")
        );
        let agents = self.agents.iter().filter(|it| !it.excepted);
        if let Some((from, to)) = agents
            .clone()
            .map(|it| &it.from)
            .min()
            .zip(agents.clone().map(|it| &it.to).max())
        {
            let kinds = BTreeSet::from_iter(agents.clone().flat_map(|it| it.detail.split(", ")));
            let to = if *to >= self.to {
                "the end of the period"
            } else {
                to
            };
            let more = if self.agents_unlisted > 0 {
                "at least "
            } else {
                ""
            };
            text += &format!(
                " ({}), on {more}{}, from {from} until {to}",
                Vec::from_iter(kinds).join(", "),
                plural(agents.count() as u64, "agent")
            );
        }
        if matched > leaked {
            text += &format!(
                "; {} more left unmasked under `count` or an exception",
                thousands(matched - leaked)
            );
        }
        text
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
}
