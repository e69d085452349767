//! Runs the OpAMP Supervisor, and installs the collector packages that the Supervisor cannot accept itself.
//!
//! ```text
//! Muster ── uplink ── relay ── supervisor ── collector
//!                       │          │
//!                       └─ updater ┘── prepare ── trust, download, archive, preflight
//!                              └────── store ── saved_config
//! ```
//!
//! Every error ends as text for an operator, in a package's status or in the log.
//!
//! # Invariants
//!
//! - The Supervisor talks only to the updater, so a swap is judged and undone without Muster.
//! - Only `Store::commit` changes which binary the next start runs: after a swap has settled, or when the current
//!   binary cannot start at all. A swap's config stays only if its binary is committed.

mod archive;
mod download;
mod orphans;
mod preflight;
mod prepare;
mod relay;
mod saved_config;
mod session;
mod settings;
mod store;
mod supervisor;
mod trust;
mod updater;
mod uplink;
mod wire;

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};

use download::Access;
use relay::Relay;
use settings::Settings;
use store::Store;
use trust::Trust;
use updater::Updater;

/// Time for the Supervisor's last message to reach Muster.
const GOODBYE: Duration = Duration::from_secs(3);

/// Run the OpAMP Supervisor, and upgrade its collector when Muster offers a package
#[derive(Parser)]
#[command(version)]
struct Args {
    /// The Supervisor's config, as `muster supervisor-config` prints it
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    #[command(flatten)]
    trust: Trust,
    #[command(flatten)]
    access: Access,
    /// Disk space that a package must leave free
    #[arg(
        long,
        value_name = "MIB",
        env = "MUSTER_UPDATER_KEEP_FREE",
        default_value_t = 100
    )]
    keep_free: u32,
    /// Check that this host can install packages, and exit
    #[arg(long)]
    check: bool,
    /// The Supervisor's command, to which --config is added
    #[arg(last = true, default_value = "/usr/bin/opampsupervisor")]
    command: Vec<OsString>,
}

fn main() -> Result<()> {
    supervisor::exec_if_child()?;
    let args = Args::parse();
    let _already = rustls::crypto::ring::default_provider().install_default();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let ended = runtime.block_on(Box::pin(run(args)));
    // An archive may still be unpacking. The next start removes it.
    runtime.shutdown_background();
    ended
}

async fn run(args: Args) -> Result<()> {
    let settings = Settings::read(&args.config)?;
    if args.check {
        args.trust.key()?;
        args.access.logins()?;
        settings.server.client()?;
        return preflight::host(&settings);
    }
    let store = Store::open(
        &settings.storage,
        &settings.executable,
        u64::from(args.keep_free) << 20,
    )?;
    orphans::kill(&store.directory);
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let relay = Arc::new(Relay::new());
    let uplink = tokio::spawn(uplink::run(settings.server.clone(), relay.clone()));
    let updater = Updater {
        command: args.command,
        trust: args.trust,
        access: args.access,
        settings,
        store,
        relay: relay.clone(),
    };
    let mut supervisor = updater.start(&updater.store.current()).await?;
    let ended = tokio::select! {
        ended = Box::pin(updater.run(&mut supervisor)) => ended,
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    };
    relay.update(|session| session.is_swapping = false);
    supervisor.stop().await;
    relay.update(|session| session.is_over = true);
    let cleaned = updater.store.clean_up();
    let _unreachable = tokio::time::timeout(GOODBYE, uplink).await;
    ended.and(cleaned)
}
