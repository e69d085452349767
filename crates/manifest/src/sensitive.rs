//! `spec.sensitive` of an overlay, from which its processors and leak tests are generated.

mod pattern;
mod rules;

use std::sync::Arc;

use otelconfig::add::overlay::Overlay;
use otelconfig::add::sensitive::{
    self, DEFAULT_RELEASE, FIRST_RELEASE, PATTERNS_MAX, Pattern, Sensitive,
};
use otelconfig::family::check_name;
use otelconfig::value::{Map, Value};
use primitives::digest::Digest;
use primitives::memo::Memo;
use primitives::selector::Version;

use super::fields::{given, map, shown, text, texts};
use super::overlay::min_version;
use super::reader::Reader;
use super::{Manifest, duration_text};

const AT: &str = "spec.sensitive";

/// Completes an overlay that has its name and its written tests.
pub(super) fn read(spec: &Map, overlay: &mut Overlay, reader: &mut Reader) -> Option<()> {
    let mistakes = reader.mistakes.len();
    for key in ["config", "configFile", "insert", "minVersion"] {
        if spec.contains_key(key) {
            let fix = if key == "minVersion" {
                "move it into"
            } else {
                "remove it, or"
            };
            reader.mistake(
                format!("spec.{key}"),
                format!("cannot stand beside {AT}: {fix} {AT}"),
            );
        }
    }
    let fields = reader.field(spec, "spec", "sensitive")?;
    reader.known(
        fields,
        AT,
        &[
            "action",
            "minVersion",
            "patterns",
            "sample",
            "tolerance",
            "interval",
            "native",
            "keys",
            "allow",
            "hash",
        ],
    );
    overlay.tolerance_ppm = tolerance(fields, reader);
    let action = reader.text(fields, AT, "action");
    if let Some(other) = action
        .as_ref()
        .filter(|it| !["mask", "count"].contains(&it.as_str()))
    {
        reader.mistake(
            format!("{AT}.action"),
            format!("is `{other}`: use `mask` or `count`"),
        );
    }
    let release = |(major, minor)| Version::parse(&format!("{major}.{minor}"));
    let oldest = min_version(fields, AT, reader).or(release(DEFAULT_RELEASE))?;
    if oldest.release() < FIRST_RELEASE {
        let first = release(FIRST_RELEASE)?;
        reader.mistake(
            format!("{AT}.minVersion"),
            format!("is {oldest}: the generated config needs collector {first} or newer"),
        );
    }
    let masks = action.as_deref() == Some("mask");
    let sensitive = Sensitive {
        patterns: patterns(fields, masks, reader),
        masks,
        sample_percent: sample(fields, reader),
        rules: rules::read(fields, reader),
        interval_ms: super::telemetry::interval(fields, AT, reader),
        ..Sensitive::default()
    };
    if reader.mistakes.len() == mistakes {
        rules::check(&sensitive, reader);
        if let Some(what) = sensitive
            .needs_native(&oldest)
            .filter(|_| sensitive.is_stock())
        {
            reader.mistake_in(
                AT,
                format!("the stock engine does not support {what}: remove {AT}.native"),
            );
        }
    }
    (reader.mistakes.len() == mistakes).then(|| generate(overlay, sensitive, oldest))
}

/// In parts per million.
fn tolerance(fields: &Map, reader: &mut Reader) -> u32 {
    let Some(written) = fields.get("tolerance").filter(|it| !it.is_null()) else {
        return 0;
    };
    match written
        .as_str()
        .and_then(|it| it.strip_suffix('%')?.trim().parse::<f64>().ok())
    {
        Some(percent @ (0.0 | 0.0001..=10.0)) => (percent * 10_000.0).round() as u32,
        _ => {
            reader.mistake(
                format!("{AT}.tolerance"),
                "must be a percentage from 0.0001% to 10%, such as 0.1%",
            );
            0
        }
    }
}

fn sample(fields: &Map, reader: &mut Reader) -> u32 {
    let Some(written) = fields.get("sample").filter(|it| !it.is_null()) else {
        return 100;
    };
    let percent = written
        .as_str()
        .and_then(|it| it.strip_suffix('%')?.trim().parse().ok());
    percent
        .filter(|it| (1..=100).contains(it))
        .unwrap_or_else(|| {
            reader.mistake(
                format!("{AT}.sample"),
                "must be a whole percentage from 1% to 100%, such as 10%",
            );
            100
        })
}

