//! Options that the servers share: what the fleet is like, where agents and operators connect, what is logged.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use gateway::{IpNet, Limits, Listener, TlsFiles, TrustedProxies};
use node::{Config, memory, otelcol};

use crate::observe;

/// Of whoever keeps the fleet's state.
#[derive(clap::Args, Clone, Debug)]
pub struct State {
    /// Data directory; created if missing
    #[arg(long, env = "MUSTER_DATA_DIR", value_name = "DIR")]
    pub data_dir: PathBuf,

    /// Raft log entries to retain per group, and the least number between snapshots. A node that falls further behind
    /// receives a snapshot
    #[arg(long, default_value_t = 50_000, value_name = "ENTRIES", value_parser = clap::value_parser!(u64).range(100..=10_000_000))]
    pub keep_log: u64,

    #[command(flatten)]
    pub fleet: Fleet,

    #[command(flatten)]
    timers: TimingArgs,
}

/// Approximate memory of one gateway session.
const SESSION_BYTES: usize = 150;
/// Approximate memory of one idle WebSocket with TLS.
const CONNECTION_BYTES: usize = 20 << 10;
/// The same for HTTP/2, whose library keeps its buffers.
const POLLING_CONNECTION_BYTES: usize = 48 << 10;

/// With less everybody would be late.
const LEAST: Duration = Duration::from_millis(100);

pub fn some_time(text: &str) -> Result<Duration, String> {
    let time = proto::duration::parse(text).map_err(|error| error.to_string())?;
    match time < LEAST {
        true => Err("must be at least 100ms".to_owned()),
        false => Ok(time),
    }
}

fn some_days(text: &str) -> Result<Duration, String> {
    let time = proto::duration::parse(text).map_err(|error| error.to_string())?;
    match time.as_secs() < state::leaks::DAY_S {
        true => Err("must be at least 1d".to_owned()),
        false => Ok(time),
    }
}

/// What the fleet is like, and who may be asked about it.
#[derive(clap::Args, Clone, Debug)]
pub struct Fleet {
    /// Expected interval between an agent's polls or heartbeats
    #[arg(long, default_value = "30s", value_name = "DURATION", value_parser = some_time)]
    pub agent_interval: Duration,

    /// Mark an agent as lost after this many missed intervals
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u32).range(2..=100))]
    pub lost_after: u32,

    /// Mark an unacknowledged config as "no answer" after this long. Must exceed the time to poll, validate and apply
    #[arg(long, default_value = "3m", value_name = "DURATION", value_parser = some_time)]
    pub offer_timeout: Duration,

    /// Retention period of each agent's state history
    #[arg(long, default_value = "30d", value_name = "DURATION", value_parser = proto::duration::parse)]
    pub keep_history: Duration,

    /// Remove lost and left agents from the inventory after this time [default: keep them]
    #[arg(long, env = "MUSTER_KEEP_ABSENT", value_name = "DURATION", value_parser = some_time)]
    pub keep_absent: Option<Duration>,

    /// Move the record of a pod from memory to the archive on disk this long after it has gone
    #[arg(long, default_value = "1h", value_name = "DURATION", value_parser = some_time)]
    pub archive_after: Duration,

    /// Do not switch to a newer storage format, so that a downgrade stays possible. Set it on every node
    #[arg(long, env = "MUSTER_KEEP_STORAGE_FORMAT")]
    pub keep_storage_format: bool,

    /// Remove audit events after this time; export them first [default: keep them]
    #[arg(long, env = "MUSTER_KEEP_AUDIT", value_name = "DURATION", value_parser = some_time)]
    pub keep_audit: Option<Duration>,

    /// Remove rollouts this long after they ended, unless they are still needed [default: keep them]
    #[arg(long, env = "MUSTER_KEEP_ROLLOUTS", value_name = "DURATION", value_parser = some_time)]
    pub keep_rollouts: Option<Duration>,

    /// Remove stored counts, matches and gaps of sensitive data after this time
    #[arg(long, env = "MUSTER_KEEP_EVIDENCE", default_value = "400d", value_name = "DURATION", value_parser = some_days)]
    pub keep_evidence: Duration,

    /// Name of this installation in the certificates of periods, such as "Example Corp, production". Set it on every node
    /// [default: the server's host name]
    #[arg(long, env = "MUSTER_INSTALLATION", value_name = "NAME")]
    pub installation: Option<String>,

    /// Ask new agents to retry later while a partition has this many reports in flight
    #[arg(long, default_value_t = partition::SHED_REGISTRATIONS_AT, value_name = "REPORTS", value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..=1_000_000))]
    pub shed_registrations_at: usize,

    #[command(flatten)]
    pub gates: super::gates::Gates,

    /// Collector binary whose `validate` command checks configs before they are stored (repeatable). DISTRIBUTION
    /// selects agents by service.name; a bare PATH covers all others
    #[arg(long, value_name = "[DISTRIBUTION=]PATH")]
    pub otelcol: Vec<otelcol::Binary>,

    /// Collector binary of a version that you may upgrade to (repeatable). It is used for upgrade checks, and for roles
    /// that name its version
    #[arg(long, value_name = "[DISTRIBUTION=]PATH")]
    pub otelcol_candidate: Vec<otelcol::Binary>,

    /// Comma-separated allowlist of hosts (HOST or HOST:PORT) from which agents may download collector packages
    #[arg(long, value_delimiter = ',', value_name = "HOST")]
    pub package_hosts: Vec<control::external_checks::Host>,
}

