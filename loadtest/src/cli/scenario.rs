//! The options of `scenario` and `report`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::ensure;
use clap::{ArgGroup, Args, Subcommand};
use muster_loadtest::churn;
use muster_loadtest::fleet::{FleetConfig, Numbering};
use muster_loadtest::scenario::{Plan, Scenario};
use muster_loadtest::transport::Endpoint;

use super::{ChurnArgs, FleetArgs};

pub const HELP: &str = "\
Agents start during --ramp and poll during --settle. The measurement, and the scenario's event, start after that.

Exit codes: 0 passed, 1 could not run, 2 bad option, 3 failed a check.

Examples:
  muster-loadtest scenario steady --server http://127.0.0.1:4320 --agents 100000 --pool 256 --processes 2 \\
      --metrics http://127.0.0.1:4321 --pid server=$(pidof muster) --html steady.html
  muster-loadtest scenario rollout --server http://127.0.0.1:4320 --agents 10000 --pool 256 \\
      --start-command 'muster rollout start logs --plan urgent --yes --reach 10000'";

/// The name of the only region when --server is used.
const ALL_AGENTS: &str = "all agents";
/// Bounds every time in a plan.
const TIME_MAX: Duration = Duration::from_hours(24);
/// The longest pause between an agent's retries.
const BACKOFF_MAX: Duration = Duration::from_mins(1);

#[derive(Debug, Subcommand)]
pub enum ScenarioCommand {
    /// Agents check in and nothing changes.
    Steady {
        #[command(flatten)]
        common: Common,
    },
    /// Pods are replaced, drained and scaled.
    #[command(mut_arg("churn", |arg| arg.default_value("5%")))]
    Churn {
        #[command(flatten)]
        common: Common,
        #[command(flatten)]
        churn: ChurnArgs,
    },
    /// Agents receive and apply a new config.
    Rollout {
        /// Shell command that starts the rollout [default: start it yourself after the warm-up].
        #[arg(long, value_name = "COMMAND")]
        start_command: Option<String>,
        /// Number of agents that must apply a config [default: all].
        #[arg(long, value_name = "N")]
        expect: Option<u64>,
        /// Time allowed from the start command, or else the first offer, to the last agent [default: --duration].
        #[arg(long, value_name = "DURATION", value_parser = time)]
        converge_within: Option<Duration>,
        #[command(flatten)]
        common: Common,
    },
    /// All agents close their connections, and return at the same moment.
    ReconnectStorm {
        /// Time for which the agents stay away.
        #[arg(long, value_name = "DURATION", value_parser = time, default_value = "10s")]
        outage: Duration,
        /// Time allowed from the end of the outage until every agent has a response [default: --interval].
        #[arg(long, value_name = "DURATION", value_parser = time)]
        recover_within: Option<Duration>,
        #[command(flatten)]
        common: Common,
    },
    /// One region goes away while the others carry on.
    RegionLoss {
        /// The region to lose, as named by --region.
        #[arg(long, value_name = "NAME")]
        lose: String,
        /// Shell command that causes the loss [default: the region's agents close their connections].
        #[arg(long, value_name = "COMMAND")]
        lose_command: Option<String>,
        /// Shell command that ends the loss; it also runs after Ctrl-C [default: the region stays lost].
        #[arg(long, value_name = "COMMAND", requires = "lose_command")]
        repair_command: Option<String>,
        /// Time from the loss to the repair.
        #[arg(long, value_name = "DURATION", value_parser = time, default_value = "2m")]
        outage: Duration,
        /// Time allowed from the repair until the region's agents have a response [default: --interval plus 1m].
        #[arg(long, value_name = "DURATION", value_parser = time)]
        recover_within: Option<Duration>,
        #[command(flatten)]
        common: Common,
    },
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("target").required(true).args(["server", "region"])))]
pub struct Common {
    /// URL of the OpAMP server; repeat for several gateways.
    #[arg(long, value_name = "URL")]
    server: Vec<String>,
    /// OpAMP URL of a region; repeat for each region and gateway. Regions get equal shares of the agents.
    #[arg(long, value_name = "NAME=URL", value_parser = named)]
    region: Vec<(String, String)>,
    /// Period over which agent start-up is spread [default: --interval].
    #[arg(long, value_name = "DURATION", value_parser = time)]
    ramp: Option<Duration>,
    /// Time between the ramp and the measurement [default: --interval].
    #[arg(long, value_name = "DURATION", value_parser = time)]
    settle: Option<Duration>,
    /// Length of the measurement.
    #[arg(long, value_name = "DURATION", value_parser = time, default_value = "5m")]
    duration: Duration,
    #[command(flatten)]
    pub output: Output,

