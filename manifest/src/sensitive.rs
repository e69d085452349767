//! `spec.sensitive` of an overlay, from which its processors and leak tests are generated.

mod pattern;

use fleet::family::check_name;
use fleet::overlay::Overlay;
use fleet::selector::Version;
use fleet::sensitive::{self, DEFAULT_RELEASE, FIRST_RELEASE, PATTERNS_MAX, Pattern, Sensitive};
use fleet::value::{Map, Value};

use super::Manifest;
use super::overlay::min_version;
use super::reader::Reader;
use super::write::{map, text, texts};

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
            reader.mistake(format!("spec.{key} cannot stand beside {AT}: {fix} {AT}"));
        }
    }
    let fields = reader.field(spec, "spec", "sensitive")?;
    reader.known(fields, AT, &["action", "minVersion", "patterns", "sample"]);
    let action = reader.text(fields, AT, "action");
    if let Some(other) = action
        .as_ref()
        .filter(|it| !["mask", "count"].contains(&it.as_str()))
    {
        reader.mistake(format!("{AT}.action is `{other}`: use `mask` or `count`"));
    }
    let release = |(major, minor)| Version::parse(&format!("{major}.{minor}"));
    let oldest = min_version(fields, AT, reader).or(release(DEFAULT_RELEASE))?;
    if oldest.release() < FIRST_RELEASE {
        let first = release(FIRST_RELEASE)?;
        reader.mistake(format!(
            "{AT}.minVersion is {oldest}: the generated config needs collector {first} or newer"
        ));
    }
    let sensitive = Sensitive {
        patterns: patterns(fields, reader),
        masks: action.as_deref() == Some("mask"),
        sample_percent: sample(fields, reader),
        counter: 0,
        generated_tests: 0,
    };
    (reader.mistakes.len() == mistakes).then(|| generate(overlay, sensitive, oldest))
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
            reader.mistake(format!(
                "{AT}.sample must be a whole percentage from 1% to 100%, such as 10%"
            ));
            100
        })
}

fn patterns(fields: &Map, reader: &mut Reader) -> Vec<Pattern> {
    let written = reader.list(fields, AT, "patterns");
    if !(1..=PATTERNS_MAX).contains(&written.len()) {
        reader.mistake(format!(
            "{AT}.patterns must have 1 to {PATTERNS_MAX} entries, such as [email, card]"
        ));
        return vec![];
    }
    let mut patterns: Vec<Pattern> = vec![];
    for (index, value) in written.iter().enumerate() {
        let Some(pattern) = pattern(value, &format!("{AT}.patterns[{index}]"), reader) else {
            continue;
        };
        let name = &pattern.name;
        if let Err(error) = check_name("pattern", name) {
            reader.mistake(error.to_string());
        } else if patterns.iter().any(|it| it.name == *name) {
            reader.mistake(format!("{AT}.patterns has `{name}` twice: remove one"));
        } else if let Err(why) = pattern::check(&pattern) {
            reader.mistake(format!("{AT}.patterns has `{name}`, but {why}"));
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
    overlay.config = proto::yaml::to_yaml(&generated.components);
    overlay.insert = generated.insert;
    overlay.min_version = Some(oldest);
    overlay.sensitive = Some(Sensitive {
        counter: generated.counter,
        generated_tests: generated.tests.len(),
        ..written
    });
}

/// Whether this release would generate something else from the overlay's patterns.
pub fn is_outdated(overlay: &Overlay) -> bool {
    let Some((sensitive, oldest)) = overlay.sensitive.clone().zip(overlay.min_version.clone())
    else {
        return false;
    };
    let mut current = overlay.clone();
    generate(&mut current, sensitive, oldest);
    current != *overlay
}

/// A manifest with what its patterns stand for. Empty if it has none. It cannot be applied, since only Muster adds pipelines.
pub fn generated_manifest(owner: &str, overlay: &Overlay) -> String {
    if overlay.sensitive.is_none() {
        return String::new();
    }
    let spec = Box::new(Overlay {
        sensitive: None,
        ..overlay.clone()
    });
    let owner = owner.to_owned();
    super::inline(&Manifest::Overlay { owner, spec })
}

pub(super) fn write(sensitive: &Sensitive, oldest: Option<&Version>) -> Value {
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
    let sample = Some(sensitive.sample_percent).filter(|it| *it < 100);
    fields.extend(sample.map(|it| ("sample".to_owned(), format!("{it}%").into())));
    fields.extend(oldest.map(|it| ("minVersion".to_owned(), it.to_string().into())));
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
        assert!(!is_outdated(&stored));
        stored.config += "# earlier\n";
        stored.tests.remove(0);
        stored.sensitive.as_mut().unwrap().generated_tests -= 1;
        assert!(is_outdated(&stored));

        let mut same = with(CUSTOM).unwrap();
        same.keep_generated(&stored);
        assert_eq!(same, stored);
        let mut other = with(&CUSTOM.replace("email", "card")).unwrap();
        other.keep_generated(&stored);
        assert!(!is_outdated(&other));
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
