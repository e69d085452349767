//! What a config change can do that a reviewer must not miss.
//!
//! Components are judged by the names of their settings, so this finds the usual cases and proves no change harmless.

mod pipelines;
mod ports;
mod settings;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use primitives::digest::Digest;
use primitives::memo::Memo;

use crate::add::variables::Mask;
use crate::read::bridge;
use crate::read::model::{Component, Config, Kind, Trait, type_of};
use crate::read::redact::{REDACTED, redact, redact_path, redact_text};
use crate::read::search::destinations::{self, Destination, Purpose};
use crate::value::{Path, Value};
pub(crate) use ports::{Listener, listeners, listeners_of};
pub use ports::{bound_addresses, listens_on};

/// Longer subjects are cut.
const SUBJECT_CHARS_MAX: usize = 300;

/// Most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EffectKind {
    CollectorVersion,
    NewDestination,
    /// A destination that got other signals before.
    NewSignal,
    TlsOff,
    VerificationOff,
    /// A reference decides whether TLS is used or verified.
    TlsByHost,
    NewSecretReference,
    NewFilePath,
    NewListener,
    ListenerRemoved,
    PipelineRemoved,
    /// A pipeline stays, but its records no longer reach a backend.
    PipelineDiscards,
    /// A receiver that stays no longer takes a signal.
    SignalRemoved,
}

/// One consequence of a change. It holds no secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Effect {
    pub kind: EffectKind,
    /// The destination, component, reference, file path, address, pipeline or version.
    pub subject: String,
    /// For a destination, only the signals that it did not get before.
    pub signals: BTreeSet<String>,
    pub path: Path,
}

/// The effects of replacing one merged config with another, most important first. The configs may hold secrets.
pub fn effects(before: &Value, after: &Value) -> Vec<Effect> {
    masked_effects(before, after, &Mask::default())
}

/// As [`effects`], for configs that were rendered with secret variables.
pub fn masked_effects(before: &Value, after: &Value, mask: &Mask) -> Vec<Effect> {
    if before == after {
        return vec![];
    }
    let [before, after] = [before, after].map(crate::add::sensitive::branch::without);
    let (before, after) = (&*before, &*after);
    let [old, new] = [before, after].map(|it| Config::of(it).in_use());
    let previous = |component: &Component| {
        let at = old.binary_search_by_key(&(component.kind, component.id), |it| (it.kind, it.id));
        at.ok().map(|at| &old[at])
    };
    let is_changed = |it: &&Component| {
        previous(it).is_none_or(|old| (old.settings, &old.signals) != (it.settings, &it.signals))
    };
    let mut found = pipelines::losses(Config::of(before), Config::of(after));
    found.extend(removed_signals(&old, &new, &found));
    found.extend(new_images(before, after));
    found.extend(removed_listeners((before, &old), (after, &new)));
    let mut known: Option<Known> = None;
    for component in new.iter().filter(is_changed) {
        let mut facts = facts(after, component);
        if !facts.is_empty() {
            let known = known.get_or_insert_with(|| Known::of(before, &old));
            facts.retain_mut(|fact| known.keep_new(fact));
            found.extend(shown(component, facts));
        }
        found.extend(previous(component).map_or(vec![], |old| lost_tls(old, component)));
    }
    for effect in &mut found {
        mask.hide_in_text(&mut effect.subject);
    }
    merged(found)
}

/// Something that a component does, which is an effect unless the old config did it too.
#[derive(Clone)]
struct Fact {
    kind: EffectKind,
    /// Equal in both configs if it is the same thing. It may hold a secret.
    identity: String,
    subject: Subject,
    signals: BTreeSet<String>,
    /// Within the component.
    setting: Path,
}

#[derive(Clone)]
enum Subject {
    /// It holds no secret.
    Text(String),
    /// The value of a setting, which is redacted only if it is shown.
    Setting(Path),
    /// Likewise, for the address of a proxy.
    Proxy(Path),
    /// The component's name, and the settings that say where it sends.
    Location,
}

/// The facts of the old config, with their signals.
struct Known(BTreeMap<(EffectKind, String), BTreeSet<String>>);

impl Known {
    fn of(config: &Value, components: &[Component]) -> Self {
        let mut known: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
        for fact in components.iter().flat_map(|it| facts(config, it)) {
            let signals = known.entry((fact.kind, fact.identity)).or_default();
            signals.extend(fact.signals);
        }
        Known(known)
    }