    /// Number of processes that run agents on this machine.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256), help_heading = "Scale")]
    pub processes: u16,
    /// Run only part I of N, such as 2/3, and merge the parts with `report`. Only part 1 runs commands.
    #[arg(long, value_name = "I/N", value_parser = shard, requires_all = ["start_at", "json"], conflicts_with = "html", help_heading = "Scale")]
    pub shard: Option<(usize, usize)>,
    /// Start at this UTC time, such as 2030-01-31T12:00:00Z. Shards need synchronised clocks.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_rfc3339_weak, help_heading = "Scale")]
    pub start_at: Option<SystemTime>,

    /// Record the CPU and memory of this process on this machine (repeatable; Linux only).
    #[arg(long, value_name = "NAME=PID", value_parser = pid, help_heading = "Server readings")]
    pub pid: Vec<(String, u32)>,
    /// Read lost agents, and CPU and memory if exposed, from this metrics endpoint (repeatable).
    #[arg(long, value_name = "URL", help_heading = "Server readings")]
    pub metrics: Vec<String>,
    /// Viewer token for --metrics.
    #[arg(
        long,
        value_name = "TOKEN",
        env = "MUSTER_LOADTEST_METRICS_TOKEN",
        hide_env_values = true,
        help_heading = "Server readings"
    )]
    pub metrics_token: Option<String>,

    /// Errors allowed during the measurement.
    #[arg(long, value_name = "N", default_value_t = 0, help_heading = "Verdict")]
    max_errors: u64,
    /// Lost agents allowed [default: those that the scenario itself silences].
    #[arg(long, value_name = "N", help_heading = "Verdict")]
    max_lost: Option<u64>,
    /// Highest 99th percentile of latency allowed.
    #[arg(long, value_name = "DURATION", value_parser = time, help_heading = "Verdict")]
    max_p99: Option<Duration>,
    /// Silence after which the server marks an agent as lost [default: three times --interval].
    #[arg(long, value_name = "DURATION", value_parser = time, help_heading = "Verdict")]
    lost_after: Option<Duration>,

    /// Set for the processes that the command starts: the index of this one.
    #[arg(long, hide = true, requires = "start_at")]
    pub worker: Option<u16>,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

#[derive(Debug, Args)]
pub struct Output {
    /// Write the results to this file as JSON.
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
    /// Write the report to this file as a self-contained HTML page.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct ReportArgs {
    /// The --json file of each shard.
    #[arg(value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    #[command(flatten)]
    pub output: Output,
}

impl ScenarioCommand {
    pub fn common(&self) -> &Common {
        match self {
            Self::Steady { common }
            | Self::Churn { common, .. }
            | Self::Rollout { common, .. }
            | Self::ReconnectStorm { common, .. }
            | Self::RegionLoss { common, .. } => common,
        }
    }

    pub fn plan(&self, start: SystemTime) -> anyhow::Result<Plan> {
        let common = self.common();
        let (fleet, interval) = (&common.fleet, common.fleet.interval);
        let agents = fleet.config()?.agents() as u64;
        let servers = common.servers();
        for url in servers.values().flatten() {
            Endpoint::parse(url, fleet.allow_remote)?;
        }
        ensure!(agents > 0, "--agents must be at least 1");
        ensure!(
            ms(interval) > 0 && interval <= TIME_MAX,
            "--interval must be between 1ms and 24h"
        );
        let plan = Plan {
            scenario: self.scenario(agents)?,
            agents,
            regions: servers.into_keys().collect(),
            shards: common.shard.map_or(1, |(_, shards)| shards),
            seed: fleet.seed,
            transport: format!("{:?}", fleet.transport).to_lowercase(),
            interval_ms: ms(interval),
            start_unix_ms: ms(start.duration_since(UNIX_EPOCH)?),
            ramp_ms: ms(common.ramp.unwrap_or(interval)),
            settle_ms: ms(common.settle.unwrap_or(interval)),
            duration_ms: ms(common.duration),
            lost_after_ms: ms(common.lost_after.unwrap_or(3 * interval)),
            max_errors: common.max_errors,
            max_lost: common.max_lost,
            max_p99_us: common.max_p99.map(|limit| limit.as_micros() as u64),
        };
        ensure!(
            plan.settle_ms > 0 && plan.duration_ms > 0,
            "--settle and --duration must be above 0"
        );
        ensure!(
            plan.scenario
                .outage_ms()
                .is_none_or(|outage_ms| outage_ms < plan.duration_ms),
            "--outage leaves no time to recover: shorten it, or raise --duration"
        );
        Ok(plan)
    }

