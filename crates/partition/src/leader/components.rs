//! Loads the component list of each collector build once, for all agents that report its hash.

use otelconfig::judge::components::Available;
use prost::Message;
use proto::opamp::AvailableComponents;
use proto::store;
use state::inventory::build::available;

use super::{Partition, body, chain};
use crate::ledger::table;

impl Partition {
    /// Loads the component lists that agents have reported and the index lacks. A list that is missing or does not
    /// decode counts as not reported.
    ///
    /// # Errors
    /// The database failed.
    pub fn read_components(&self) -> Result<(), crate::ledger::Fatal> {
        let unread: Vec<(Box<[u8]>, [u8; 32])> = {
            let columns = self.index.read();
            let unread = columns.unread.iter();
            unread.map(|(hash, at)| (hash.clone(), *at)).collect()
        };
        for (hash, address) in unread {
            let list = self.component_list(&address)?;
            self.index.tell(&hash, list);
        }
        Ok(())
    }

    /// As [`Partition::read_components`], but only logs an error. The lists stay unknown until a later call succeeds.
    pub fn try_read_components(&self) {
        if let Err(error) = self.read_components() {
            tracing::warn!(partition = self.ledger.name(), error = %chain(&error), "component lists cannot be read; tried again");
        }
    }

    fn component_list(&self, address: &[u8; 32]) -> Result<Available, crate::ledger::Fatal> {
        let kept: Option<(u64, store::Body)> = self.ledger.view()?.get(table::BODY, address)?;
        let bytes = kept.and_then(|(_, kept)| body::open(&kept));
        let list = bytes.and_then(|bytes| AvailableComponents::decode(bytes.as_slice()).ok());
        Ok(list.as_ref().map(available).unwrap_or_default())
    }
}
