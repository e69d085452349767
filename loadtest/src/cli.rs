//! The command line.

pub mod regions;
pub mod scenario;

use std::num::NonZeroU16;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use muster_loadtest::agent::{Options, capability};
use muster_loadtest::bench::Plan;
use muster_loadtest::churn;
use muster_loadtest::collector::Distribution;
use muster_loadtest::fleet::{FleetConfig, Transport};
use muster_loadtest::pod::Pods;
use muster_loadtest::script::ScriptFile;
use muster_loadtest::transport::Endpoint;

const EXAMPLES: &str = "\
Examples:
  Run a small fleet for a minute and write an HTML report:
    muster-loadtest run --agents 50 --server http://127.0.0.1:4320 --html result.html

  Run several roles on both transports, with scripted failures:
    muster-loadtest run --roles gateway=2,cluster=3,agent=45 --transport mixed --interval 5s \\
        --script bad.yaml --server http://127.0.0.1:4320

  Find out whether a server holds 100,000 agents:
    muster-loadtest scenario steady --agents 100000 --pool 256 --server http://127.0.0.1:4320 --html steady.html

  Compare the CPU cost of a check-in with that of a minimal HTTP server:
    muster-loadtest bench-idle --server http://127.0.0.1:4320 --cpu-of $(pidof muster)
    muster-loadtest bare-server --listen 127.0.0.1:4399 &
    muster-loadtest bench-idle --server http://127.0.0.1:4399 --plain --cpu-of $!

  Measure the throughput of registrations and status changes:
    muster-loadtest bench-register --server http://127.0.0.1:4320 --agents 20000
    muster-loadtest bench-change --server http://127.0.0.1:4320 --agents 10000 --connections 512
    muster-loadtest bench-change --server http://127.0.0.1:4320 --agents 10000 --under-way 64

  Measure what the own metrics of 10,000 collectors cost:
    muster-loadtest bench-metrics --server http://127.0.0.1:4320 --agents 10000 --duration 2m --cpu-of $(pidof muster)";

const SCRIPT_HELP: &str = "\
A script file assigns behaviours. Each agent uses the first matching rule:

  agents:
    - role: gateway            # only this role; unset: all
      every: 10                # every 10th index; unset: each
      does:
        - rejects: { error: 'unknown exporter \"debug/broken\"' }
      bad_when: debug/broken   # only configs with this text; unset: all
    - role: agent
      every: 50
      does: [ { crashes_after: { after: 2s } }, rollback ]

Behaviours: applies, rejects {error}, crashes_after {after}, unhealthy_after {after}, sleeps {from, for},
kills_pod_after {after}, clones_uid {of}, never_answers, rollback, no_config_status.

Agents whose config has a periodic OTLP reader send their own metrics. These behaviours show only there:
noisy {cpu, memory} (multiples of the usual use), dead_exporter, blocked_exporter, drops_data, idle.

Ctrl-C ends a run early; the results are still written.";

/// Simulate fleets of OpAMP Supervisors and benchmark an OpAMP server.
#[derive(Debug, Parser)]
#[command(version, after_help = EXAMPLES)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a fleet of simulated Supervisors and report the results.
    #[command(after_help = SCRIPT_HELP)]
    Run(Box<Run>),
    /// Run a named load scenario over several processes and judge the result.
    #[command(subcommand, after_help = scenario::HELP)]
    Scenario(Box<scenario::ScenarioCommand>),
    /// Merge the results of a scenario's shards into one report and judge it.
    Report(scenario::ReportArgs),
    /// Measure rollouts and the API with many families, on a local cluster of three regions; prints JSON.
    #[command(after_help = regions::HELP)]
    Regions(regions::Options),
    /// Measure the throughput of polls from idle agents; prints JSON.
    BenchIdle(BenchIdle),
    /// Measure the throughput of new agent registrations; prints JSON.
    BenchRegister(Bench),
    /// Measure the throughput of status changes, each stored before it is acknowledged; prints JSON.
    BenchChange(BenchChange),
    /// Send collectors' own metrics at a fixed interval; prints JSON.
    BenchMetrics(BenchMetrics),
    /// Serve prepared responses and inflate exports, as a baseline for benchmarks.
    BareServer(BareArgs),
    /// Print a shell completion script.
    Completion {
        /// Shell to generate it for.
        shell: clap_complete::Shell,
    },
    /// Write the man pages.
    Manual {
        /// Directory to write them to.
        #[arg(long, value_name = "DIR")]
        man_dir: PathBuf,
    },
}