fn patterns(fields: &Map, masks: bool, reader: &mut Reader) -> Vec<Pattern> {
    let written = reader.list(fields, AT, "patterns");
    if written.len() >= PATTERNS_MAX {
        reader.mistake(
            format!("{AT}.patterns"),
            format!(
                "has {} entries: use fewer than {PATTERNS_MAX}",
                written.len()
            ),
        );
        return vec![];
    }
    let mut patterns: Vec<Pattern> = vec![];
    for (index, value) in written.iter().enumerate() {
        let Some(pattern) = pattern(value, &format!("{AT}.patterns[{index}]"), reader) else {
            continue;
        };
        let name = &pattern.name;
        if let Err(error) = check_name("pattern", name) {
            reader.mistake_in(&format!("{AT}.patterns[{index}]"), error.to_string());
        } else if patterns.iter().any(|it| it.name == *name) {
            reader.mistake(
                format!("{AT}.patterns"),
                format!("has `{name}` twice: remove one"),
            );
        } else if let Err(why) = pattern::check(&pattern, masks) {
            reader.mistake(format!("{AT}.patterns"), format!("has `{name}`, but {why}"));
        }
        patterns.push(pattern);
    }
    patterns
}

fn pattern(value: &Value, at: &str, reader: &mut Reader) -> Option<Pattern> {
    if let Some(name) = value.as_str() {
        return Some(Pattern {
            name: name.to_owned(),
            ..Pattern::default()
        });
    }
    let fields = reader.map(value, at)?;
    reader.known(fields, at, &["name", "regex", "examples"]);
    let (name, regex) = (
        reader.text(fields, at, "name"),
        reader.text(fields, at, "regex"),
    );
    Some(Pattern {
        examples: reader.words(fields, at, "examples"),
        name: name?,
        regex: regex?,
    })
}

fn generate(overlay: &mut Overlay, written: Sensitive, oldest: Version) {
    let generated = sensitive::generate(&overlay.name, &written, &oldest);
    overlay.tests = [&generated.tests, overlay.written_tests()].concat();
    let yaml = |components: Option<Value>| components.iter().map(proto::yaml::to_yaml).collect();
    overlay.config = yaml(generated.stock);
    if !overlay.config.is_empty() {
        overlay
            .config
            .insert_str(0, otelconfig::add::overlay::signals::TRIMMED);
    }
    overlay.insert = generated.insert;
    overlay.min_version = Some(oldest);
    overlay.sensitive = Some(Sensitive {
        counter: generated.counter,
        generated_tests: generated.tests.len(),
        oldest_matchers: generated.native.as_ref().map_or(0, |_| sensitive::MATCHERS),
        native_config: yaml(generated.native),
        ..written
    });
}

/// Keeps what was generated for `stored` if the patterns are the same. Otherwise it keeps the meaning of `ip`, so that an
/// unrelated edit unmasks nothing.
pub fn keep_generated(overlay: &mut Overlay, stored: &Overlay) {
    if let Some(earlier) = stored.sensitive.as_ref().filter(|it| it.has_wide_ip())
        && let Some((mut own, oldest)) = overlay.sensitive.clone().zip(overlay.min_version.clone())
    {
        own.native_config.clone_from(&earlier.native_config);
        generate(overlay, own, oldest);
    }
    overlay.keep_generated(stored);
}

/// `None` if this release would generate the same from the overlay's patterns.
pub fn why_outdated(overlay: &Overlay) -> Option<&'static str> {
    let current = regenerated(overlay)?;
    let is_current = *current == *overlay || differs_only_in_counter(&current, overlay);
    (!is_current).then(|| overlay.reason_to_refresh())
}

