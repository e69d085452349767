//! The `muster` binary: the control plane (`serve`) and the commands of its operators.
//!
//! Here: parse, dispatch, and the exit code. What a command does is in `operator`, how an answer looks in `render`.

mod args;
mod demo;
mod exit;
mod manual;
mod observe;
mod operator;
mod render;
mod server;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};

use args::{Cli, Command};
use exit::{Code, Failure};
use server::{gateway, local_cluster, node, restore, serve};

/// Gives memory back to the system, which glibc's does not after a storm of registrations.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    let Cli {
        connection,
        command,
    } = Cli::from_arg_matches(
        &ignore_empty_env(Cli::command().version(env!("MUSTER_BUILD_VERSION"))).get_matches(),
    )
    .unwrap_or_else(|error| error.exit());
    // reqwest takes the process-wide provider. An error only means that one is installed already.
    let _installed = rustls::crypto::ring::default_provider().install_default();
    let ended = match command {
        Command::Demo(args) => run_server(demo::run(args)),
        Command::Manual(args) => manual::run(&args),
        Command::Serve(args) => run_server(serve::run(*args)),
        Command::Node(args) => run_server(node::run(*args)),
        Command::Gateway(args) => run_server(gateway::run(*args)),
        Command::LocalCluster(args) => run_server(local_cluster::run(*args)),
        Command::Restore(args) => run_server(restore::run(*args)),
        Command::Operator(command) => runtime(false)
            .and_then(|runtime| runtime.block_on(operator::run(*command, &connection))),
    };
    match ended {
        Ok(()) => Code::Ok.into(),
        Err(failure) => failure.report().into(),
    }
}

/// Treats an empty environment variable as unset, which is what templates mean by it.
fn ignore_empty_env(command: clap::Command) -> clap::Command {
    let command = command.mut_args(|arg| match arg.get_env().and_then(std::env::var_os) {
        Some(value) if value.is_empty() => arg.env(None),
        _ => arg,
    });
    command.mut_subcommands(ignore_empty_env)
}

fn run_server<E: Into<Failure>>(
    server: impl Future<Output = Result<(), E>>,
) -> Result<(), Failure> {
    runtime(true).and_then(|runtime| runtime.block_on(server).map_err(Into::into))
}

/// Many threads for the server; one is enough for a command.
fn runtime(server: bool) -> Result<tokio::runtime::Runtime, Failure> {
    let mut builder = if server {
        tokio::runtime::Builder::new_multi_thread()
    } else {
        tokio::runtime::Builder::new_current_thread()
    };
    builder
        .enable_all()
        .build()
        .map_err(|e| Failure::new(Code::Failed, format!("cannot start the async runtime: {e}")))
}
