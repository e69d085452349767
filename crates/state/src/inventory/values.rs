//! How a row holds the values of its attributes and labels.
//!
//! Values are not interned one by one: a pointer is as large as a typical value, and each would cost a hash lookup.
//! Agents with the same keys share a template instead, and a row stores only the values that differ from it.

use std::sync::Arc;

/// Values beyond this many are never taken from the template.
const SHARED_MAX: usize = u64::BITS as usize;

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
#[serde(from = "Vec<String>", into = "Vec<String>")]
pub(super) struct Values {
    template: Arc<Packed>,
    /// Bit `n` is set if value `n` is the template's.
    shared: u64,
    /// The other values, in order.
    own: Packed,
}

impl Values {
    /// `template` has as many values.
    pub(super) fn new<'a>(values: impl Iterator<Item = &'a str>, template: Arc<Packed>) -> Self {
        let (mut shared, mut own) = (0, Vec::with_capacity(template.len()));
        for (index, value) in values.enumerate() {
            match index < SHARED_MAX && template.get(index) == value {
                true => shared |= 1 << index,
                false => own.push(value),
            }
        }
        Values {
            template,
            shared,
            own: Packed::new(own.iter().copied()),
        }
    }

    #[inline]
    pub(super) fn get(&self, index: usize) -> &str {
        let bit: u64 = if index < SHARED_MAX { 1 << index } else { 0 };
        if self.shared & bit != 0 {
            return self.template.get(index);
        }
        let shared_before = (self.shared & bit.wrapping_sub(1)).count_ones();
        self.own.get(index - shared_before as usize)
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &str> {
        (0..self.template.len()).map(|index| self.get(index))
    }
}

impl From<Vec<String>> for Values {
    fn from(values: Vec<String>) -> Self {
        let values = values.iter().map(String::as_str);
        Values::new(values.clone(), Arc::new(Packed::new(values)))
    }
}

impl From<Values> for Vec<String> {
    fn from(values: Values) -> Self {
        values.iter().map(str::to_owned).collect()
    }
}

/// A list of strings in one allocation: the bytes of one offset, where each string starts, where the last ends, and then
/// their text. Each byte of an offset holds seven bits, which keeps the whole valid UTF-8.
#[derive(Clone, Debug)]
pub(super) struct Packed(Box<str>);

impl Packed {
    pub(super) fn new<'a>(values: impl ExactSizeIterator<Item = &'a str> + Clone) -> Self {
        let text_bytes: usize = values.clone().map(str::len).sum();
        let header_bytes = |width: usize| 1 + (values.len() + 1) * width;
        let mut width = 1;
        while (header_bytes(width) + text_bytes) >> (7 * width) != 0 {
            width += 1;
        }
        let mut offset = header_bytes(width);
        let mut packed = String::with_capacity(offset + text_bytes);
        packed.push(char::from(width as u8));
        for length in values.clone().map(str::len).chain([0]) {
            for digit in (0..width).rev() {
                packed.push(char::from((offset >> (7 * digit)) as u8 & 0x7f));
            }
            offset += length;
        }
        packed.extend(values);
        Packed(packed.into_boxed_str())
    }

    #[inline]
    fn get(&self, index: usize) -> &str {
        &self.0[self.offset(index)..self.offset(index + 1)]
    }

    fn len(&self) -> usize {
        (self.offset(0) - 1) / self.width() - 1
    }

    #[inline]
    fn width(&self) -> usize {
        usize::from(self.0.as_bytes()[0])
    }

    #[inline]
    fn offset(&self, index: usize) -> usize {
        let digits = &self.0.as_bytes()[1 + index * self.width()..][..self.width()];
        digits
            .iter()
            .fold(0, |offset, digit| offset << 7 | usize::from(*digit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_come_back_as_they_went_in_whatever_the_template() {
        let long = "é".repeat(70_000);
        let texts = ["a", "", &long, "日本", "", "b", "a"];
        for length in [0, 1, 5, 63, 64, 65, 130] {
            for step in 0..texts.len() {
                let values = (0..length).map(|at| texts[at % texts.len()]);
                let template = Packed::new((0..length).map(|at| texts[at * step % texts.len()]));
                let stored = Values::new(values.clone(), Arc::new(template));
                let received = Values::from(Vec::from(stored.clone()));
                assert!(stored.iter().eq(values.clone()), "{length} {step}");
                assert!(received.iter().eq(values), "{length} {step}");
            }
        }
    }

    #[test]
    fn offsets_widen_before_they_overflow() {
        for length in (115..135).chain(16_370..16_390) {
            let text = "x".repeat(length);
            let packed = Packed::new([&text, "y"].into_iter());
            assert_eq!(
                (packed.len(), packed.get(0), packed.get(1)),
                (2, &*text, "y")
            );
        }
    }

    #[test]
    fn only_values_that_differ_from_the_template_are_stored() {
        let template = Arc::new(Packed::new(["amd64", "web-1", "linux"].into_iter()));
        let values = Values::new(["amd64", "web-2", "linux"].into_iter(), template);
        assert_eq!((values.own.len(), values.own.get(0)), (1, "web-2"));
    }
}