/// Remembers the result, because every status and certificate asks, and generating takes over 10 ms.
fn regenerated(overlay: &Overlay) -> Option<Arc<Overlay>> {
    static CURRENT: Memo<Arc<Overlay>> = Memo::new(32);

    let (mut written, oldest) = (overlay.sensitive.clone()?, overlay.min_version.clone()?);
    written.native_config.clear();
    let mut current = Overlay {
        config: String::new(),
        sensitive: Some(written.clone()),
        ..overlay.clone()
    };

    let key = Digest::of("muster.generated.v1", &[format!("{current:?}").as_bytes()]);
    Some(CURRENT.get_or(key, 1, || {
        generate(&mut current, written, oldest);
        Arc::new(current)
    }))
}

/// The counter also changes with the stock engine's statements, which is no reason to refresh an overlay that has none.
fn differs_only_in_counter(current: &Overlay, stored: &Overlay) -> bool {
    let native = |overlay: &Overlay| {
        let it = overlay.sensitive.as_ref()?;
        Some((
            it.native_config.replace(&format!("{:08x}", it.counter), ""),
            it.oldest_matchers,
        ))
    };
    (&current.config, &current.tests, &current.insert)
        == (&stored.config, &stored.tests, &stored.insert)
        && native(current) == native(stored)
}

/// For each engine, a manifest with what the patterns stand for. Empty if there are none. It cannot be applied, since only
/// Muster adds pipelines.
pub fn generated_manifest(owner: &str, overlay: &Overlay) -> String {
    let manifest = |mut form: Overlay| {
        form.sensitive.take()?;
        let (owner, spec) = (owner.to_owned(), Box::new(form));
        Some(super::inline(&Manifest::Overlay { owner, spec }))
    };
    Vec::from_iter(overlay.forms().into_iter().filter_map(manifest)).join("---\n")
}