#[derive(Debug, Args)]
pub struct Run {
    /// URL of the OpAMP server; repeat for several gateways.
    #[arg(long, value_name = "URL", required = true)]
    pub server: Vec<String>,
    /// Period over which agent start-up is spread.
    #[arg(long, value_parser = proto::duration::parse, default_value = "10s")]
    pub ramp: Duration,
    /// Duration of the run.
    #[arg(long, value_parser = proto::duration::parse, default_value = "60s")]
    pub duration: Duration,
    /// Write the results to this file as JSON.
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
    /// Write the results to this file as a self-contained HTML page.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    #[command(flatten)]
    pub fleet: FleetArgs,
    #[command(flatten)]
    pub churn: ChurnArgs,
}

#[derive(Debug, Args)]
pub struct BareArgs {
    /// After SIGUSR1, offer this collector config to each agent once. Repeat it for a config of several files.
    #[arg(long, value_name = "FILE")]
    pub offer: Vec<PathBuf>,
    /// Address to listen on; port 0 selects a free port.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:4399")]
    pub listen: std::net::SocketAddr,
    /// Serve TLS with this certificate (PEM).
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub tls_cert: Option<PathBuf>,
    /// The certificate's private key (PEM).
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// Allow an address that other machines can reach.
    #[arg(long)]
    pub allow_remote: bool,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Fleet")]
pub struct FleetArgs {
    /// Number of agents; --roles is scaled to this total [default: the sum of the roles, or 50].
    #[arg(long, value_name = "N")]
    pub agents: Option<usize>,
    /// OpAMP transport that the agents use.
    #[arg(long, value_enum, default_value = "http")]
    pub transport: Transport,
    /// Share N connections per server among polling agents, to simulate more agents than the open file limit allows.
    #[arg(long, value_name = "N")]
    pub pool: Option<NonZeroU16>,
    /// Poll or heartbeat interval, until the server sets another.
    #[arg(long, value_parser = proto::duration::parse, default_value = "30s")]
    pub interval: Duration,
    /// Number of agents per role, e.g. gateway=2,cluster=3,agent=45.
    #[arg(long, value_name = "ROLE=N,...", value_delimiter = ',', value_parser = role)]
    pub roles: Vec<(String, usize)>,
    /// YAML file that assigns behaviours to agents.
    #[arg(long, value_name = "FILE")]
    pub script: Option<PathBuf>,
    /// What the agents report about themselves.
    #[arg(long, value_enum, default_value = "varied")]
    pub pods: Pods,
    /// The collector that the agents run.
    #[arg(long, value_enum, default_value = "contrib")]
    pub distribution: Distribution,
    /// Random seed for UIDs and attributes; the same seed produces the same fleet.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Agent token, sent as `Authorization: Bearer`.
    #[arg(long, env = "MUSTER_LOADTEST_TOKEN", hide_env_values = true)]
    pub token: Option<String>,
    /// CA certificates (PEM) to trust for https and wss.
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// How long a config must run before it counts as applied.
    #[arg(long, value_parser = proto::duration::parse, default_value = "5s")]
    pub apply_timeout: Duration,
    /// Simulate agents that only check in and do not accept remote config.
    #[arg(long)]
    pub idle: bool,
    /// Allow non-loopback servers. Only test servers that you operate.
    #[arg(long)]
    pub allow_remote: bool,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Churn")]
pub struct ChurnArgs {
    /// Share of the pods to replace each minute. A replacement has a new UID and the same host name
    #[arg(long, value_name = "PERCENT", value_parser = percent, default_value = "0%")]
    churn: f64,
    /// Share of the ending pods that are killed. The others stop cleanly, which is a goodbye over WebSocket only
    #[arg(long, value_name = "PERCENT", value_parser = percent, default_value = "50%")]
    without_goodbye: f64,
    /// Grow the fleet by this share and shrink it back, in turns
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    autoscale: Option<f64>,
    /// Time between two scaling steps
    #[arg(long, value_name = "DURATION", value_parser = period, default_value = "30s", requires = "autoscale")]
    autoscale_every: Duration,
    /// Drain nodes: move this many pods to new host names at once
    #[arg(long, value_name = "PODS")]
    drain: Option<usize>,
    /// Time between two drains
    #[arg(long, value_name = "DURATION", value_parser = period, default_value = "30s", requires = "drain")]
    drain_every: Duration,
}

#[derive(Debug, Args)]
pub struct BenchIdle {
    #[command(flatten)]
    pub bench: Bench,
    /// Time between one agent's polls; 0s sends as fast as the server responds.
    #[arg(long, value_parser = scenario::time, default_value = "0s")]
    pub interval: Duration,
}

#[derive(Debug, Args)]
pub struct BenchChange {
    #[command(flatten)]
    pub bench: Bench,
    /// Concurrent changes per connection; above 1, agents share a WebSocket.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub under_way: u16,
}

#[derive(Debug, Args)]
pub struct BenchMetrics {
    #[command(flatten)]
    pub bench: Bench,
    /// Time between one agent's exports; 0s sends as fast as the server responds.
    #[arg(long, value_parser = proto::duration::parse, default_value = "60s")]
    pub interval: Duration,
    /// Include the counts of an overlay that masks sensitive data.
    #[arg(long)]
    pub counts: bool,
    /// Send the log of an exporter whose backend responds with 401, instead of metrics.
    #[arg(long, conflicts_with = "counts")]
    pub errors: bool,
}

#[derive(Debug, Args)]
pub struct Bench {
    /// URL of the OpAMP server (http only).
    #[arg(long, value_name = "URL")]
    pub server: String,
    /// Number of agents to register.
    #[arg(long, value_name = "N", default_value_t = 1000)]
    pub agents: usize,
    /// Number of persistent connections, each with one request in flight.
    #[arg(long, value_name = "C", default_value_t = 64)]
    pub connections: usize,
    /// Duration of the measurement; an upper bound for bench-register, and for bench-change after registration.
    #[arg(long, value_parser = proto::duration::parse, default_value = "10s")]
    pub duration: Duration,
    /// Agent token, sent as `Authorization: Bearer`.
    #[arg(long, env = "MUSTER_LOADTEST_TOKEN", hide_env_values = true)]
    pub token: Option<String>,
    /// What the agents report about themselves.
    #[arg(long, value_enum, default_value = "varied")]
    pub pods: Pods,
    /// Random seed for UIDs [default: random, so that the agents are new].
    #[arg(long)]
    pub seed: Option<u64>,
    /// Skip registration and ignore responses: for a bare-server, or for bench-metrics with agents that --seed registered before.
    #[arg(long)]
    pub plain: bool,
    /// Also report the CPU time used by this process.
    #[arg(long, value_name = "PID")]
    pub cpu_of: Option<u32>,
    /// Allow non-loopback servers. Only test servers that you operate.
    #[arg(long)]
    pub allow_remote: bool,
}

// === impl Run ===

impl Run {
    pub fn config(&self) -> anyhow::Result<FleetConfig> {
        Ok(FleetConfig {
            servers: self.server.clone(),
            ramp: self.ramp.min(self.duration),
            ..self.fleet.config()?
        })
    }
}

// === impl FleetArgs ===

impl FleetArgs {
    /// Without servers and ramp.
    pub fn config(&self) -> anyhow::Result<FleetConfig> {
        let scripts = match &self.script {
            None => ScriptFile::default(),
            Some(path) => {
                let text = std::fs::read_to_string(path).map_err(|error| {
                    anyhow::anyhow!("could not read {}: {error}", path.display())
                })?;
                ScriptFile::parse(&text)
                    .map_err(|error| anyhow::anyhow!("{}: {error}", path.display()))?
            }
        };
        let not = if self.idle {
            capability::ACCEPTS_REMOTE_CONFIG
        } else {
            0
        };
        let options = Options {
            capabilities: capability::MANAGED & !not,
            interval: self.interval,
            apply_timeout: self.apply_timeout,
            ..Options::default()
        };
        Ok(FleetConfig {
            transport: self.transport,
            pool: self.pool,
            roles: scaled(&self.roles, self.agents),
            seed: self.seed,
            pods: self.pods,
            distribution: self.distribution,
            options,
            scripts,
            token: self.token.clone(),
            ca: self.ca.clone(),
            allow_remote: self.allow_remote,
            ..FleetConfig::new("", 0)
        })
    }
}

// === impl ChurnArgs ===

impl ChurnArgs {
    pub fn settings(&self, seed: u64) -> churn::Settings {
        churn::Settings {
            replace_per_minute: self.churn,
            without_goodbye: self.without_goodbye,
            autoscale: self.autoscale.map(|share| (share, self.autoscale_every)),
            drain: self.drain.map(|pods| (pods, self.drain_every)),
            seed,
        }
    }
}

// === impl Bench ===

impl Bench {
    pub fn plan(self) -> anyhow::Result<Plan> {
        Ok(Plan {
            endpoint: Endpoint::parse(&self.server, self.allow_remote)?,
            token: self.token,
            agents: self.agents,
            connections: self.connections.clamp(1, self.agents.max(1)),
            duration: self.duration,
            seed: self.seed.unwrap_or_else(rand::random),
            pods: self.pods,
            plain: self.plain,
            cpu_of: self.cpu_of,
            under_way: 1,
        })
    }
}

// === impl BenchChange ===

impl BenchChange {
    pub fn plan(self) -> anyhow::Result<Plan> {
        Ok(Plan {
            under_way: self.under_way.into(),
            ..self.bench.plan()?
        })
    }
}

fn percent(text: &str) -> Result<f64, &'static str> {
    let number = text
        .strip_suffix('%')
        .and_then(|number| number.parse::<f64>().ok());
    let number = number.filter(|number| (0.0..=100.0).contains(number));
    Ok(number.ok_or("expected a percentage from 0% to 100%, such as 5%")? / 100.0)
}

fn period(text: &str) -> Result<Duration, &'static str> {
    let period = humantime::parse_duration(text)
        .ok()
        .filter(|period| *period >= Duration::from_secs(1));
    period.ok_or("expected a duration of at least 1s, such as 30s")
}

