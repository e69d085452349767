//! Keeps one copy of what many rows have in common.

use std::sync::Arc;

use foldhash::{HashMap, HashSet};

use super::facts::Fact;
use super::values::Packed;
use super::{Build, Shape, SharedFields};

#[derive(Default)]
pub struct Interner {
    texts: HashSet<Arc<str>>,
    /// By their length-prefixed keys and label flags, which takes one lookup instead of one per key.
    shapes: HashMap<Box<[u8]>, (Shape, Arc<Packed>)>,
    fields: HashSet<Arc<SharedFields>>,
    builds: HashMap<Box<[u8]>, Arc<Build>>,
}

impl Interner {
    /// The shared copy of this text.
    pub fn get(&mut self, text: &str) -> Arc<str> {
        if let Some(shared) = self.texts.get(text) {
            return Arc::clone(shared);
        }
        let shared: Arc<str> = text.into();
        self.texts.insert(Arc::clone(&shared));
        shared
    }

    /// The shape of these facts, and a template for their values: those of the first agent with this shape.
    pub(super) fn shape(&mut self, facts: &[Fact<'_>]) -> (Shape, Arc<Packed>) {
        let mut id = Vec::with_capacity(512);
        for (key, _, is_label) in facts {
            id.extend_from_slice(&key.len().to_le_bytes());
            id.extend_from_slice(key.as_bytes());
            id.push(u8::from(*is_label));
        }
        if let Some(shared) = self.shapes.get(id.as_slice()) {
            return shared.clone();
        }
        let keys = facts.iter();
        let shape: Shape = keys
            .map(|(key, _, is_label)| (self.get(key), *is_label))
            .collect();
        let template = Packed::new(facts.iter().map(|(_, value, _)| *value));
        let shared = (shape, Arc::new(template));
        self.shapes.insert(id.into(), shared.clone());
        shared
    }

    /// The shared component list of this hash; none: an empty hash names none.
    pub(super) fn build(&mut self, hash: &[u8]) -> Option<Arc<Build>> {
        if hash.is_empty() {
            return None;
        }
        if let Some(shared) = self.builds.get(hash) {
            return Some(Arc::clone(shared));
        }
        let shared = Arc::new(Build::new(hash));
        self.builds.insert(hash.into(), Arc::clone(&shared));
        Some(shared)
    }

    pub(super) fn fields(&mut self, fields: SharedFields) -> Arc<SharedFields> {
        if let Some(shared) = self.fields.get(&fields) {
            return Arc::clone(shared);
        }
        let shared = Arc::new(fields);
        self.fields.insert(Arc::clone(&shared));
        shared
    }

    #[cfg(test)]
    pub(super) fn counts(&self) -> [usize; 3] {
        [self.fields.len(), self.shapes.len(), self.texts.len()]
    }

    /// Forgets what no agent uses any more.
    pub fn sweep(&mut self) {
        // In this order, because each holds references to the next.
        self.fields.retain(|fields| Arc::strong_count(fields) > 1);
        self.shapes
            .retain(|_, (shape, _)| Arc::strong_count(shape) > 1);
        self.texts.retain(|text| Arc::strong_count(text) > 1);
        self.builds.retain(|_, build| Arc::strong_count(build) > 1);
    }
}