/// The timers that nodes and gateways share.
#[derive(clap::Args, Clone, Debug)]
pub struct TimingArgs {
    /// Failure-detection timers; give every node and gateway the same. Default: heartbeat=500ms,quorum=9s,contact=10s
    #[arg(long, env = "MUSTER_TIMING", value_name = "NAME=DURATION,...", default_value = "", hide_default_value = true, value_parser = proto::timing::parse)]
    pub timing: proto::timing::Timing,
}

/// Where agents and operators connect.
#[derive(clap::Args, Clone, Debug)]
pub struct Edge {
    /// Address to listen on for agents (OpAMP over HTTP and WebSocket)
    #[arg(
        long,
        default_value = "127.0.0.1:4320",
        env = "MUSTER_OPAMP_LISTEN",
        value_name = "ADDRESS"
    )]
    pub opamp_listen: SocketAddr,

    /// URL path of the OpAMP endpoint; other paths, except /v1/metrics, return 404
    #[arg(long, default_value = gateway::config::OPAMP_PATH, value_name = "PATH", value_parser = gateway::config::opamp_path)]
    pub opamp_path: String,

    /// Address to listen on for operators (gRPC, gRPC-Web, /healthz, /readyz, /metrics)
    #[arg(
        long,
        default_value = "127.0.0.1:4321",
        env = "MUSTER_API_LISTEN",
        value_name = "ADDRESS"
    )]
    pub api_listen: SocketAddr,

    /// TLS certificate chain (PEM) for both listeners; reloaded when the file changes
    #[arg(long, requires = "tls_key", value_name = "FILE")]
    pub tls_cert: Option<PathBuf>,

    /// Private key (PEM) for --tls-cert; reloaded when the file changes
    #[arg(long, requires = "tls_cert", value_name = "FILE")]
    pub tls_key: Option<PathBuf>,

    /// Require agents to show a client certificate from one of these CAs (PEM); reloaded when the file changes
    #[arg(
        long,
        env = "MUSTER_AGENT_CLIENT_CA",
        requires = "tls_cert",
        value_name = "FILE"
    )]
    pub agent_client_ca: Option<PathBuf>,

    #[command(flatten)]
    pub sso: super::single_sign_on::SsoArgs,

    /// Require a token also from root and the server's own user. The first admin token is in admin.token in the data
    /// directory of the server or of one node
    #[arg(long)]
    pub require_tokens: bool,

    /// Allow a non-loopback address without TLS or tokens. Use only on fully trusted networks
    #[arg(long)]
    pub insecure_public: bool,

    /// Browser origin allowed to call the API, in addition to loopback origins (repeatable)
    #[arg(long, value_name = "ORIGIN")]
    pub allow_origin: Vec<String>,

    /// Take client addresses from X-Forwarded-For if the peer is in this address or CIDR range (repeatable)
    #[arg(long, env = "MUSTER_TRUSTED_PROXIES", value_delimiter = ',', value_name = "CIDR", value_parser = TrustedProxies::parse_range)]
    pub trusted_proxy: Vec<IpNet>,

    /// Maximum size of an agent message in MiB, before and after decompression
    #[arg(long, default_value_t = 64, value_name = "MIB", value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub max_message_mib: u32,
    /// Memory for which the limits on agents' connections and messages are sized [default: the cgroup's limit]
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(64..))]
    pub gateway_memory_mib: Option<u32>,

    /// Override a gateway limit, e.g. body_timeout=30s (repeatable); `--limit help` lists all limits
    #[arg(long, value_name = "NAME=VALUE", value_parser = read_limit)]
    pub limit: Vec<(String, String)>,

    #[command(flatten)]
    pub forwarding: super::forward::Forwarding,

    #[command(flatten)]
    pub probes: super::probes::Probes,
}

