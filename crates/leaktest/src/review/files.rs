//! Decides where a sample of a log would lie on a host, and so which receivers read it.

use glob::{MatchOptions, Pattern};
use itertools::Itertools;
use otelconfig::read::model::type_of;
use otelconfig::value::Value;

use super::side::Side;

/// Each is read, and the one that parses the lines best counts.
const PLACES_MAX: usize = 4;

/// The most globs that one with `{a,b}` expands to.
const CHOICES_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Place {
    File(String),
    /// The ID of a receiver that reads no files, such as `journald`.
    Receiver(String),
}

/// The places that the receivers' `include` give a sample of this name. Those that fit most of its path come first.
pub fn by_name([old, new]: &[Side; 2], name: &str) -> Vec<Place> {
    let places = |readers: Vec<&Value>| {
        let fitting = readers
            .into_iter()
            .flat_map(|it| globs(it, "include"))
            .map(|it| fit(&it, name));
        let best = fitting.filter(|it| it.0 > 0).max_set_by_key(|it| it.0);
        Vec::from_iter(
            best.into_iter()
                .map(|it| Place::File(it.1))
                .unique()
                .take(PLACES_MAX),
        )
    };

    // An edited or renamed receiver may have a wrong path, so that counts only if no other fits.
    let only_adds = old.readers.keys().all(|id| new.readers.contains_key(id));
    let added = new
        .readers
        .iter()
        .filter(|it| only_adds && !old.readers.contains_key(it.0));
    match places(old.readers.values().chain(added.map(|it| it.1)).collect()) {
        none if none.is_empty() => places(new.readers.values().collect()),
        found => found,
    }
}

/// A place for each receiver, for a sample whose name says nothing. The edited ones come first.
pub fn any([old, new]: &[Side; 2]) -> Vec<Place> {
    let place = |(id, settings): (&String, &Value)| match globs(settings, "include").next() {
        Some(glob) => Place::File(fit(&glob, "").1),
        None => Place::Receiver(id.clone()),
    };
    let readers = old
        .readers
        .iter()
        .sorted_by_key(|(id, own)| new.readers.get(*id) == Some(own));
    readers.map(place).unique().take(PLACES_MAX).collect()
}

impl Place {
    /// The IDs of the receivers of `side` that read it.
    pub fn readers<'a>(&self, side: &'a Side, old: &Side) -> Vec<&'a String> {
        let reads = |id: &String, settings: &Value| match self {
            Place::File(path) => {
                let lists = |key| globs(settings, key).any(|it| matches(&it, path));
                lists("include") && !lists("exclude")
            }
            Place::Receiver(own) if side.readers.contains_key(own) => id == own,
            Place::Receiver(own) => type_of(id) == type_of(own) && !old.readers.contains_key(id),
        };
        side.readers
            .iter()
            .filter(|it| reads(it.0, it.1))
            .map(|it| it.0)
            .collect()
    }
}

fn globs<'a>(settings: &'a Value, key: &str) -> impl Iterator<Item = String> + use<'a> {
    let listed = settings.list_at(&[key]).iter().filter_map(Value::as_str);
    listed.flat_map(|it| spelled_out(&it.replace('\\', "/")))
}

/// A receiver's glob in the forms that the `glob` crate reads: without `{a,b}`, and with `**` only as a whole segment.
fn spelled_out(glob: &str) -> Vec<String> {
    let pieces = glob.split_inclusive('}').map(|piece| {
        match piece.strip_suffix('}').and_then(|it| it.rsplit_once('{')) {
            Some((start, choices)) if choices.contains(',') => choices
                .split(',')
                .map(|it| format!("{start}{it}"))
                .collect(),
            _ => vec![piece.to_owned()],
        }
    });
    let plain = |glob: String| {
        let mut segments = glob.split('/').map(|it| {
            if it == "**" {
                it.to_owned()
            } else {
                it.replace("**", "*")
            }
        });
        segments.join("/")
    };
    pieces
        .multi_cartesian_product()
        .take(CHOICES_MAX)
        .map(|it| plain(it.concat()))
        .collect()
}

fn matches(glob: &str, path: &str) -> bool {
    let options = MatchOptions {
        require_literal_separator: true,
        ..MatchOptions::new()
    };
    Pattern::new(glob).is_ok_and(|it| it.matches_with(path, options))
}

/// A path that the glob matches and that ends like `name` as far as it can, with a score for how well it does.
fn fit(glob: &str, name: &str) -> (usize, String) {
    let mut names = name.rsplit(['/', '\\']).filter(|it| !it.is_empty());
    let (mut score, mut path, mut fits) = (0, Vec::new(), true);
    for segment in glob.rsplit('/').filter(|it| *it != "**") {
        let own = names.next().filter(|it| fits && matches(segment, it));
        fits = own.is_some();

        // A wildcard fits any directory, so only what is spelled out counts beyond the file's own name.
        score += own.map_or(0, |_| {
            usize::from(path.is_empty()) + segment.replace('*', "").len()
        });
        path.push(own.map_or_else(|| instance(segment), str::to_owned));
    }
    (score, path.into_iter().rev().join("/"))
}

/// A name that one segment of a glob matches.
fn instance(segment: &str) -> String {
    let mut parts = segment.split('[');
    let start = parts.next().unwrap_or_default().to_owned();
    let whole = parts.fold(start, |whole, part| {
        let (class, rest) = part.split_once(']').unwrap_or(("", part));
        whole + class.get(..1).unwrap_or_default() + rest
    });
    whole.replace(['*', '?'], "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_glob_is_read_as_the_receiver_reads_it() {
        let found = spelled_out("${env:LOGS}/**/{a,b}_**/*.log");
        assert_eq!(
            found,
            ["${env:LOGS}/**/a_*/*.log", "${env:LOGS}/**/b_*/*.log"]
        );
    }

    #[test]
    fn a_sample_lies_where_the_glob_that_fits_its_name_looks() {
        for (glob, name, path, fits) in [
            (
                "${env:LOGS}/services/*.log",
                "samples/orders.log",
                "${env:LOGS}/services/orders.log",
                true,
            ),
            (
                "/var/log/pods/*/*/*.log",
                "s/shop_cart_1/app/0.log",
                "/var/log/pods/shop_cart_1/app/0.log",
                true,
            ),
            (
                "/var/log/**/app-[a-z]/*.json",
                "a.json",
                "/var/log/app-a/a.json",
                true,
            ),
            (
                "/var/log/nginx/access.log",
                "nginx/other.log",
                "/var/log/nginx/access.log",
                false,
            ),
        ] {
            let (score, found) = fit(glob, name);
            assert_eq!((score > 0, found.as_str()), (fits, path));
            assert!(matches(glob, path), "{glob}");
        }
        assert!(fit("/log/app.log", "app.log").0 > fit("/log/*.log", "app.log").0);
    }
}
