//! Which agents changed recently, so that a derived view can catch up without reading every row.

use std::collections::VecDeque;

use proto::uid::Uid;

/// Changes that are kept. A reader that is further behind reads every row.
const KEPT: usize = 1 << 15;

#[derive(Default)]
pub struct Changes {
    recent: VecDeque<Uid>,
    position: u64,
}

impl Changes {
    /// The position after the latest change.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// The agents that changed after a position, with repeats. None: they are no longer known.
    pub fn since(&self, position: u64) -> Option<impl Iterator<Item = Uid>> {
        let behind = usize::try_from(self.position - position).ok()?;
        let start = self.recent.len().checked_sub(behind)?;
        Some(self.recent.range(start..).copied())
    }

    pub(super) fn push(&mut self, uid: Uid) {
        if self.recent.len() == KEPT {
            self.recent.pop_front();
        }
        self.recent.push_back(uid);
        self.position += 1;
    }

    /// A log in which every reader of this one is too far behind.
    pub(super) fn restarted(&self) -> Self {
        Changes {
            recent: VecDeque::new(),
            position: self.position + 1,
        }
    }
}