    /// Reduces the fact to what is new in it. False if nothing is.
    fn keep_new(&self, fact: &mut Fact) -> bool {
        let Some(signals) = self.0.get(&(fact.kind, fact.identity.clone())) else {
            let is_same = |(kind, old): &(EffectKind, String)| {
                *kind == EffectKind::NewListener && ports::may_resolve_to(&fact.identity, old)
            };
            return fact.kind != EffectKind::NewListener || !self.0.keys().any(is_same);
        };
        if fact.kind != EffectKind::NewDestination {
            return false;
        }
        fact.kind = EffectKind::NewSignal;
        fact.signals.retain(|signal| !signals.contains(signal));
        !fact.signals.is_empty()
    }
}

impl Fact {
    fn new(
        component: &Component,
        kind: EffectKind,
        setting: &Path,
        identity: String,
        subject: Subject,
    ) -> Self {
        Fact {
            kind,
            identity,
            subject,
            signals: component
                .signals
                .iter()
                .map(|it| (*it).to_owned())
                .collect(),
            setting: setting.clone(),
        }
    }
}

/// Cached, because a preview meets the same component in each row of variables and each combination of add-ons.
fn facts(config: &Value, component: &Component) -> Vec<Fact> {
    /// Weighted by the size of the settings, with a minimum for each entry.
    static FACTS: Memo<Vec<Fact>> = Memo::new(4 << 20);
    let Component {
        kind,
        id,
        signals,
        settings,
    } = component;
    let (name, settings) = (
        format!("{kind} {id:?} {signals:?}"),
        settings.canonical_bytes(),
    );
    let key = Digest::of("muster.facts.v1", &[name.as_bytes(), &settings]);
    FACTS.get_or(key, settings.len().max(1024), || {
        find_facts(config, component)
    })
}

/// Of `config`, it reads only this component.
fn find_facts(config: &Value, component: &Component) -> Vec<Fact> {
    let leaves = component.settings.leaves();
    let is_server = component.has(Trait::Listens);
    let sends = component.kind == Kind::Exporter && !is_server;
    let mut facts = match sends {
        true => destination_facts(config, component, &leaves),
        false => vec![],
    };
    for (path, value) in &leaves {
        facts.extend(setting_facts(component, path, value, sends));
    }
    if is_server {
        for (path, address) in settings::default_listeners(component) {
            let (kind, subject) = (EffectKind::NewListener, Subject::Text(address.clone()));
            facts.push(Fact::new(component, kind, &path, address, subject));
        }
    }
    facts
}

/// The facts of one setting. If the component `sends`, its TLS settings and addresses belong to [`destination_facts`].
fn setting_facts(component: &Component, path: &Path, value: &Value, sends: bool) -> Vec<Fact> {
    let mut facts = vec![];
    let mut add = |kind, identity, subject| {
        facts.push(Fact::new(component, kind, path, identity, subject));
    };
    let name = component.name();
    if !sends && settings::disables_tls(path, value) {
        let subject = Subject::Text(name.clone());
        add(EffectKind::TlsOff, format!("{name} {path}"), subject);
    }
    if !sends && settings::disables_verification(path, value) {
        let (identity, subject) = (format!("{name} {path}"), Subject::Text(name.clone()));
        add(EffectKind::VerificationOff, identity, subject);
    }
    let Some(text) = value.as_str().filter(|text| !text.is_empty()) else {
        return facts;
    };
    if settings::leaves_tls_to_host(path, value) {
        let subject = Subject::Text(name.clone());
        add(EffectKind::TlsByHost, format!("{name} {path}"), subject);
    }
    // A secret that moves to another component can reach another destination, so it is new there.
    for reference in settings::secret_references(&component.path(path), text) {
        let (identity, subject) = (format!("{name} {reference}"), Subject::Text(reference));
        add(EffectKind::NewSecretReference, identity, subject);
    }
    let setting = || Subject::Setting(path.clone());
    // The Supervisor already writes to its own storage.
    if settings::is_file(component, path, text) && text != crate::add::durability::DEFAULT_DIRECTORY
    {
        // Likewise, a receiver that reads a key file as logs is new, although an exporter has used the file.
        let identity = format!("{} {text}", component.kind);
        add(EffectKind::NewFilePath, identity, setting());
    }
    if !sends && settings::is_listener(component, path, text) {
        add(EffectKind::NewListener, text.to_owned(), setting());
    }
    facts
}