/// What nodes and gateways show each other.
#[derive(clap::Args, Clone, Debug)]
pub struct Certificates {
    /// Certificate (PEM) from `muster certs issue` for mutual TLS within the cluster; reloaded when the file changes
    #[arg(long, requires = "peer_key", requires = "peer_ca", value_name = "FILE")]
    pub peer_cert: Option<PathBuf>,

    /// Private key (PEM) for --peer-cert
    #[arg(long, requires = "peer_cert", value_name = "FILE")]
    pub peer_key: Option<PathBuf>,

    /// The cluster's CA certificate (PEM)
    #[arg(long, requires = "peer_cert", value_name = "FILE")]
    pub peer_ca: Option<PathBuf>,
}

impl Certificates {
    /// Reads them; none: connections between the processes of the cluster are not encrypted.
    pub fn load(
        &self,
        cluster: &str,
        holder: tls::Name,
    ) -> anyhow::Result<Option<std::sync::Arc<tls::Mutual>>> {
        let own = self.peer_cert.clone().zip(self.peer_key.clone());
        let Some(((certificate, key), authority)) = own.zip(self.peer_ca.clone()) else {
            return Ok(None);
        };
        tls::is_cluster_name(cluster)?;
        let files = tls::MutualFiles {
            own: TlsFiles { certificate, key },
            authority,
        };
        let mutual = tls::Mutual::load(cluster, files)?;
        let validity = tls::expiry::in_use().remove(tls::expiry::PEER_CERT);
        anyhow::ensure!(
            validity.is_none_or(|it| it.until_ms > tls::expiry::now_ms()),
            "--peer-cert has expired, so peers would reject it: reissue it, for example with `muster certs issue`"
        );
        let missing = mutual.missing(holder);
        anyhow::ensure!(
            missing.is_empty(),
            "--peer-cert lacks {}, so peers would reject it: reissue it, for example with `muster certs issue`",
            missing.join(" and ")
        );
        Ok(Some(std::sync::Arc::new(mutual)))
    }
}

/// What the process shows of itself.
#[derive(clap::Args, Clone, Debug)]
pub struct Log {
    /// Export Muster's own traces and metrics to this OTLP endpoint, instead of OTEL_EXPORTER_OTLP_ENDPOINT. The other
    /// standard OTEL_* variables apply to both
    #[arg(long, value_name = "URL")]
    pub otlp_endpoint: Option<String>,

    /// Log format
    #[arg(long, default_value = "text", value_name = "FORMAT")]
    pub log_format: observe::Format,
}

// === impl State ===

impl State {
    /// Settings of each group.
    fn group(&self) -> raft::GroupConfig {
        let usual = raft::GroupConfig::default();
        let timing = self.timers.timing;
        raft::GroupConfig {
            heartbeat: timing.heartbeat,
            election_min: timing.election_min(),
            election_max: timing.election_max(),
            log_keep_entries: self.keep_log,
            snapshot_entries: self.keep_log,
            purge_entries_min: self.keep_log.min(usual.purge_entries_min),
            ..usual
        }
    }

    /// Settings of a single server, to which a node of a cluster adds its own.
    pub fn config(&self, store: raft::Store) -> Config {
        let fleet = &self.fleet;
        Config {
            store,
            partition: partition::Config {
                timing: self.timers.timing,
                agent_interval: fleet.agent_interval,
                lost_after_intervals: fleet.lost_after,
                offer_timeout: fleet.offer_timeout,
                history: fleet.keep_history,
                retention: partition::Retention {
                    audit: fleet.keep_audit,
                    rollouts: fleet.keep_rollouts,
                    evidence: fleet.keep_evidence,
                },
                shed_registrations_at: fleet.shed_registrations_at,
            },
            data_dir: self.data_dir.clone(),
            keep_absent: fleet.keep_absent,
            archive_after: fleet.archive_after,
            repair_after: Duration::MAX,
            keep_storage_format: fleet.keep_storage_format,
            group: self.group(),
            external_checks: fleet.gates.config(),
            otelcol: fleet.otelcol.clone(),
            otelcol_candidates: fleet.otelcol_candidate.clone(),
            package_hosts: fleet.package_hosts.clone(),
            installation: fleet.installation.clone().unwrap_or_else(|| {
                rustix::system::uname()
                    .nodename()
                    .to_string_lossy()
                    .into_owned()
            }),
            cluster: None,
            commit: env!("MUSTER_BUILD_COMMIT"),
        }
    }
}

