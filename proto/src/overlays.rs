//! What belongs to the stored form of an overlay's rollout.

use crate::store;

impl store::OverlayFamily {
    /// The IDs of its newest rollouts: one for the stable revision, and one for the target of its open rollout.
    pub fn children(&self) -> impl Iterator<Item = &str> + Clone {
        let both = [self.child.as_str(), self.target_child.as_str()];
        both.into_iter().filter(|id| !id.is_empty())
    }
}
