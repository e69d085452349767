//! One shard's templates, and the limits on what agents can make it learn and keep.
//!
//! A template is *proven* once it has matched the report of another agent than the one that it was made for. Unproven ones
//! can take only half of the room from those, and each agent has at most one.

use std::collections::BTreeMap;
use std::sync::Arc;

use otelconfig::read::sharing::Scalar;
use otelconfig::value::Value;
use primitives::digest::Digest;
use proto::uid::Uid;

use super::Reporter;
use super::template::Template;

/// Of the compressed texts of all templates.
pub(super) const BYTES_MAX: usize = 8 << 20;
/// A larger report is always parsed, and a smaller template counts as the minimum.
const TEMPLATE_BYTES_MAX: usize = 512 << 10;
const TEMPLATE_BYTES_MIN: usize = 8 << 10;
/// Templates that one report is compared with.
const OF_ONE_KIND_MAX: usize = 16;
/// Pairs of a template and a delivery whose scalars are classified. A full cache is cleared.
const CLASSIFIED_MAX: usize = 16_384;

/// Learning takes an extra parse. Unless the template is then proven, this many unmatched reports have to pay for it.
const LEARNING_COST: u32 = 16;
const DEBT_MAX: u32 = 64 * LEARNING_COST;

/// Where a report comes from.
pub(super) struct Origin {
    agent: Uid,
    /// Covers the agent's family and role, the number of lines and the sections. Only reports of one kind share a template.
    pub kind: Digest,
}

#[derive(Default)]
pub(super) struct Templates {
    /// Oldest first.
    entries: Vec<Entry>,
    classified: BTreeMap<(Digest, Vec<u8>), Arc<[Scalar]>>,
    /// Counts lookups.
    clock: u64,
    debt: u32,
}

struct Entry {
    template: Arc<Template>,
    kind: Digest,
    /// `None` once it is proven.
    made_for: Option<Uid>,
    used: u64,
}

impl Origin {
    pub fn of(text: &str, agent: &Reporter<'_>) -> Self {
        let (mut lines, mut start, mut sections) = (0_u64, 0, Vec::new());
        for end in memchr::memchr_iter(b'\n', text.as_bytes()) {
            if let [key @ .., b':'] = &text.as_bytes()[start..end] {
                sections.extend_from_slice(key);
            }
            (lines, start) = (lines + 1, end + 1);
        }
        let (family, role) = agent.delivery.map_or(("", ""), |it| (&it.family, &it.role));
        let parts = [
            family.as_bytes(),
            role.as_bytes(),
            &lines.to_le_bytes(),
            &sections,
        ];
        Origin {
            agent: agent.uid,
            kind: Digest::of("muster.template.kind.v1", &parts),
        }
    }
}

impl Templates {
    /// The newest template that matches, which has the most holes.
    pub(super) fn matching(&mut self, text: &str, origin: &Origin) -> Option<Arc<Template>> {
        self.clock += 1;
        let matches = |it: &&mut Entry| it.kind == origin.kind && it.template.words(text).is_some();
        let entry = self.entries.iter_mut().rev().find(matches)?;
        entry.used = self.clock;
        if entry.made_for.take_if(|it| *it != origin.agent).is_some() {
            self.debt = self.debt.saturating_sub(LEARNING_COST);
        }
        Some(entry.template.clone())
    }

