//! Keeps the `size` smallest items of a stream without sorting all of them.

use std::cmp::Ordering;

pub(super) struct Top<T, F> {
    size: usize,
    compare: F,
    /// Holds up to twice `size` items. After a trim, any item greater than the one at `size - 1` can be skipped.
    best: Vec<T>,
    trimmed: bool,
}

impl<T, F: Fn(&T, &T) -> Ordering> Top<T, F> {
    /// `size` must be at least 1.
    pub(super) fn new(size: usize, compare: F) -> Self {
        Top {
            size,
            compare,
            best: Vec::new(),
            trimmed: false,
        }
    }

    #[inline]
    pub(super) fn offer(&mut self, item: T) {
        if self.trimmed && (self.compare)(&item, &self.best[self.size - 1]).is_gt() {
            return;
        }
        self.best.push(item);
        if self.best.len() / 2 >= self.size {
            self.best
                .select_nth_unstable_by(self.size - 1, &self.compare);
            self.best.truncate(self.size);
            self.trimmed = true;
        }
    }

    pub(super) fn into_sorted(mut self) -> Vec<T> {
        self.best.sort_unstable_by(&self.compare);
        self.best.truncate(self.size);
        self.best
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_finds_what_a_sort_would_put_first() {
        let shuffled: Vec<u32> = (0..500).map(|n| n * 7919 % 101).collect();
        for items in [shuffled, (0..500).collect(), (0..500).rev().collect()] {
            for size in [1, 7, 250, 500, usize::MAX] {
                let mut top = Top::new(size, u32::cmp);
                items.iter().for_each(|item| top.offer(*item));
                let mut sorted = items.clone();
                sorted.sort_unstable();
                sorted.truncate(size);
                assert_eq!(top.into_sorted(), sorted, "{size}");
            }
        }
    }
}
