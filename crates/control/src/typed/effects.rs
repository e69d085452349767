//! Sums the effects of a change over groups of agents, and words them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use otelconfig::judge::diff::{Effect, EffectKind};
use primitives::wording::plural;
use proto::api;

const EFFECTS_MAX: usize = 100;

/// Where there are more than [`EFFECTS_MAX`], each of the API's eight kinds keeps this many and one line for the rest.
/// A thousand new destinations must not hide that TLS is turned off.
const PER_KIND_MAX: usize = 11;

/// Kind, role, subject and signals.
type Key = (EffectKind, String, String, BTreeSet<String>);

/// Effects, each with its first path and its number of agents.
#[derive(Default)]
pub struct Effects {
    all: BTreeMap<Key, (String, u64)>,
    /// Roles whose config is merged over local files that may have the same pipelines and receivers.
    over_local_files: BTreeSet<String>,
}

impl Effects {
    /// Adds the effects on one group of agents. `agents` is 0 in a diff of revisions.
    pub fn add(&mut self, role: &str, effects: &[Effect], agents: u64) {
        let key = |it: &Effect| {
            (
                it.kind,
                role.to_owned(),
                it.subject.clone(),
                it.signals.clone(),
            )
        };
        let distinct: BTreeMap<Key, &Effect> = effects.iter().map(|it| (key(it), it)).collect();
        for (key, effect) in distinct {
            let entry = self.all.entry(key);
            entry.or_insert_with(|| (effect.path.to_string(), 0)).1 += agents;
        }
    }

    pub fn note_local_files(&mut self, role: &str) {
        self.over_local_files.insert(role.to_owned());
    }

    /// Most important first, and at most 100.
    pub fn finish(self) -> Vec<api::Effect> {
        let mut all: Vec<_> = self.all.into_iter().collect();
        all.sort_by_key(|((kind, ..), (_, agents))| (*kind, Reverse(*agents)));
        let all = Vec::from_iter(all.into_iter().map(|(key, counted)| {
            let is_removal = matches!(
                key.0,
                EffectKind::PipelineRemoved
                    | EffectKind::ListenerRemoved
                    | EffectKind::SignalRemoved
            );
            let mut effect = convert((key, counted));
            if is_removal && self.over_local_files.contains(&effect.role) {
                effect.message += ", unless a local config file keeps it in use";
            }
            effect
        }));
        if all.len() <= EFFECTS_MAX {
            return all;
        }
        let mut kept = vec![];
        for of_kind in all.chunk_by(|one, other| one.kind == other.kind) {
            let (listed, rest) = of_kind.split_at(of_kind.len().min(PER_KIND_MAX));
            kept.extend_from_slice(listed);
            kept.extend(rest.first().map(|it| api::Effect {
                kind: it.kind,
                message: format!("Not listed: {}", plural(rest.len() as u64, more(it.kind()))),
                ..api::Effect::default()
            }));
        }
        kept
    }
}

fn more(kind: api::EffectKind) -> &'static str {
    match kind {
        api::EffectKind::NewDestination => "more new destination",
        api::EffectKind::TlsOff => "more weakened TLS setting",
        api::EffectKind::NewSecretReference => "more new secret reference",
        api::EffectKind::NewFilePath => "more new file path",
        api::EffectKind::NewListener => "more new listening port",
        api::EffectKind::ListenerRemoved => "more closed listening port",
        api::EffectKind::PipelineRemoved => "more removed pipeline",
        api::EffectKind::CollectorVersion => "more new collector version",
        api::EffectKind::Unspecified => "more effect",
    }
}