/// Where an exporter sends, and how safely. A destination keeps its identity if the exporter or the scheme is renamed.
fn destination_facts(config: &Value, exporter: &Component, leaves: &[(Path, &Value)]) -> Vec<Fact> {
    let find = |is_wanted: &dyn Fn(&Path, &Value) -> bool| {
        let found = leaves.iter().find(|(path, value)| is_wanted(path, value));
        found.map(|(path, _)| path)
    };
    let (insecure, unverified) = (
        find(&settings::disables_tls),
        find(&settings::disables_verification),
    );
    let mut facts = vec![];
    for destination in destinations::of(config, exporter.id) {
        let mut signals = exporter.signals.clone();
        signals.retain(|signal| destination.takes(signal));
        if signals.is_empty() && !exporter.signals.is_empty()
            || destination.purpose == Purpose::Fallback
        {
            continue;
        }
        let address = destination.address();
        let is_proxy = destination.purpose == Purpose::Proxy;
        let is_it = |text: &str| !text.is_empty() && text.to_lowercase() == destination.written();
        let setting = find(&|_, value| value.as_str().is_some_and(is_it))
            .or_else(|| find(&|_, value| value.as_str().is_some_and(|it| is_it(&redact_text(it)))));
        let (identity, subject) = named(exporter, &destination, setting);
        let root = Path::root();
        let setting = setting.unwrap_or(&root);
        // The scheme overrides `insecure`.
        let plain = match address.split_once("://") {
            // A proxy tunnels an encrypted connection as it is.
            _ if is_proxy => None,
            Some(("http", _)) => Some(setting),
            Some(("https", _)) => None,
            _ => insecure,
        };
        for (kind, setting) in [
            (EffectKind::NewDestination, Some(setting)),
            (EffectKind::TlsOff, plain),
            (
                EffectKind::VerificationOff,
                unverified.filter(|_| plain.is_none() && !is_proxy),
            ),
        ] {
            facts.extend(setting.map(|setting| Fact {
                kind,
                identity: identity.clone(),
                subject: subject.clone(),
                signals: signals.iter().map(|it| (*it).to_owned()).collect(),
                setting: setting.clone(),
            }));
        }
    }
    facts
}

/// A destination's identity and subject. `setting` has its address, unless that is derived.
fn named(
    exporter: &Component,
    destination: &Destination,
    setting: Option<&Path>,
) -> (String, Subject) {
    let address = destination.address();
    let location = location(exporter, exporter.settings);
    let is_derived =
        destination.is_private_link() || setting.is_none() && location == exporter.name();
    if let Some(host) = destination.host().filter(|_| is_derived) {
        return (host.clone(), Subject::Text(host));
    }
    match setting.cloned() {
        Some(setting) if destination.purpose == Purpose::Proxy => {
            (format!("proxy {address}"), Subject::Proxy(setting))
        }
        Some(setting) => {
            let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
            (rest.trim_matches('/').to_owned(), Subject::Setting(setting))
        }
        None => (location, Subject::Location),
    }
}

/// Such as `exporter awss3 (eu-west-1, audit-logs)`.
fn location(exporter: &Component, settings: &Value) -> String {
    let leaves = settings.leaves().into_iter();
    let named = leaves.filter(|(path, _)| settings::is_location(path));
    let parts: Vec<&str> = named.filter_map(|(_, value)| value.as_str()).collect();
    match parts.is_empty() {
        true => exporter.name(),
        false => format!("{} ({})", exporter.name(), parts.join(", ")),
    }
}

fn shown(component: &Component, facts: Vec<Fact>) -> Vec<Effect> {
    if facts.is_empty() {
        return vec![];
    }
    let redacted = redacted(component);
    let text_at = |path: &Path| {
        let text = redacted.get(path).and_then(Value::as_str);
        redact_text(text.unwrap_or(REDACTED))
    };
    let effect = |fact: Fact| Effect {
        kind: fact.kind,
        subject: match fact.subject {
            Subject::Text(text) => text,
            Subject::Setting(path) => text_at(&path),
            Subject::Proxy(path) => format!("the proxy {}", text_at(&path)),
            Subject::Location => location(component, &redacted),
        },
        signals: fact.signals,
        path: component.path(&fact.setting),
    };
    facts.into_iter().map(effect).collect()
}

/// TLS or client authentication that ends because its settings are removed.
fn lost_tls(old: &Component, new: &Component) -> Vec<Effect> {
    let lost = |blocks: fn(&Component) -> Vec<Path>| {
        let (mut lost, kept) = (blocks(old), blocks(new));
        lost.retain(|path| new.settings.get(path).is_some() && !kept.contains(path));
        lost
    };
    let plain = lost(settings::enabling_blocks);
    let mut unverified = lost(settings::verifying_blocks);
    unverified.retain(|path| !plain.contains(path));
    let fact = |kind, path: &Path| {
        Fact::new(
            new,
            kind,
            &path.key("tls"),
            String::new(),
            Subject::Text(new.name()),
        )
    };
    let plain = plain.iter().map(|path| fact(EffectKind::TlsOff, path));
    let unverified = unverified
        .iter()
        .map(|path| fact(EffectKind::VerificationOff, path));
    shown(new, plain.chain(unverified).collect())
}

