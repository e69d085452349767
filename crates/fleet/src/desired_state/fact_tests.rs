//! What a snapshot's rules ask about an agent's facts.
//!
//! The rules cannot tell two agents apart by their facts if these have the same keys, the same `service.version`, and
//! the same results here. A rule that reads a fact in another way must be added to this file.

use std::collections::{BTreeMap, BTreeSet};

use super::{PinTarget, Rows, Snapshot};
use otelconfig::collector::{ARCH_KEY, OS_KEY, platform_name};
use primitives::selector::{Term, Test};

/// The selector terms, variable tables and packages that read one key.
#[derive(Default)]
pub struct FactTests<'p> {
    terms: BTreeSet<&'p Term>,
    /// The values of equality terms, sorted. There can be one for each role, so they are searched and not tried in turn.
    equal: Vec<&'p str>,
    tables: Vec<&'p Rows>,
    platforms: BTreeSet<&'p str>,
}

impl FactTests<'_> {
    /// Each test's result for an agent that has this value.
    pub fn results(&self, value: &str) -> impl Iterator<Item = Option<usize>> {
        let terms = self
            .terms
            .iter()
            .map(|it| it.holds(Some(value)).then_some(0));
        let rows = self.tables.iter().map(|rows| rows.position_of(value));
        let mut platforms = self.platforms.iter();
        let platform = platforms.position(|it| *it == platform_name(value));
        terms
            .chain(rows)
            .chain([platform, self.equal.binary_search(&value).ok()])
    }
}

impl Snapshot {
    /// By key.
    pub fn fact_tests(&self) -> BTreeMap<&str, FactTests<'_>> {
        let revisions = self.families.iter().flat_map(|it| it.revisions.values());
        let roles: Vec<_> = revisions.flatten().collect();
        let pins = self.pins.iter().chain(self.lapsed.iter().map(|it| &it.pin));
        let pin_selectors = pins.filter_map(|pin| match &pin.target {
            PinTarget::Selected(selector) => Some(selector),
            PinTarget::Agent(_) => None,
        });
        let of_addons = roles
            .iter()
            .copied()
            .flat_map(|role| role.addons())
            .map(|it| &it.selector);
        let selectors = roles
            .iter()
            .map(|role| &role.selector)
            .chain(of_addons)
            .chain(pin_selectors);

        let mut tests = BTreeMap::<_, FactTests<'_>>::new();
        for term in selectors.flat_map(|selector| selector.terms()) {
            let tests = tests.entry(term.key()).or_default();
            match term.test() {
                Test::Equal(value) => tests.equal.push(value),
                _ => _ = tests.terms.insert(term),
            }
        }
        for tests in tests.values_mut() {
            tests.equal.sort_unstable();
            tests.equal.dedup();
        }
        for rows in roles.iter().filter_map(|role| role.rows()) {
            let key = rows.by().strip_prefix("label:").unwrap_or(rows.by());
            tests.entry(key).or_default().tables.push(rows);
        }
        let collectors = roles.iter().filter_map(|role| role.collector.as_deref());
        for package in collectors.flat_map(|it| &it.packages) {
            for (key, name) in [(OS_KEY, &package.os), (ARCH_KEY, &package.arch)] {
                tests.entry(key).or_default().platforms.insert(name);
            }
        }
        tests
    }

    /// The agents that a rule knows by their uid.
    pub fn named_agents(&self) -> impl Iterator<Item = &[u8; 16]> {
        let pins = self.pins.iter().chain(self.lapsed.iter().map(|it| &it.pin));
        pins.filter_map(|pin| match &pin.target {
            PinTarget::Agent(uid) => Some(uid),
            PinTarget::Selected(_) => None,
        })
    }
}
