//! The `muster` binary. The crate `client` has the operator commands; the feature `server` adds the control plane.

mod args;
#[cfg(feature = "server")]
mod demo;
mod help;
mod manual;
#[cfg(feature = "server")]
mod observe;
#[cfg(feature = "server")]
mod server;
mod spellings;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{ArgMatches, CommandFactory, FromArgMatches};
use client::exit::{Code, Failure};
use client::operator::backup::ReadDataDir;
use client::operator::families;
use tokio::runtime::Builder;

use args::{Cli, Command};

/// Unlike glibc's allocator, it returns memory to the system after a burst of registrations.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

const READ_DATA_DIR: Option<ReadDataDir> = cfg_select! {
    feature = "server" => Some(server::restore::read_data_dir),
    _ => None,
};

const VERSION: &str = env!("MUSTER_BUILD_VERSION");

fn main() -> ExitCode {
    // reqwest needs a process-wide TLS crypto provider. An error only means that one is already installed.
    let _installed = rustls::crypto::ring::default_provider().install_default();

    match run() {
        Ok(()) => Code::Ok.into(),
        Err(failure) => failure.report().into(),
    }
}

/// Exits for `--help`, and for a command line that is not valid.
fn parse(root: clap::Command, words: &[OsString]) -> (Cli, ArgMatches) {
    let matches = root.get_matches_from(words);
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    (cli, matches)
}

fn run() -> Result<(), Failure> {
    let root = ignore_empty_env(help::grouped(Cli::command().version(VERSION)));
    let words = spellings::translate(&root, std::env::args_os().collect())?;
    let (mut cli, mut matches) = parse(spellings::with_family_prefix(root.clone()), &words);

    // For a family that is named `family`, `--family family/ROLE` keeps its meaning.
    if spellings::may_name_a_role(&matches) {
        let connection = cli.connection.clone().with_sources(&matches);
        let exists = async { Ok(families::exists("family", &connection).await) };
        if block_on(Builder::new_current_thread(), exists)? {
            (cli, matches) = parse(root, &words);
        }
    }
    dispatch(cli, &matches)
}

fn dispatch(cli: Cli, matches: &ArgMatches) -> Result<(), Failure> {
    let connection = cli.connection.with_sources(matches);
    let subcommands = std::iter::successors(matches.subcommand(), |(_, it)| it.subcommand());
    let names: Vec<&str> = subcommands.map(|(name, _)| name).collect();
    connection.output.check(&names)?;
    match cli.command {
        #[cfg(feature = "server")]
        Command::Server(command) => block_on(Builder::new_multi_thread(), run_server(command)),
        Command::Operator(command) => block_on(
            Builder::new_current_thread(),
            client::operator::run(*command, &connection, READ_DATA_DIR),
        ),
        Command::Version(args) => block_on(
            Builder::new_current_thread(),
            client::operator::version::run(args, VERSION, &connection),
        ),
        Command::Completion { shell } => manual::completion(shell, Cli::command()),
        Command::Manual(args) => manual::run(&args, Cli::command()),
    }
}

/// Treats an empty environment variable as unset, because Helm and Compose templates often produce empty ones.
fn ignore_empty_env(command: clap::Command) -> clap::Command {
    let command = command.mut_args(|arg| match arg.get_env().and_then(std::env::var_os) {
        Some(value) if value.is_empty() => arg.env(None),
        _ => arg,
    });
    command.mut_subcommands(ignore_empty_env)
}

#[cfg(feature = "server")]
async fn run_server(command: args::ServerCommand) -> Result<(), Failure> {
    use args::ServerCommand::*;
    match command {
        Demo(args) => demo::run(args).await?,
        Serve(args) => server::serve::run(*args).await?,
        Node(args) => server::node::run(*args).await?,
        Gateway(args) => server::gateway::run(*args).await?,
        LocalCluster(args) => server::local_cluster::run(*args).await?,
        Restore(args) => server::restore::run(*args).await?,
    }
    Ok(())
}

fn block_on<T>(
    mut runtime: Builder,
    run: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let runtime = runtime.enable_all().build();
    runtime
        .map_err(|e| Failure::new(Code::Failed, format!("cannot start the async runtime: {e}")))?
        .block_on(run)
}