    /// Widens the closest template to match this report too. Without one, keeps the report for the next agent's.
    ///
    /// `key` is equal for reports that differ only in their own texts, which need no template.
    pub(super) fn learn(
        &mut self,
        text: &str,
        key: Digest,
        origin: &Origin,
    ) -> Option<Arc<Template>> {
        self.debt = self.debt.saturating_sub(1);
        let of_kind = || self.entries.iter().filter(|it| it.kind == origin.kind);
        if text.len() > TEMPLATE_BYTES_MAX || of_kind().any(|it| it.template.id == key) {
            return None;
        }
        let of_others =
            of_kind().filter(|it| self.debt < DEBT_MAX && it.made_for != Some(origin.agent));
        let widened = of_others.filter_map(|it| Some((it, it.template.holes_for(text)?)));
        let closest = widened
            .rev()
            .min_by_key(|(it, holes)| holes.len() - it.template.holes());
        let first = closest.as_ref().map(|(it, _)| &it.template);
        let first = first.filter(|it| it.holes() == 0).map(|it| it.id);
        let learned = closest.map(|(it, holes)| it.template.with_holes(holes).map(Arc::new));
        self.debt += learned.as_ref().map_or(0, |_| LEARNING_COST);
        let learned = learned.flatten();
        let template = learned
            .clone()
            .or_else(|| Template::of(text, key).map(Arc::new))?;
        self.entries.retain(|it| it.made_for != Some(origin.agent));
        // A report that was kept for the next agent's lives on in the template that was made from it.
        self.entries.retain(|it| {
            learned.is_none() || it.kind != origin.kind || Some(it.template.id) != first
        });
        self.entries.push(Entry {
            template,
            kind: origin.kind,
            made_for: Some(origin.agent),
            used: self.clock,
        });
        self.evict(OF_ONE_KIND_MAX, |it| usize::from(it.kind == origin.kind));
        self.evict(BYTES_MAX, |it| it.template.bytes().max(TEMPLATE_BYTES_MIN));
        learned
    }

    /// What each of a template's scalars is to this agent. `None` if its delivery's config is unknown.
    pub(super) fn scalars(
        &mut self,
        template: &Template,
        agent: &Reporter<'_>,
    ) -> Option<Arc<[Scalar]>> {
        let key = (
            template.id,
            agent.delivery.map_or(vec![], |it| it.hash.clone()),
        );
        if let Some(known) = self.classified.get(&key) {
            return Some(known.clone());
        }
        let delivered = agent
            .delivery
            .map_or(Some(Arc::new(Value::Null)), |_| (agent.delivered)())?;
        let scalars = template.classify(&delivered)?;
        if self.classified.len() >= CLASSIFIED_MAX {
            self.classified.clear();
        }
        self.classified.insert(key, scalars.clone());
        Some(scalars)
    }

    /// Removes the least recently used entries until their weights add up to at most `limit`.
    fn evict(&mut self, limit: usize, weight: impl Fn(&Entry) -> usize) {
        while self.entries.iter().map(&weight).sum::<usize>() > limit {
            let unproven = self.entries.iter().filter(|it| it.made_for.is_some());
            let spares_proven = unproven.map(&weight).sum::<usize>() > limit / 2;
            let may_go = |it: &Entry| weight(it) > 0 && it.made_for.is_some() == spares_proven;
            let victims = self.entries.iter().enumerate().filter(|(_, it)| may_go(it));
            let Some((at, _)) = victims.min_by_key(|(_, it)| it.used) else {
                return;
            };
            self.entries.remove(at);
        }
    }

    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        self.entries.iter().map(|it| it.template.bytes()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_long_first_reports_of_a_hundred_roles_wait_for_their_second_pods() {
        let statements = "- replace_pattern(body)\n".repeat(8_000);
        let report = |pod: &str| format!("pod: {pod}\nstatements:\n{statements}");

        let mut templates = Templates::default();
        for role in 1..=100 {
            let kind = Digest::from_bytes([role; 32]);
            let agent = Uid::from_wire(&[role; 16]).unwrap();
            templates.learn(&report("first"), kind, &Origin { agent, kind });
        }

        assert_eq!(templates.entries.len(), 100);
        let holes = templates.entries[0].template.holes_for(&report("second"));
        assert_eq!(holes.unwrap().len(), 1);
    }

    #[test]
    fn reports_that_hardly_compress_fill_the_shard_and_no_more() {
        let digests = (0..7_800_u32).map(|it| Digest::of("padding", &[&it.to_be_bytes()]).to_hex());
        let report = format!("padding: {}\n", String::from_iter(digests));

        let mut templates = Templates::default();
        for role in 1..=50 {
            let kind = Digest::from_bytes([role; 32]);
            let agent = Uid::from_wire(&[role; 16]).unwrap();
            templates.learn(&report, kind, &Origin { agent, kind });
        }

        assert!(templates.entries.len() < 50);
        assert!((BYTES_MAX - TEMPLATE_BYTES_MAX..=BYTES_MAX).contains(&templates.bytes()));
    }
}
