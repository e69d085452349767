//! Many strings in one allocation.

use memchr::memmem::Finder;

#[derive(Default, serde::Serialize, serde::Deserialize)]
pub struct Texts {
    joined: String,
    ends: Vec<usize>,
}

impl Texts {
    pub fn push(&mut self, text: &str) {
        self.joined.push_str(text);
        self.ends.push(self.joined.len());
    }

    #[inline]
    pub fn get(&self, index: usize) -> &str {
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.joined[start..self.ends[index]]
    }

    pub fn len(&self) -> usize {
        self.ends.len()
    }

    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Calls `found` with the index of each string that contains the needle, which must not be empty.
    pub(super) fn search(&self, needle: &Finder<'_>, mut found: impl FnMut(usize)) {
        let (mut from, mut index) = (0, 0);
        while let Some(offset) = needle.find(&self.joined.as_bytes()[from..]) {
            let start = from + offset;
            while self.ends[index] <= start {
                index += 1;
            }
            // A match that runs into the next string is none, and neither is a later one in this string.
            if start + needle.needle().len() <= self.ends[index] {
                found(index);
            }
            from = self.ends[index];
        }
    }
}
