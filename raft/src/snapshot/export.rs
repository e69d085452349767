//! A group's state as a stream for somebody else to keep, and what such a stream is of.

use std::io::Write;

use super::{Contents, write};
use crate::{Fatal, Group, StateMachine};

impl<M: StateMachine> Group<M> {
    /// Writes everything that is applied here now, as [`crate::Store::seed`] reads it. Blocks while `sink` does; what is
    /// applied meanwhile is not in it. Call [`Group::linearize`] first where it has to be the newest.
    ///
    /// # Errors
    /// Nothing was applied yet, the database failed, or `sink` did.
    pub fn export(&self, sink: impl Write) -> Result<(), Fatal> {
        let view = self.view()?;
        let meta = view.snapshot_meta();
        if meta.last_log_id.is_none() {
            let group = self.id();
            return Err(Fatal::new(format!("nothing was applied to {group} yet")));
        }
        let contents = Contents {
            group: self.id(),
            sm_format: view.format(),
            meta,
        };
        write(sink, &contents, view.everything())
    }
}