fn role(text: &str) -> Result<(String, usize), String> {
    let (name, count) = text.split_once('=').ok_or("expected ROLE=N")?;
    let count = count
        .trim()
        .parse()
        .map_err(|_| format!("`{count}` is not a number"))?;
    if name.trim().is_empty() {
        Err("the role has no name".to_owned())
    } else {
        Ok((name.trim().to_owned(), count))
    }
}

/// The roles in their proportions, `agents` in all; the last role takes what rounding leaves.
fn scaled(roles: &[(String, usize)], agents: Option<usize>) -> Vec<(String, usize)> {
    let sum: usize = roles.iter().map(|(_, count)| count).sum();
    if sum == 0 {
        return vec![("agent".to_owned(), agents.unwrap_or(50))];
    }
    let agents = agents.unwrap_or(sum);
    let mut left = agents;
    let mut scaled: Vec<_> = roles
        .iter()
        .map(|(name, count)| {
            let share = (count * agents / sum).min(left);
            left -= share;
            (name.clone(), share)
        })
        .collect();
    if let Some((_, last)) = scaled.last_mut() {
        *last += left;
    }
    scaled
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn roles_are_scaled_to_the_number_of_agents() {
        let roles = vec![("gateway".to_owned(), 2), ("agent".to_owned(), 8)];
        let counts = |agents| {
            scaled(&roles, agents)
                .into_iter()
                .map(|(_, count)| count)
                .collect::<Vec<_>>()
        };
        assert_eq!(counts(None), [2, 8]);
        assert_eq!(counts(Some(101)), [20, 81]);
        assert_eq!(scaled(&[], None), [("agent".to_owned(), 50)]);
    }
}
