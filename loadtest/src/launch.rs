//! `muster-loadtest scenario` and `report`: starts the workers, watches the server and writes the report.
//!
//! A worker is this program again, with `--worker`. It writes its results to stdout, and stops early when its stdin closes.

use std::io::Write;
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::time::{Duration, SystemTime};

use anyhow::{Context, ensure};
use futures::future::join_all;
use muster_loadtest::fleet::Fleet;
use muster_loadtest::report::scenario as render;
use muster_loadtest::scenario::command::{self, CommandResult};
use muster_loadtest::scenario::monitor::{Probe, Source};
use muster_loadtest::scenario::verdict::Verdict;
use muster_loadtest::scenario::{Clock, Plan, Results, worker};
use muster_loadtest::transport;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::cli::scenario::{Common, Output, ReportArgs, ScenarioCommand};
use crate::run;

const BAD_OPTION: u8 = 2;
const FAILED_CHECK: u8 = 3;
/// Time for the workers to start before the plan does.
const HEAD_START: Duration = Duration::from_millis(500);
const REPAIR_TIMEOUT: Duration = Duration::from_mins(5);

pub async fn scenario(args: &ScenarioCommand) -> anyhow::Result<ExitCode> {
    let common = args.common();
    if let (Some(index), Some(start)) = (common.worker, common.start_at) {
        return work(args, &args.plan(start)?, index).await;
    }
    if let Err(error) = check_options(args) {
        eprintln!("error: {error:#}");
        return Ok(ExitCode::from(BAD_OPTION));
    }
    let probes = probes(common).await?;
    let start = common.start_at.unwrap_or(SystemTime::now() + HEAD_START);
    let plan = args.plan(start)?;
    let results = Box::pin(coordinate(args, &plan, start, probes)).await?;
    if plan.shards == 1 {
        return conclude(&results, &common.output);
    }
    write(common.output.json.as_deref(), || {
        Ok(serde_json::to_string(&results)?)
    })?;
    eprintln!(
        "This shard is done. For the verdict, run `muster-loadtest report` on the files of all shards."
    );
    Ok(ExitCode::SUCCESS)
}

fn check_options(args: &ScenarioCommand) -> anyhow::Result<()> {
    let (common, now) = (args.common(), SystemTime::now());
    args.plan(now)?;
    ensure!(
        common.start_at.is_none_or(|start| start > now),
        "--start-at is in the past: give a later time, in UTC"
    );
    for path in [&common.output.json, &common.output.html]
        .into_iter()
        .flatten()
    {
        let directory = path
            .parent()
            .filter(|parent| !parent.as_os_str().is_empty());
        ensure!(
            directory.is_none_or(Path::is_dir) && !path.is_dir(),
            "cannot write {}: name a file in an existing directory",
            path.display()
        );
    }
    Ok(())
}

pub fn report(args: &ReportArgs) -> anyhow::Result<ExitCode> {
    let mut merged: Option<Results> = None;
    for path in &args.files {
        let json =
            std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        let results: Results = serde_json::from_slice(&json).with_context(|| {
            format!(
                "{} was not written by `muster-loadtest scenario --json`",
                path.display()
            )
        })?;
        let merged = merged.get_or_insert_with(|| Results::new(results.plan.clone()));
        merged
            .merge(results)
            .with_context(|| format!("cannot merge {}", path.display()))?;
    }
    let merged = merged.context("no file is given")?;
    if let Some(shard) = merged.first_missing_shard() {
        anyhow::bail!(
            "shard {shard}/{} is missing: give the file of every shard",
            merged.plan.shards
        );
    }
    conclude(&merged, &args.output)
}

fn conclude(results: &Results, output: &Output) -> anyhow::Result<ExitCode> {
    #[derive(Serialize)]
    struct Judged<'a> {
        verdict: &'a Verdict,
        #[serde(flatten)]
        results: &'a Results,
    }
    let verdict = &Verdict::of(results);
    println!("{}", render::text(results, verdict));
    write(output.json.as_deref(), || {
        Ok(serde_json::to_string(&Judged { verdict, results })?)
    })?;
    write(output.html.as_deref(), || {
        Ok(render::html(results, verdict))
    })?;
    Ok(if verdict.passed {
        ExitCode::SUCCESS
    } else {
        FAILED_CHECK.into()
    })
}

