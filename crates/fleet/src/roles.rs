//! Roles from one revision to another: one that is renamed is still the same for those that send to it.

use std::collections::{BTreeMap, BTreeSet};

/// A role of a revision, as far as its place among others goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outline<'a> {
    /// Unique within the revision.
    pub name: &'a str,
    /// As it is written.
    pub selector: &'a str,
    /// Roles that have to go before it.
    pub after: &'a [String],
}

/// Which roles of `from` are which of `to`, by name: those of the same name; for each other the ones of which it selects a part,
/// or that select a part of it; and where only one is left in either, that with all that are left in the other.
pub fn renamed<'a>(from: &[Outline<'a>], to: &[Outline<'a>]) -> BTreeSet<(&'a str, &'a str)> {
    let all = from
        .iter()
        .flat_map(|old| to.iter().map(move |new| (old, new)));
    let same = all.clone().filter(|(old, new)| old.name == new.name);
    let mut pairs: BTreeSet<(&str, &str)> = same.map(|(old, new)| (old.name, new.name)).collect();

    let (olds, news) = left(from, to, &pairs);
    let is_part = |(old, new): &(&Outline<'_>, &Outline<'_>)| {
        let is_left = olds.contains(old.name) || news.contains(new.name);
        let (old, new) = (old.selector, new.selector);
        is_left && (is_within(old, new) || is_within(new, old))
    };
    let parts = all.filter(is_part);
    pairs.extend(parts.map(|(old, new)| (old.name, new.name)));

    let (olds, news) = left(from, to, &pairs);
    if olds.len() == 1 || news.len() == 1 {
        let rest = olds
            .iter()
            .flat_map(|old| news.iter().map(move |new| (*old, *new)));
        pairs.extend(rest);
    }
    pairs
}

/// Names that are in no pair yet.
fn left<'a>(
    from: &[Outline<'a>],
    to: &[Outline<'a>],
    pairs: &BTreeSet<(&str, &str)>,
) -> (BTreeSet<&'a str>, BTreeSet<&'a str>) {
    let old = from.iter().map(|role| role.name);
    let new = to.iter().map(|role| role.name);
    (
        old.filter(|name| pairs.iter().all(|(old, _)| old != name))
            .collect(),
        new.filter(|name| pairs.iter().all(|(_, new)| new != name))
            .collect(),
    )
}

/// Has this selector every term of the other one, as they are written?
fn is_within(selector: &str, other: &str) -> bool {
    let terms = |selector: &'_ str| -> BTreeSet<String> {
        let terms = selector.split(',');
        terms
            .map(|term| term.split_whitespace().collect())
            .collect()
    };
    terms(selector).is_superset(&terms(other))
}

/// After which roles each role of `to` goes, by its name, where a family is led back there from `from`. What counts is also who
/// sends to whom now: an order that only the later revision has would otherwise be lost on the way back.
pub fn order_back(from: &[Outline<'_>], to: &[Outline<'_>]) -> BTreeMap<String, Vec<String>> {
    let names = renamed(from, to);
    let called = |name: &str| -> Vec<&str> {
        let names = names.iter().filter(|(old, _)| *old == name);
        names.map(|(_, new)| *new).collect()
    };
    let mut now: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for role in from {
        for name in called(role.name) {
            let after = role.after.iter().flat_map(|after| called(after));
            let after = after.filter(|after| *after != name).map(str::to_owned);
            now.entry(name.to_owned()).or_default().extend(after);
        }
    }
    let mut both = now.clone();
    for role in to {
        let after = both.entry(role.name.to_owned()).or_default();
        after.extend(role.after.iter().cloned());
        after.sort();
        after.dedup();
    }
    // Two revisions may contradict each other: then it counts who sends to whom now.
    match (is_circular(&both), is_circular(&now)) {
        (false, _) => both,
        (true, false) => now,
        (true, true) => to
            .iter()
            .map(|r| (r.name.to_owned(), r.after.to_vec()))
            .collect(),
    }
}

fn is_circular(after: &BTreeMap<String, Vec<String>>) -> bool {
    let mut placed: BTreeSet<&str> = BTreeSet::new();
    loop {
        let waits = |name: &String| after.contains_key(name) && !placed.contains(name.as_str());
        let ready = after
            .iter()
            .filter(|(name, _)| !placed.contains(name.as_str()));
        let ready = ready.filter(|(_, after)| !after.iter().any(waits));
        let ready: Vec<&str> = ready.map(|(name, _)| name.as_str()).collect();
        if ready.is_empty() {
            return placed.len() < after.len();
        }
        placed.extend(ready);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role<'a>(name: &'a str, selector: &'a str, after: &'a [String]) -> Outline<'a> {
        Outline {
            name,
            selector,
            after,
        }
    }

    #[test]
    fn a_role_is_known_by_its_name_or_else_by_its_selector() {
        let from = [
            role("gw", "role = gateway", &[]),
            role("agent", "*", &[]),
            role("old", "old", &[]),
        ];
        let to = [
            role("gateway", "role = gateway", &[]),
            role("agent", "env = prod", &[]),
        ];
        let known = renamed(&from, &to);
        assert_eq!(
            known,
            BTreeSet::from([("gw", "gateway"), ("agent", "agent")])
        );
    }

    #[test]
    fn roles_are_split_and_merged() {
        let one = [
            role("gw", "role = gateway", &[]),
            role("agent", "role = agent", &[]),
        ];
        let two = [
            role("gw-a", "role = gateway, zone = a", &[]),
            role("gw-b", "role = gateway, zone != a", &[]),
            role("agent", "role = agent, !s", &[]),
            role("special", "role=agent, s = y", &[]),
        ];
        let split = [
            ("gw", "gw-a"),
            ("gw", "gw-b"),
            ("agent", "agent"),
            ("agent", "special"),
        ];
        assert_eq!(renamed(&one, &two), BTreeSet::from(split));
        let merged = split.map(|(old, new)| (new, old));
        assert_eq!(renamed(&two, &one), BTreeSet::from(merged));
        let other = [role("relay", "role in (gateway, gw)", &[]), one[1]];
        assert!(renamed(&one, &other).contains(&("gw", "relay")));
    }

    #[test]
    fn who_sends_to_whom_now_counts_on_the_way_back() {
        let gw = ["gw".to_owned()];
        let agent = ["agent".to_owned()];
        let free = [role("gateway", "g", &[]), role("agent", "a", &[])];
        let later = [role("gw", "g", &[]), role("agent", "a", &gw)];
        let order = order_back(&later, &free);
        assert_eq!(order["agent"], ["gateway"]);
        assert_eq!(order["gateway"], [""; 0]);
        // An earlier order stands, as long as it does not contradict.
        assert_eq!(order_back(&free, &later)["agent"], gw);
        let other = [role("gw", "g", &agent), role("agent", "a", &[])];
        assert_eq!(order_back(&later, &other)["agent"], gw);
        assert_eq!(order_back(&later, &other)["gw"], [""; 0]);
    }
}
