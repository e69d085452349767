//! `muster-loadtest`: simulated supervisors from the command line.

mod bare;
mod cli;
mod launch;
mod regions;
mod run;

use std::process::ExitCode;

use anyhow::Context;
use clap::{CommandFactory, Parser};
use muster_loadtest::bench::{self, Outcome, Plan};

use cli::{Cli, Command};

/// With glibc's allocator, a tenth of a large fleet's CPU goes into allocation.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

#[tokio::main]
async fn main() -> ExitCode {
    tracing_subscriber::fmt()
        .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
        .with_writer(std::io::stderr)
        .init();
    let outcome = match Cli::parse().command {
        Command::Run(args) => Box::pin(run::run(*args)).await,
        Command::Scenario(command) => return exit_code(Box::pin(launch::scenario(&command)).await),
        Command::Regions(options) => Box::pin(regions::run(&options)).await,
        Command::Report(args) => return exit_code(launch::report(&args)),
        Command::BenchIdle(args) => {
            bench(args.bench.plan(), |plan| bench::idle(plan, args.interval)).await
        }
        Command::BenchRegister(args) => bench(args.plan(), bench::register).await,
        Command::BenchChange(args) => bench(args.plan(), bench::change).await,
        Command::BenchMetrics(args) => {
            bench(args.bench.plan(), |plan| {
                let pipelines = match args.counts {
                    true => muster_loadtest::telemetry::Pipelines::typical_counted(),
                    false => muster_loadtest::telemetry::Pipelines::typical(),
                };
                bench::metrics(plan, args.interval, pipelines, args.errors)
            })
            .await
        }
        Command::BareServer(args) => bare::run(args).await,
        Command::Completion { shell } => {
            clap_complete::generate(
                shell,
                &mut Cli::command(),
                "muster-loadtest",
                &mut std::io::stdout(),
            );
            Ok(())
        }
        Command::Manual { man_dir } => std::fs::create_dir_all(&man_dir)
            .and_then(|()| clap_mangen::generate_to(Cli::command(), &man_dir))
            .with_context(|| format!("cannot write man pages to {}", man_dir.display())),
    };
    exit_code(outcome.map(|()| ExitCode::SUCCESS))
}

fn exit_code(outcome: anyhow::Result<ExitCode>) -> ExitCode {
    outcome.unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::FAILURE
    })
}

async fn bench<F>(plan: anyhow::Result<Plan>, measure: impl FnOnce(Plan) -> F) -> anyhow::Result<()>
where
    F: Future<Output = Result<Outcome, bench::Error>>,
{
    eprintln!("pid {}", std::process::id());
    let outcome = Box::pin(measure(plan?)).await?;
    println!("{}", serde_json::to_string_pretty(&outcome)?);
    Ok(())
}