/// Its kind in the API, and what follows "would" in its message.
fn describe(kind: EffectKind, subject: &str, data: &str) -> (api::EffectKind, String) {
    use api::EffectKind as Api;
    match kind {
        EffectKind::CollectorVersion => (Api::CollectorVersion, format!("run collector {subject}")),
        EffectKind::NewDestination => (
            Api::NewDestination,
            format!("send {data} to a new destination, {subject}"),
        ),
        EffectKind::NewSignal => (
            Api::NewDestination,
            format!("start sending {data} to {subject}"),
        ),
        EffectKind::TlsOff => (Api::TlsOff, format!("not use TLS for {subject}")),
        EffectKind::VerificationOff => (
            Api::TlsOff,
            format!("not verify TLS certificates for {subject}"),
        ),
        EffectKind::TlsByHost => (
            Api::TlsOff,
            format!("leave it to each host whether {subject} uses and verifies TLS"),
        ),
        EffectKind::PipelineDiscards => (
            Api::PipelineRemoved,
            format!("no longer deliver the {data} of the pipeline {subject}"),
        ),
        EffectKind::SignalRemoved => (
            Api::PipelineRemoved,
            format!("no longer take {data} from {subject}"),
        ),
        EffectKind::NewSecretReference => (
            Api::NewSecretReference,
            format!("use a new secret reference, {subject}"),
        ),
        EffectKind::NewFilePath => (Api::NewFilePath, format!("use a new file path, {subject}")),
        EffectKind::NewListener => (
            Api::NewListener,
            format!("listen on a new address, {subject}"),
        ),
        EffectKind::ListenerRemoved => (
            Api::ListenerRemoved,
            format!("no longer listen on {subject}"),
        ),
        EffectKind::PipelineRemoved => (
            Api::PipelineRemoved,
            format!("no longer run the pipeline {subject}"),
        ),
    }
}

fn convert(((kind, role, subject, signals), (path, agents)): (Key, (String, u64))) -> api::Effect {
    let signals: Vec<String> = signals.into_iter().collect();
    let data = match signals.as_slice() {
        [] => "data".to_owned(),
        [one] => one.clone(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    };
    let (kind, what) = describe(kind, &subject, &data);
    let affected = match (agents, role.as_str()) {
        (0, "") => "Agents".to_owned(),
        (0, role) => format!("Agents of role {role}"),
        (agents, _) => plural(agents, "agent"),
    };
    api::Effect {
        kind: kind.into(),
        message: format!("{affected} would {what}"),
        role,
        path,
        subject,
        signals,
        agents,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn effect(kind: EffectKind, subject: &str) -> Effect {
        Effect {
            kind,
            subject: subject.to_owned(),
            signals: ["logs".to_owned()].into(),
            path: otelconfig::value::Path::of(["exporters", "otlp", "endpoint"]),
        }
    }

    fn messages(all: Effects) -> Vec<String> {
        all.finish().into_iter().map(|it| it.message).collect()
    }

    #[test]
    fn equal_effects_of_several_groups_count_their_agents_together() {
        let new = effect(EffectKind::NewDestination, "eu.example.com:4317");
        let plain = effect(EffectKind::TlsOff, "eu.example.com:4317");
        let mut all = Effects::default();
        all.add("agent", &[plain, new.clone(), new.clone()], 1);
        all.add("agent", std::slice::from_ref(&new), 3_999);
        all.add("gateway", &[new], 0);
        assert_eq!(
            messages(all),
            [
                "4,000 agents would send logs to a new destination, eu.example.com:4317",
                "Agents of role gateway would send logs to a new destination, eu.example.com:4317",
                "1 agent would not use TLS for eu.example.com:4317",
            ]
        );
    }

    #[test]
    fn many_effects_of_one_kind_hide_no_other_kind() {
        let mut all = Effects::default();
        for site in 1..=1_000 {
            all.add(
                "agent",
                &[effect(EffectKind::NewDestination, &format!("site-{site}"))],
                site,
            );
        }
        all.add(
            "agent",
            &[effect(EffectKind::PipelineRemoved, "logs/audit")],
            2,
        );
        let messages = messages(all);
        assert!(messages[0].ends_with("site-1000"));
        assert_eq!(
            messages[PER_KIND_MAX..],
            [
                "Not listed: 989 more new destinations",
                "2 agents would no longer run the pipeline logs/audit"
            ]
        );
    }
}
