//! The options of a node that decide where replicas go.

use proto::store::Placement;
use state::layout::{PARTITIONS_MAX, check_name};

/// The size of a region, read when it is created.
#[derive(clap::Args, Clone, Debug)]
pub struct RegionSize {
    /// Number of partitions of the region, fixed when it is created [default: 8]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(PARTITIONS_MAX)))]
    pub partitions: Option<u32>,

    /// Replicas of each partition, 3 or 5, fixed when the region is created [default: 3]
    #[arg(long, value_name = "N", value_parser = replication_factor)]
    pub replication_factor: Option<u32>,
}

#[derive(clap::Args, Clone, Debug)]
pub struct PlacementArgs {
    /// Region whose partitions this node stores; `muster cluster apply` creates a new one [default: the cluster's first
    /// region]
    #[arg(long, env = "MUSTER_REGION", value_name = "NAME", value_parser = check_name)]
    region: Option<String>,

    /// Failure domain within the region; a partition's replicas go to different zones
    #[arg(long, env = "MUSTER_ZONE", value_name = "NAME", value_parser = check_name)]
    zone: Option<String>,

    /// Store no partitions. Such nodes are preferred as voters and leader of the control group
    #[arg(long)]
    no_partitions: bool,

    #[command(flatten)]
    size: RegionSize,
}

impl PlacementArgs {
    pub fn placement(&self) -> Placement {
        Placement {
            region: self.region.clone().unwrap_or_default(),
            zone: self.zone.clone().unwrap_or_default(),
            control_only: self.no_partitions,
            partitions: self.size.partitions.unwrap_or(0),
            replication_factor: self.size.replication_factor.unwrap_or(0),
        }
    }
}

impl RegionSize {
    /// The same options, for a child process.
    pub fn arguments(&self) -> impl Iterator<Item = String> {
        let partitions = self.partitions.map(|n| format!("--partitions={n}"));
        let factor = self.replication_factor;
        let factor = factor.map(|n| format!("--replication-factor={n}"));
        partitions.into_iter().chain(factor)
    }
}

fn replication_factor(text: &str) -> Result<u32, String> {
    let factor = text.parse().ok().filter(|factor| [3, 5].contains(factor));
    factor.ok_or_else(|| "use 3 or 5".to_owned())
}