    fn scenario(&self, agents: u64) -> anyhow::Result<Scenario> {
        let common = self.common();
        let interval = common.fleet.interval;
        Ok(match self {
            Self::Steady { .. } => Scenario::Steady,
            Self::Churn { .. } => Scenario::Churn,
            Self::Rollout {
                start_command,
                expect,
                converge_within,
                ..
            } => {
                let expect = expect.unwrap_or(agents);
                ensure!(
                    (1..=agents).contains(&expect),
                    "--expect must be between 1 and the {agents} agents"
                );
                ensure!(
                    !common.fleet.idle,
                    "--idle agents accept no config: remove --idle"
                );
                Scenario::Rollout {
                    expect,
                    within_ms: ms(converge_within.unwrap_or(common.duration)),
                    by_command: start_command.is_some(),
                }
            }
            Self::ReconnectStorm {
                outage,
                recover_within,
                ..
            } => Scenario::ReconnectStorm {
                outage_ms: ms(*outage),
                within_ms: ms(recover_within.unwrap_or(interval)),
            },
            Self::RegionLoss {
                lose,
                lose_command,
                repair_command,
                outage,
                recover_within,
                ..
            } => {
                let regions = common.servers();
                ensure!(
                    regions.len() > 1 || repair_command.is_some(),
                    "region-loss needs at least two regions, or commands that stop and repair the only one: give --region NAME=URL for each"
                );
                ensure!(
                    regions.contains_key(lose),
                    "--lose {lose} is not a region: use a name given to --region"
                );
                Scenario::RegionLoss {
                    region: lose.clone(),
                    outage_ms: (lose_command.is_none() || repair_command.is_some())
                        .then_some(ms(*outage)),
                    within_ms: ms(recover_within.unwrap_or(interval + BACKOFF_MAX)),
                    by_command: lose_command.is_some(),
                }
            }
        })
    }

    /// The churn of one of the fleets that make up the run.
    pub fn churn(&self, plan: &Plan) -> churn::Settings {
        let Self::Churn { churn, common } = self else {
            return churn::Settings::default();
        };
        let mut settings = churn.settings(plan.seed);
        let fleets = plan.regions.len() * plan.shards * usize::from(common.processes);
        settings.drain = settings
            .drain
            .map(|(pods, period)| (pods.div_ceil(fleets), period));
        settings
    }
}

impl Common {
    fn servers(&self) -> BTreeMap<String, Vec<String>> {
        let unnamed = self
            .server
            .iter()
            .map(|url| (ALL_AGENTS.to_owned(), url.clone()));
        let mut servers: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, url) in self.region.iter().cloned().chain(unnamed) {
            servers.entry(name).or_default().push(url);
        }
        servers
    }

    /// The number of this shard, from 1.
    pub fn shard_number(&self) -> usize {
        self.shard.map_or(1, |(number, _)| number)
    }

    /// A worker's fleet for each region. An agent's region does not depend on the number of shards or processes.
    pub fn fleets(
        &self,
        plan: &Plan,
        worker: u16,
    ) -> anyhow::Result<BTreeMap<String, FleetConfig>> {
        let whole = self.fleet.config()?;
        let fleet = |(index, (name, servers)): (usize, (String, Vec<String>))| {
            let numbering = Numbering::WHOLE
                .part(index, plan.regions.len())
                .part(self.shard_number() - 1, plan.shards)
                .part(worker.into(), self.processes.into());
            let region = (!self.region.is_empty()).then(|| ("region".to_owned(), name.clone()));
            let config = FleetConfig {
                servers,
                numbering,
                roles: numbering.share(&whole.roles),
                attributes: region.into_iter().collect(),
                ramp: Duration::from_millis(plan.ramp_ms),
                ..whole.clone()
            };
            (name, config)
        };
        Ok(self.servers().into_iter().enumerate().map(fleet).collect())
    }
}

fn ms(duration: Duration) -> u64 {
    duration.as_millis() as u64
}

pub(super) fn time(text: &str) -> Result<Duration, &'static str> {
    let time = proto::duration::parse(text)
        .ok()
        .filter(|time| *time <= TIME_MAX);
    time.ok_or("expected a duration of at most 24h, such as 30s")
}

fn named(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = pair.ok_or("expected a name, `=` and a value")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn pid(text: &str) -> Result<(String, u32), &'static str> {
    let (name, pid) = named(text)?;
    Ok((
        name,
        pid.parse()
            .map_err(|_| "expected one process ID after `=`")?,
    ))
}

fn shard(text: &str) -> Result<(usize, usize), &'static str> {
    let pair = text
        .split_once('/')
        .and_then(|(number, shards)| Some((number.parse().ok()?, shards.parse().ok()?)));
    pair.filter(|(number, shards)| (1..=*shards).contains(number) && *shards <= 1024)
        .ok_or("expected I/N with 1 <= I <= N <= 1024, such as 2/3")
}
