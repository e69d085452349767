//! The status that a node reports to its peers.

use std::sync::atomic::Ordering;

use proto::cluster::NodeDescription;
use raft::GroupId;

use super::compare::{found_differing, found_disputed};
use crate::local::Node;

impl Node {
    pub fn describe(&self) -> NodeDescription {
        let groups = self.group_ids().filter_map(|id| self.group(GroupId(id)));
        NodeDescription {
            node: self.id().0,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: self.commit.to_owned(),
            running_ms: partition::millis(self.started.elapsed()),
            groups: groups
                .map(|group| {
                    let mut described = group.describe();
                    described.same_at = self.compared.same_at(described.group);
                    described.differs = found_differing(&self.control.read(), described.group);
                    described.disputed = found_disputed(&self.control.read(), described.group);
                    described
                })
                .collect(),
            stops: self.is_stopping.load(Ordering::Relaxed),
            slow: self.disk_use().is_slow,
            gateways: self.gateways.describe(),
            names_gateways: true,
            supports_retention: true,
            arranging: self.applying_plan.available_permits() == 0,
            deaf: self.has_lost_control_leader(),
        }
    }
}