fn write(path: Option<&Path>, text: impl FnOnce() -> anyhow::Result<String>) -> anyhow::Result<()> {
    let Some(path) = path else { return Ok(()) };
    std::fs::write(path, text()?).with_context(|| format!("cannot write {}", path.display()))
}

/// Reads each probe once, so that a mistake shows before the run.
async fn probes(common: &Common) -> anyhow::Result<Vec<(Probe, Source)>> {
    let tls = transport::tls(common.fleet.ca.as_deref())?;
    let processes = common
        .pid
        .iter()
        .map(|(name, pid)| Ok((name, Probe::Process(*pid))));
    let endpoints = common.metrics.iter().map(|url| {
        Probe::metrics(
            url,
            common.metrics_token.clone(),
            tls.clone(),
            common.fleet.allow_remote,
        )
        .map(|probe| (url, probe))
    });
    let mut probes = Vec::new();
    for named in processes.chain(endpoints) {
        let (name, probe) = named?;
        probe
            .read()
            .await
            .with_context(|| format!("cannot read {name}"))?;
        probes.push((
            probe,
            Source {
                name: name.clone(),
                ..Source::default()
            },
        ));
    }
    Ok(probes)
}

async fn coordinate(
    args: &ScenarioCommand,
    plan: &Plan,
    start: SystemTime,
    mut probes: Vec<(Probe, Source)>,
) -> anyhow::Result<Results> {
    let (common, clock) = (args.common(), plan.clock());
    // Cancelled by a signal or by a worker's failure.
    let interrupt = &CancellationToken::new();
    let (mut sigint, mut sigterm) = (
        signal(SignalKind::interrupt())?,
        signal(SignalKind::terminate())?,
    );
    let mut workers = Vec::new();
    for index in 0..common.processes {
        let child = spawn_worker(common, start, index).context("cannot start a worker process")?;
        let name = format!("load generator {}.{}", common.shard_number(), index + 1);
        let source = Source {
            name,
            generator: true,
            ..Source::default()
        };
        probes.extend(child.id().map(|pid| (Probe::Process(pid), source)));
        workers.push(child);
    }
    let collecting = join_all(workers.iter_mut().map(|child| async {
        collect(child, interrupt)
            .await
            .inspect_err(|_| interrupt.cancel())
    }));
    let watching = join_all(
        probes
            .iter_mut()
            .map(|(probe, source)| probe.watch(plan, clock, source)),
    );
    let running = async {
        tokio::join!(
            collecting,
            run_commands(args, plan, clock, interrupt),
            interrupt.run_until_cancelled(watching),
            interrupt.run_until_cancelled(show_progress(plan, clock)),
        )
    };
    let (parts, commands, ..) = {
        tokio::pin!(running);
        loop {
            tokio::select! {
                done = &mut running => break done,
                _ = sigint.recv() => interrupt.cancel(),
                _ = sigterm.recv() => interrupt.cancel(),
            }
        }
    };
    let mut results = Results {
        shards: vec![common.shard_number()],
        command_lines: vec![run::command()],
        sources: probes.into_iter().map(|(_, source)| source).collect(),
        commands,
        ..Results::new(plan.clone())
    };
    // Closing their stdin lets the workers end.
    join_all(workers.iter_mut().map(Child::wait)).await;
    for part in parts {
        results.merge(part?)?;
    }
    Ok(results)
}

fn spawn_worker(common: &Common, start: SystemTime, index: u16) -> std::io::Result<Child> {
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(std::env::args_os().skip(1))
        .arg(format!("--worker={index}"));
    if common.start_at.is_none() {
        command.arg(format!(
            "--start-at={}",
            humantime::format_rfc3339_nanos(start)
        ));
    }
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        let cores = std::thread::available_parallelism()?.get();
        command.env(
            "TOKIO_WORKER_THREADS",
            cores.div_ceil(common.processes.into()).to_string(),
        );
    }
    // In a process group of its own, Ctrl-C reaches a worker only through its stdin.
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
}

