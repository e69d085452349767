//! Clusters of real processes, with faults.

mod clock;
mod diagnosis;
mod disks;
mod failover;
mod faults;
mod fitness;
mod guide;
mod linearizable;
mod links;
mod membership;
mod overload;
mod placement;
mod quorum;
mod remote_partitions;
mod repair;
