//! Decides which cluster this gateway serves. Pure.
//!
//! A restore leaves two clusters with one name, and a new gateway cannot know which is current. It serves the cluster of
//! the first node that it reaches, until it meets a later incarnation.

use std::fmt::Display;

use proto::cluster_id::{self, ClusterId, Foreign};

#[derive(Debug, Default)]
pub struct Identity {
    ours: Option<ClusterId>,
    /// The cluster that was refused last.
    refused: Option<ClusterId>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    Ours,
    /// The node belongs to a later incarnation, so all earlier routes are obsolete.
    Later,
    Foreign {
        why: Foreign,
        /// This cluster was not the last one refused, so the refusal is worth logging.
        is_new: bool,
    },
}

impl Identity {
    /// `None` until a node has named it.
    pub fn ours(&self) -> Option<ClusterId> {
        self.ours
    }

    pub fn accepts(&self, theirs: Option<ClusterId>) -> bool {
        cluster_id::check("", theirs, "", self.ours).is_ok()
    }

    /// `theirs` is `None` for a node that has just joined.
    pub fn judge(&mut self, node: impl Display, theirs: Option<ClusterId>) -> Verdict {
        let Err(why) = cluster_id::check(node, theirs, "this gateway", self.ours) else {
            self.ours = self.ours.or(theirs);
            return Verdict::Ours;
        };
        let incarnation = |id: Option<ClusterId>| id.map(ClusterId::incarnation);
        if incarnation(theirs) > incarnation(self.ours) {
            self.refused = std::mem::replace(&mut self.ours, theirs);
            return Verdict::Later;
        }
        let is_new = self.refused != theirs;
        self.refused = theirs;
        Verdict::Foreign { why, is_new }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(id: u8, incarnation: u32) -> Option<ClusterId> {
        ClusterId::of(&[id; 16], incarnation)
    }

    fn is_refused(verdict: &Verdict) -> Option<bool> {
        match verdict {
            Verdict::Foreign { is_new, .. } => Some(*is_new),
            _ => None,
        }
    }

    #[test]
    fn the_first_that_is_heard_says_which_cluster_it_is_and_another_one_is_refused() {
        let mut identity = Identity::default();
        assert_eq!(identity.judge("n1", None), Verdict::Ours);
        assert_eq!(identity.judge("n1", cluster(1, 1)), Verdict::Ours);
        assert_eq!(identity.judge("n2", cluster(1, 1)), Verdict::Ours);
        assert_eq!(
            identity.judge("n3", None),
            Verdict::Ours,
            "it has just joined"
        );
        let past = identity.judge("n2", cluster(2, 0));
        assert_eq!(is_refused(&past), Some(true));
        assert_eq!(
            is_refused(&identity.judge("n2", cluster(2, 0))),
            Some(false)
        );
        let twin = identity.judge("n2", cluster(3, 1));
        assert_eq!(
            is_refused(&twin),
            Some(true),
            "restored twice of one backup"
        );
        assert_eq!(identity.ours(), cluster(1, 1));
    }

    #[test]
    fn a_cluster_that_was_restored_later_is_served_from_then_on() {
        let mut identity = Identity::default();
        assert_eq!(identity.judge("n2", cluster(1, 0)), Verdict::Ours);
        assert_eq!(identity.judge("n1", cluster(2, 1)), Verdict::Later);
        assert_eq!(identity.ours(), cluster(2, 1));
        assert!(is_refused(&identity.judge("n2", cluster(1, 0))).is_some());
    }
}