/// Reads the line with a worker's results. The worker keeps running, so that the last reading of it succeeds.
async fn collect(child: &mut Child, interrupt: &CancellationToken) -> anyhow::Result<Results> {
    let mut stdout = child.stdout.take().context("the worker has no stdout")?;
    let mut line = Vec::new();
    while line.last() != Some(&b'\n') {
        tokio::select! {
            read = stdout.read_buf(&mut line) => if read? == 0 {
                anyhow::bail!("a worker process ended without results ({})", child.wait().await?);
            },
            () = interrupt.cancelled(), if child.stdin.is_some() => drop(child.stdin.take()),
        }
    }
    let results: Result<Results, String> =
        serde_json::from_slice(&line).context("cannot read a worker's results")?;
    results.map_err(anyhow::Error::msg)
}

async fn run_commands(
    args: &ScenarioCommand,
    plan: &Plan,
    clock: Clock,
    interrupt: &CancellationToken,
) -> Vec<CommandResult> {
    let (option, first, repair) = match args {
        ScenarioCommand::Rollout {
            start_command: Some(start),
            ..
        } => ("--start-command", start, &None),
        ScenarioCommand::RegionLoss {
            lose_command: Some(lose),
            repair_command,
            ..
        } => ("--lose-command", lose, repair_command),
        _ => return Vec::new(),
    };
    if args.common().shard_number() != 1
        || interrupt
            .run_until_cancelled(clock.reach(plan.warm_up_ms()))
            .await
            .is_none()
    {
        return Vec::new();
    }
    let end_ms = plan.warm_up_ms() + plan.scenario.outage_ms().unwrap_or(plan.duration_ms);
    let end = || async {
        interrupt.run_until_cancelled(clock.reach(end_ms)).await;
    };
    let mut results = vec![command::run(option, first, end()).await];
    if let Some(repair) = repair {
        // After a failed loss there is nothing to measure, but it may have done a part of its work.
        if results[0].error.is_none() {
            end().await;
        }
        results.push(
            command::run(
                "--repair-command",
                repair,
                tokio::time::sleep(REPAIR_TIMEOUT),
            )
            .await,
        );
    }
    if results[0].error.is_some() {
        interrupt.cancel();
    }
    results
}

async fn show_progress(plan: &Plan, clock: Clock) {
    let bar = run::bar(Duration::from_millis(plan.total_ms()))
        .with_finish(indicatif::ProgressFinish::AndClear);
    for at_ms in std::iter::once(0).chain(plan.step_ends_ms()) {
        clock.reach(at_ms).await;
        bar.set_position(at_ms / 1000);
        bar.set_message(if at_ms < plan.warm_up_ms() {
            "warming up"
        } else {
            "measuring"
        });
        if at_ms == plan.warm_up_ms() {
            bar.suspend(|| eprintln!("The warm-up is over; measuring."));
        }
    }
}

pub fn raise_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(
        Resource::Nofile,
        Rlimit {
            current: limit.maximum,
            ..limit
        },
    ) {
        tracing::warn!(%error, "cannot raise the open file limit");
    }
}

async fn work(args: &ScenarioCommand, plan: &Plan, index: u16) -> anyhow::Result<ExitCode> {
    raise_file_limit();
    let (closed, stdin) = oneshot::channel::<()>();
    // Tokio's own stdin would keep the runtime from shutting down.
    std::thread::spawn(move || {
        let _until_closed = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        drop(closed);
    });
    let stdin = futures::FutureExt::shared(futures::FutureExt::map(stdin, drop));
    let configs = args.common().fleets(plan, index)?;
    let (results, fleets) = match worker::run(plan, configs, &args.churn(plan), stdin.clone()).await
    {
        Ok((results, fleets)) => (Ok(results), fleets),
        Err(error) => (Err(format!("{:#}", anyhow::Error::from(error))), Vec::new()),
    };
    writeln!(std::io::stdout(), "{}", serde_json::to_string(&results)?)?;
    // The load stays until the other workers have finished, too.
    stdin.await;
    join_all(fleets.into_iter().map(Fleet::stop)).await;
    Ok(ExitCode::SUCCESS)
}