/// The addresses at which senders or scrapers would no longer reach the collector.
fn removed_listeners(before: (&Value, &[Component]), after: (&Value, &[Component])) -> Vec<Effect> {
    let listeners = |config, component: &Component| {
        // A Supervisor adds extensions of its own, and they carry no data.
        let carries_data = component.kind == Kind::Receiver
            || component.kind == Kind::Exporter && component.has(Trait::Listens);
        let mut found = if carries_data {
            facts(config, component)
        } else {
            vec![]
        };
        found.retain(|it| it.kind == EffectKind::NewListener);
        found
    };
    let with_protocol = |component| {
        let found = listeners(after.0, component).into_iter();
        found.map(|it| (settings::is_udp(component, &it.setting), it.identity))
    };
    let kept: Vec<(bool, String)> = after.1.iter().flat_map(with_protocol).collect();
    let earlier = before.1.iter().flat_map(|it| listeners(before.0, it));
    let earlier: Vec<String> = earlier.map(|it| it.identity).collect();

    // An address that was open beside the old one is another, whatever its reference stands for.
    let serves = |new: &String, old: &String| {
        new == old || !earlier.contains(new) && settings::may_serve(new, old)
    };
    let removed = |component| {
        let mut facts = listeners(before.0, component);
        facts.retain(|old| {
            let was_udp = settings::is_udp(component, &old.setting);
            !kept
                .iter()
                .any(|(is_udp, new)| *is_udp == was_udp && serves(new, &old.identity))
        });
        facts
            .iter_mut()
            .for_each(|it| it.kind = EffectKind::ListenerRemoved);
        shown(component, facts)
    };
    before.1.iter().flat_map(removed).collect()
}

/// The collectors behind a bridge whose `spec.image` changes. Without one, the Operator chooses the image.
fn new_images(before: &Value, after: &Value) -> Vec<Effect> {
    let specs = after.as_map().filter(|_| bridge::holds_specs(after));
    let effect = |key: &String| {
        before.at(&[key])?;
        let [old, new] = [before, after].map(|it| it.at(&[key, "image"]).and_then(Value::as_str));
        let [from, to] = match [old, new].map(|it| it.and_then(bridge::split_tag)) {
            [Some((one, from)), Some((other, to))] if one == other => [from, to],
            _ => [old, new].map(|it| it.unwrap_or("the Operator's default image")),
        };
        (old != new).then(|| Effect {
            kind: EffectKind::CollectorVersion,
            subject: format!("{to} instead of {from} in {key}"),
            signals: BTreeSet::new(),
            path: Path::of([key, "image"]),
        })
    };
    let keys = specs.into_iter().flat_map(|it| it.keys());
    keys.filter_map(effect).collect()
}

/// The signals that a receiver loses although it stays in use, unless they go with one of the removed `pipelines`.
fn removed_signals(old: &[Component], new: &[Component], pipelines: &[Effect]) -> Vec<Effect> {
    let effect = |was: &Component| {
        let alike = || {
            new.iter()
                .filter(|it| it.kind == was.kind && type_of(it.id) == type_of(was.id))
        };
        alike().find(|it| it.id == was.id && !it.signals.is_empty())?;
        let is_lost = |signal: &&&str| {
            !alike().any(|it| it.signals.contains(*signal))
                && !pipelines.iter().any(|it| it.signals.contains(**signal))
        };
        let signals: BTreeSet<String> = was
            .signals
            .iter()
            .filter(is_lost)
            .map(|it| (*it).to_owned())
            .collect();
        (!signals.is_empty()).then(|| Effect {
            kind: EffectKind::SignalRemoved,
            subject: was.name(),
            signals,
            path: was.path(&Path::root()),
        })
    };
    let receivers = old
        .iter()
        .filter(|it| it.kind == Kind::Receiver && !it.has(Trait::Inert));
    receivers.filter_map(effect).collect()
}

/// One effect for each kind and subject, with the first path.
fn merged(effects: Vec<Effect>) -> Vec<Effect> {
    let mut merged: BTreeMap<(EffectKind, String), Effect> = BTreeMap::new();
    for mut effect in effects {
        let key = (effect.kind, effect.subject.clone());
        if let Some((end, _)) = effect.subject.char_indices().nth(SUBJECT_CHARS_MAX) {
            effect.subject.replace_range(end.., "…");
        }
        effect.path = redact_path(&effect.path);
        let signals = std::mem::take(&mut effect.signals);
        merged.entry(key).or_insert(effect).signals.extend(signals);
    }
    merged.into_values().collect()
}

/// A component's settings without secrets.
fn redacted(component: &Component) -> Value {
    let nest = |key: &str, value| Value::Map([(key.to_owned(), value)].into());
    // What is secret depends on the section and the ID.
    let config = nest(
        component.kind.section(),
        nest(component.id, component.settings.clone()),
    );
    let config = redact(&config);
    let settings = config.get(&component.path(&Path::root()));
    settings.cloned().unwrap_or_else(|| REDACTED.into())
}