/// Makes a directory where configs stand as their authors wrote them: nobody else's to read.
pub fn private_dir(dir: &Path) -> anyhow::Result<()> {
    let mut directory = std::fs::DirBuilder::new();
    std::os::unix::fs::DirBuilderExt::mode(&mut directory, 0o700);
    let created = directory.recursive(true).create(dir);
    created.with_context(|| format!("cannot create the data directory {}", dir.display()))
}

// === impl Edge ===

impl Edge {
    /// What is wrong with the addresses or with forwarding, said before anything is made on disk.
    pub fn check(&self) -> anyhow::Result<()> {
        for address in [self.opamp_listen, self.api_listen] {
            self.listener(address).check(self.require_tokens)?;
        }
        self.sso.read()?;
        self.forwarding.backend().map(drop)
    }

    /// One of the two listeners.
    pub fn listener(&self, address: SocketAddr) -> Listener {
        let tls = self.tls_cert.clone().zip(self.tls_key.clone());
        Listener {
            address,
            tls: tls.map(|(certificate, key)| TlsFiles { certificate, key }),
            client_ca: None,
            insecure_public: self.insecure_public,
            origins: self.allow_origin.clone(),
            trusted_proxies: TrustedProxies::new(&self.trusted_proxy),
        }
    }

    /// The limits as they were set.
    pub fn limits(&self) -> anyhow::Result<Limits> {
        let limit = self
            .gateway_memory_mib
            .map(|mib| (mib as usize) << 20)
            .or_else(memory::limit);
        let default = Limits::default();
        let receive_bytes = self.max_message_mib as usize * 1024 * 1024;
        // The largest message has to fit, before and after decompression.
        let in_flight_bytes = memory::share(limit, 4, default.in_flight_bytes)
            .max(default.in_flight_bytes.min(2 * receive_bytes));
        let connections = memory::share(limit, 2 * CONNECTION_BYTES, default.connections);
        let mut limits = Limits {
            receive_bytes,
            in_flight_bytes,
            connections: connections.min(super::files_for_connections()),
            polling_connections: memory::share(
                limit,
                4 * POLLING_CONNECTION_BYTES,
                default.polling_connections,
            ),
            sessions: memory::share(limit, 8 * SESSION_BYTES, default.sessions),
            ..default
        };
        for (name, value) in &self.limit {
            limits.set(name, value)?;
        }
        if limit.is_some_and(|it| limits.in_flight_bytes > it / 4) {
            tracing::warn!(
                "agents' messages may take more than a quarter of the memory limit: lower --max-message-mib or in_flight_bytes"
            );
        }
        Ok(limits)
    }
}

/// One `--limit`, tried out so that a mistake is one of usage. `help` is answered here, as `--help` is by clap: it needs
/// no other option.
fn read_limit(text: &str) -> Result<(String, String), String> {
    if text == "help" {
        for limit in Limits::described() {
            println!("{}={}\n    {}", limit.name, limit.default, limit.meaning);
        }
        std::process::exit(0);
    }
    let (name, value) = text
        .split_once('=')
        .ok_or("expected NAME=VALUE; `--limit help` lists all limits")?;
    Limits::default()
        .set(name, value)
        .map_err(|error| error.to_string())?;
    Ok((name.to_owned(), value.to_owned()))
}

/// `HOST:PORT` of a node.
pub fn node_address(text: &str) -> Result<String, String> {
    let wrong =
        || format!("`{text}` is not a valid node address: use HOST:PORT, e.g. 10.0.0.1:4322");
    let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
    let is_port = port.parse::<u16>().is_ok_and(|port| port > 0);
    let is_host =
        !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || "/@?#".contains(c));
    (is_port && is_host)
        .then(|| text.to_owned())
        .ok_or_else(wrong)
}