pub(super) fn write(sensitive: &Sensitive, overlay: &Overlay) -> Value {
    let pattern = |it: &Pattern| {
        if it.regex.is_empty() {
            return text(&it.name);
        }
        let mut fields = map([("name", text(&it.name)), ("regex", text(&it.regex))]);
        fields.extend(texts("examples", &it.examples));
        Value::Map(fields)
    };
    let patterns = Value::List(sensitive.patterns.iter().map(pattern).collect());
    let mut fields = map([("action", text(sensitive.action())), ("patterns", patterns)]);
    fields.extend(rules::write(&sensitive.rules));
    let sample = Some(sensitive.sample_percent).filter(|it| *it < 100);
    let interval = sensitive.interval_ms.map(duration_text);
    fields.extend(given([
        ("sample", sample.map(|it| format!("{it}%").into())),
        ("interval", interval.map(Value::from)),
        ("tolerance", overlay.tolerance().map(Value::from)),
        ("minVersion", overlay.min_version.as_ref().map(shown)),
    ]));
    Value::Map(fields)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn read(yaml: &str) -> Result<Overlay, String> {
        let parsed = crate::parse("", yaml, &BTreeMap::new()).map_err(|it| it[0].message.clone());
        match parsed?.remove(0) {
            Manifest::Overlay { spec, .. } => Ok(*spec),
            other => panic!("{other:?}"),
        }
    }

    fn with(spec: &str) -> Result<Overlay, String> {
        read(&format!(
            "apiVersion: muster/v1\nkind: Overlay\nmetadata: {{name: pii}}\nspec: {{{spec}}}"
        ))
    }

    const CUSTOM: &str = "sensitive: {action: mask, sample: 10%, patterns: [email, {name: id, regex: 'EMP-[0-9]{6}', examples: [EMP-004711]}]}, \
                          tests: [{alwaysKeeps: getty@tty1.service}]";

    #[test]
    fn an_export_has_the_patterns_and_reads_back_the_same() {
        let overlay = with(CUSTOM).unwrap();
        let (owner, spec) = (String::new(), Box::new(overlay.clone()));
        let exported = crate::inline(&Manifest::Overlay { owner, spec });
        assert!(exported.lines().count() < 25, "{exported}");
        assert_eq!(read(&exported), Ok(overlay.clone()));

        let generated = generated_manifest("", &overlay);
        for part in [
            "transform/pii",
            "forward/muster.count.",
            "neverExports: EMP-004711",
        ] {
            assert!(generated.contains(part), "{part}");
        }
        let stored = state::control::overlays::overlay_to_store(&overlay);
        assert_eq!(state::control::overlays::overlay(&stored), Some(overlay));
    }

    #[test]
    fn what_an_earlier_release_generated_stays_until_the_patterns_change() {
        let mut stored = with(CUSTOM).unwrap();
        assert_eq!(why_outdated(&stored), None);
        stored.config += "# earlier\n";
        stored.tests.remove(0);
        stored.sensitive.as_mut().unwrap().generated_tests -= 1;
        assert!(why_outdated(&stored).unwrap().contains("finds more"));

        let mut same = with(CUSTOM).unwrap();
        same.keep_generated(&stored);
        assert_eq!(same, stored);
        let mut other = with(&CUSTOM.replace("email", "card")).unwrap();
        other.keep_generated(&stored);
        assert_eq!(why_outdated(&other), None);
    }

    #[test]
    fn only_an_overlay_that_would_find_more_asks_for_a_refresh() {
        let mut stock = with("sensitive: {action: mask, patterns: [token]}").unwrap();
        stock.config += "# earlier\n";
        assert!(why_outdated(&stock).unwrap().contains("misses tokens"));

        let mut native =
            with("sensitive: {action: mask, native: ['*'], patterns: [card]}").unwrap();
        let stored = native.sensitive.as_mut().unwrap();
        let counter = format!("{:08x}", std::mem::take(&mut stored.counter));
        stored.native_config = stored.native_config.replace(&counter, "00000000");
        assert_eq!(why_outdated(&native), None);

        let config = &mut native.sensitive.as_mut().unwrap().native_config;
        *config = config.replace("    patterns:", "    matcher_version: 1\n    patterns:");
        assert!(why_outdated(&native).is_some());
    }

    #[test]
    fn a_version_that_was_stored_without_the_native_engine_gets_it_only_by_a_refresh() {
        let mut stored = with(CUSTOM).unwrap();
        assert!(stored.for_native_builds("web").is_some());
        stored.sensitive.as_mut().unwrap().native_config.clear();

        let mut applied = with(CUSTOM).unwrap();
        assert_ne!(applied.hash(), stored.hash());
        keep_generated(&mut applied, &stored);
        assert_eq!(applied.hash(), stored.hash());
        assert!(applied.for_native_builds("web").is_none() && why_outdated(&applied).is_some());
    }

    #[test]
    fn native_false_survives_an_export() {
        let overlay = with(&CUSTOM.replace("action:", "native: false, action:")).unwrap();
        assert_eq!(overlay.forms().len(), 1);
        let (owner, spec) = (String::new(), Box::new(overlay.clone()));
        let exported = crate::inline(&Manifest::Overlay { owner, spec });
        assert_eq!(read(&exported), Ok(overlay));
    }

    #[test]
    fn a_stored_ip_pattern_masks_private_addresses_until_it_is_refreshed() {
        let of = |patterns| {
            with(&format!(
                "sensitive: {{action: mask, native: ['*'], patterns: [{patterns}]}}"
            ))
            .unwrap()
        };
        let leaves_private = |it: &Overlay| {
            it.limits(Default::default())
                .unwrap()
                .contains("leaves private")
        };
        let mut stored = of("ip");
        assert!(leaves_private(&stored));
        let config = &mut stored.sensitive.as_mut().unwrap().native_config;
        *config = config.replace("    patterns:", "    matcher_version: 1\n    patterns:");

        let [same, edited, split] = ["ip", "ip, email", "ip, private-ip"].map(|patterns| {
            let mut overlay = of(patterns);
            keep_generated(&mut overlay, &stored);
            assert!(!leaves_private(&overlay), "{patterns}");
            overlay
        });
        assert_eq!((&same, same.hash()), (&stored, stored.hash()));
        for kept in [same, edited] {
            assert!(generated_manifest("", &kept).contains("matcher_version: 1"));
            assert!(why_outdated(&kept).unwrap().contains("add `private-ip`"));
        }
        assert_eq!(why_outdated(&split), None);
        assert!(
            !of("ip")
                .sensitive
                .unwrap()
                .finds_all_of(&stored.sensitive.unwrap())
        );
    }

    const RULES: &str = "sensitive: {action: mask, native: [web], patterns: [email, card, token], keys: ['*secret*'], \
                         allow: {keys: [message_id], values: ['.*@mq[0-9]+']}}";

    #[test]
    fn rules_survive_an_export_and_storage_and_change_the_hash() {
        let overlay = with(&RULES.replace(
            "action:",
            "hash: {patterns: [keys], key: '${env:K}'}, action:",
        ))
        .unwrap();
        let (owner, spec) = (String::new(), Box::new(overlay.clone()));
        assert_eq!(
            read(&crate::inline(&Manifest::Overlay { owner, spec })),
            Ok(overlay.clone())
        );
        let stored = state::control::overlays::overlay_to_store(&overlay);
        assert_eq!(overlay.for_family("shop"), Err("`hash`".to_owned()));
        assert_eq!(state::control::overlays::overlay(&stored), Some(overlay));
        assert_ne!(
            with(RULES).unwrap().hash(),
            with(&RULES.replace("web", "shop")).unwrap().hash()
        );
    }

    #[test]
    fn moving_a_family_to_the_native_engine_changes_no_other() {
        let config = |native, family| {
            with(&RULES.replace("web", native))
                .unwrap()
                .for_family(family)
                .unwrap()
                .config
                .clone()
        };
        assert_eq!(config("", "shop"), config("web", "shop"));
        assert_eq!(config("web", "web"), config("'*'", "web"));
        assert_ne!(config("web", "web"), config("web", "shop"));
    }

    /// A change makes stored overlays outdated, so `reason_to_refresh` must then say why to refresh them.
    #[test]
    fn the_generated_config_is_as_recorded() {
        let overlay =
            with("sensitive: {action: mask, native: [web], patterns: [email, card, token]}")
                .unwrap();
        assert_is_recorded(&overlay, "generated.yaml");
        let shipped = read(include_str!("../../../deploy/overlays/personal-data.yaml")).unwrap();
        assert_is_recorded(&shipped, "personal-data.generated.yaml");
    }

    fn assert_is_recorded(overlay: &Overlay, file: &str) {
        let generated = generated_manifest("", overlay);
        let path = &format!("{}/src/sensitive/{file}", env!("CARGO_MANIFEST_DIR"));
        if std::env::var_os("MUSTER_BLESS").is_some() {
            std::fs::write(path, &generated).unwrap();
        }
        assert!(
            std::fs::read_to_string(path).unwrap() == generated,
            "run with MUSTER_BLESS=1, and review {path}"
        );
    }

    #[test]
    fn a_mistake_names_its_pattern() {
        for (from, to, error) in [
            (
                "004711",
                "4711",
                "has `id`, but its regex does not match its example \"EMP-4711\"",
            ),
            ("{6}", "{6", "has `id`, but its regex is invalid"),
            ("email", "emails", "has `emails`, but it is not built in"),
            ("email", "email, email", "has `email` twice"),
            (
                "patterns: [email",
                "native: false, patterns: [iban",
                "stock engine does not support `iban`",
            ),
            ("action:", "keys: ['*'], action:", "needs a letter"),
            ("action:", "native: [Web], action:", "native has `Web`"),
            (
                "action:",
                "allow: {values: ['(']}, action:",
                "its regex is invalid",
            ),
            (
                "action:",
                "allow: {values: ['.*']}, action:",
                "would allow every match",
            ),
            (
                "action:",
                "hash: {patterns: [email], key: literal}, action:",
                "must name an environment variable",
            ),
            (
                "action:",
                "hash: {patterns: [card], key: '${env:K}'}, action:",
                "choose from email, id",
            ),
            ("mask", "hash", "action is `hash`"),
            ("10%", "0.1", "sample must be a whole percentage"),
            ("10%", "0%", "sample must be a whole percentage"),
            (
                "action:",
                "minVersion: 0.130.0, action:",
                "needs collector 0.146.0 or newer",
            ),
            (
                "tests:",
                "insert: [], tests:",
                "spec.insert cannot stand beside",
            ),
        ] {
            let found = with(&CUSTOM.replace(from, to)).unwrap_err();
            assert!(found.contains(error), "{found}");
        }
    }
}
