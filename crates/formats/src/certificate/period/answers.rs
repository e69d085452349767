//! The first screen of a period's certificate, for the CLI and the page.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use primitives::wording::{duration, plural, thousands};
use proto::api::Protection;

use super::audit::Audit;
use super::{Gap, INCOMPLETE, Records, Statement, Version};
use crate::certificate::document::approval;
use crate::certificate::verdict::{self, ALLOWED, NEVER_CONNECTED, Verdict};

/// Agents that one answer names.
const NAMED_MAX: usize = 10;
const INCIDENTS_MAX: usize = 5;

type Answer = (&'static str, String);

impl Gap {
    /// `starting (4s, protected)`.
    fn summary(&self) -> String {
        let time =
            (self.agent_seconds > 0).then(|| duration(self.agent_seconds.saturating_mul(1000)));
        let protection = Some(self.protection.clone()).filter(|it| !it.is_empty());
        let details = Vec::from_iter(time.into_iter().chain(protection));
        match details.is_empty() {
            true => self.cause.clone(),
            false => format!("{} ({})", self.cause, details.join(", ")),
        }
    }
}

impl Version {
    /// `keys a, b; values c`. `None` if it allows nothing, or the statement does not say.
    pub(crate) fn allowed(&self) -> Option<String> {
        let lists = [
            ("keys", &self.allowed_keys),
            ("values", &self.allowed_values),
        ];
        let given = lists.iter().filter(|it| !it.1.is_empty());
        let parts = Vec::from_iter(given.map(|(what, all)| format!("{what} {}", all.join(", "))));
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

fn or_none(parts: &[String]) -> String {
    match parts.is_empty() {
        true => "none".to_owned(),
        false => parts.join(", "),
    }
}

/// `a, b and 3 more`. `None` if there are none.
fn named(all: &BTreeSet<&String>) -> Option<String> {
    let names = all.iter().take(NAMED_MAX).join(", ");
    match all.len() {
        0 => None,
        1..=NAMED_MAX => Some(names),
        count => Some(format!("{names} and {} more", count - NAMED_MAX)),
    }
}

fn incidents(audit: &Audit) -> Vec<Answer> {
    let mut answers = Vec::new();
    if !audit.protected.is_empty() {
        answers.push(("Protected", format!("{} of agent time", audit.protected)));
    }

    for incident in audit.incidents.iter().take(INCIDENTS_MAX) {
        let explained = if incident.explanations.is_empty() {
            "not explained"
        } else {
            "explained"
        };
        answers.push((
            "Incident",
            format!(
                "{}, {}; {}; {explained}",
                incident.id,
                incident.describe_times(),
                incident.describe_records()
            ),
        ));
    }
    match audit.incidents.len() {
        0 => answers.push(("Incidents", "none".to_owned())),
        1..=INCIDENTS_MAX => {}
        all => answers.push(("Incidents", format!("{all} in all"))),
    }
    answers
}

impl Statement {
    /// What an auditor asks first, each with its answer. A name can repeat.
    pub fn answers(&self) -> Vec<(&'static str, String)> {
        let pending = match self.complete_to < self.to {
            true => format!("; counts after {} had not all arrived", self.complete_to),
            false => String::new(),
        };
        let only = match self.family.is_empty() {
            true => String::new(),
            false => format!(", in family {} only", self.family),
        };
        let kinds = self.caveats.iter().map(|it| &it.kind).sorted();
        let kinds = kinds.dedup_with_count();
        let mut caveats = Vec::from_iter(kinds.map(|(count, kind)| format!("{kind} ({count})")));
        let causes = Vec::from_iter(self.causes.iter().map(Gap::summary));
        let mut answers = Vec::new();
        if let Some(text) = self.incomplete() {
            answers.push((INCOMPLETE, text));
            caveats.insert(0, "the verdict is incomplete".to_owned());
        }
        answers.extend(
            self.audit
                .iter()
                .map(|it| ("Installation", self.installation(it))),
        );
        answers.extend([
            ("Overlay", self.overlay.clone() + &only),
            ("Period", format!("{} to {}{pending}", self.from, self.to)),
        ]);
        answers.extend(self.verdict.iter().flat_map(|it| self.population(it)));
        answers.extend(self.audit.iter().flat_map(incidents));
        answers.extend([
            ("Masks", self.masks()),
            ("Leaked", self.leaked()),
            ("Masked", self.masked_records()),
        ]);
        answers.extend(
            self.audit
                .iter()
                .map(|it| ("Leak tests", it.test_summary())),
        );
        answers.extend(self.verdict.iter().flat_map(|it| self.terms(it)));
        let watched = format!(
            "{} of agent time since {}; {} was both counted and masked",
            self.watched, self.from, self.masked
        );
        answers.extend([
            ("Counted", watched),
            ("Gaps", or_none(&causes)),
            ("Caveats", or_none(&caveats)),
            ("Method", self.method.clone()),
        ]);
        answers
    }

    fn installation(&self, audit: &Audit) -> String {
        match (audit.installation.as_str(), self.cluster.as_str()) {
            ("", "") => "not named".to_owned(),
            (name, "") => name.to_owned(),
            ("", cluster) => format!("cluster {cluster}"),
            (name, cluster) => format!("{name}, cluster {cluster}"),
        }
    }

    /// What the headline leaves out of the period.
    fn incomplete(&self) -> Option<String> {
        let stated = self
            .verdict
            .as_ref()
            .filter(|it| !it.incomplete.is_empty())?;
        let mut text = stated.incomplete.clone();
        if stated.from > self.from {
            text += "; earlier data was not all masked or watched";
            if self.total.matched > 0 {
                let matched = plural(self.total.matched, "matching record");
                text += &format!("; {matched} left unmasked in this period");
            }
        }
        Some(text)
    }

    /// Which collectors the verdict covers, and which of them were not protected.
    fn population(&self, stated: &Verdict) -> Vec<Answer> {
        let mut answers = Vec::new();
        let collectors = plural(stated.collectors, "collector");
        answers.push(("Covered", format!("{collectors}; {NEVER_CONNECTED}")));
        for (label, protection) in [
            ("Exposed", Protection::Exposed),
            ("Unknown", Protection::Unknown),
        ] {
            let gaps = stated
                .agents
                .iter()
                .filter(|it| it.protection == verdict::name(protection));
            let leaked = self
                .agents
                .iter()
                .filter(|it| protection == Protection::Exposed && !it.excepted);
            let all = gaps
                .map(|it| (&it.name, &it.uid))
                .chain(leaked.map(|it| (&it.name, &it.uid)));
            let all = BTreeSet::from_iter(
                all.map(|(name, uid)| if name.is_empty() { uid } else { name }),
            );
            answers.extend(named(&all).map(|it| (label, it)));
        }

        let covered = || self.audit.iter().flat_map(|it| &it.covered);
        let silent = covered().filter(|it| !it.assumed.is_empty());
        let silent = named(&silent.map(|it| &it.name).collect());
        answers.extend(silent.map(|it| {
            (
                "Assumed",
                format!("{it}, while silent: Muster takes a silent agent to keep its last config"),
            )
        }));
        let left = covered().filter(|it| !it.left_scope.is_empty());
        answers.extend(named(&left.map(|it| &it.name).collect()).map(|it| ("Left the scope", it)));
        answers
    }

    /// What was allowed and tolerated, who approved it, and what is stated apart.
    fn terms(&self, stated: &Verdict) -> Vec<Answer> {
        let mut answers = self.by_version("Allowed", Version::allowed);
        // The versions say the same as these notes, unless their rollouts are no longer kept.
        let has_allowed = !answers.is_empty();
        let has_note = |kind: &str| stated.notes.iter().any(|it| it.kind == kind);
        if !has_allowed && !has_note(ALLOWED) {
            answers.push(("Allowed", "nothing".to_owned()));
        }
        answers.extend(self.by_version("Approval", |it| {
            Some(approval(&it.approved_by, &it.started_by, it.break_glass))
        }));
        if !has_note("tolerance") {
            let tolerance = match stated.tolerance.as_str() {
                "" => "none".to_owned(),
                share => format!("{share} of agent time may be unknown"),
            };
            answers.push(("Tolerance", tolerance));
        }
        let notes = stated
            .notes
            .iter()
            .filter(|it| !has_allowed || it.kind != ALLOWED);
        answers.extend(notes.map(|it| (verdict::label(&it.kind), it.text.clone())));
        answers
    }

    /// Versions with the same text share an answer.
    fn by_version(
        &self,
        label: &'static str,
        describe: fn(&Version) -> Option<String>,
    ) -> Vec<Answer> {
        let mut groups = BTreeMap::<String, BTreeSet<u64>>::new();
        for version in &self.versions {
            if let Some(text) = describe(version) {
                groups.entry(text).or_default().insert(version.version);
            }
        }
        let groups = groups.into_iter().sorted_by_key(|it| it.1.first().copied());
        let answer = |(text, numbers): (String, BTreeSet<u64>)| {
            let noun = if numbers.len() == 1 {
                "version"
            } else {
                "versions"
            };
            let numbers = numbers.iter().join(", ");
            (label, format!("{noun} {numbers}: {text}"))
        };
        groups.map(answer).collect()
    }

    fn masked_records(&self) -> String {
        match self.total.masked {
            0 => "none counted; only the native engine counts what it masks".to_owned(),
            masked => format!("{}, by the native engine", plural(masked, "record")),
        }
    }

    /// By the newest version that masked. It says so if the others differ.
    fn masks(&self) -> String {
        let masking = Vec::from_iter(self.versions.iter().filter(|it| it.action == "mask"));
        let completed = masking.iter().rfind(|it| it.state == "completed");
        let Some(newest) = completed.or(masking.last()) else {
            return "nothing: no version of this period masks".to_owned();
        };
        if self.total.examined == 0 && self.shown_as() != Protection::Protected {
            return "not shown: no record was examined".to_owned();
        }
        let stable = self.versions.iter().rfind(|it| it.state == "completed");
        let ended = stable.filter(|it| it.action != "mask" && it.started_at > newest.started_at);
        let mut kinds = self
            .versions
            .iter()
            .map(|it| (&it.action, &it.patterns, &it.scope));
        let others = match (ended, kinds.all_equal()) {
            (Some(it), _) => format!(
                ", until version {} ended masking at {}",
                it.version, it.started_at
            ),
            (_, true) => String::new(),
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
        if let Some(from) = agents.clone().map(|it| &it.from).min()
            && let Some(to) = agents.clone().map(|it| &it.to).max()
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
                kinds.iter().join(", "),
                plural(agents.count() as u64, "agent")
            );
        }
        let mut incidents = self.audit.iter().flat_map(|it| &it.incidents);
        if incidents
            .any(|it| it.records.is_none() && it.protection == verdict::name(Protection::Exposed))
        {
            text = format!("not counted where masking was missing; elsewhere {text}");
        }
        if matched > leaked {
            text += &format!(
                "; {} of those examined left unmasked under `count` or an exception",
                thousands(matched - leaked)
            );
        }
        text
    }
}
