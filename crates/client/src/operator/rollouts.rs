//! `muster rollout`: starts, inspects and controls rollouts.

mod undo;

use clap::{Args, Subcommand};
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, Overlays, Rollouts, idempotency_key};
use crate::operator::list_watch::{self, WatchOption};
use crate::operator::rollout::{Until, read, show};
use crate::operator::tenants;
use crate::operator::{backlogs, certificate, start, watch};
use crate::output::{Output, notice, unreadable_warnings};
use crate::render::rollout as render;
use crate::render::text::clean;

const WATCH_EXAMPLES: &str = "\
On a terminal, the display updates in place. Otherwise each change prints one line (one object with
-o json). The command exits when the rollout ends or halts: with 0 if it completed, otherwise with
7. Use --follow to keep watching after a halt.

Examples:
  muster rollout watch pii-redaction
  muster rollout watch pii-redaction -o json | jq -c '.total'";

#[derive(Subcommand)]
pub enum Command {
    /// Preview a revision and start rolling it out
    #[command(after_help = start::EXAMPLES)]
    Start(start::StartArgs),
    /// Undo the last change of a family or overlay, open or completed
    #[command(after_help = undo::EXAMPLES)]
    Undo(undo::UndoArgs),
    /// Start a rollout that returns a family to an earlier revision
    #[command(hide = true, after_help = start::BACK_EXAMPLES)]
    Back(start::BackArgs),
    /// List rollouts, newest first
    #[command(
        alias = "ls",
        after_help = "Examples:\n  muster rollout list\n  muster rollout list --family pii-redaction --open --watch\n  muster rollout list --unreviewed"
    )]
    List {
        /// Only rollouts of this family or overlay/NAME
        #[arg(long, default_value = "", hide_default_value = true)]
        family: String,
        /// Only rollouts that have not ended
        #[arg(long)]
        open: bool,
        /// Only break-glass rollouts with a pending review
        #[arg(long)]
        unreviewed: bool,
        #[command(flatten)]
        watch: WatchOption,
    },
    /// Show one rollout: waves, counts, errors
    #[command(
        alias = "status",
        after_help = "Examples:\n  muster rollout get pii-redaction\n  muster rollout get pii-redaction -o json | jq .total"
    )]
    Get {
        /// Rollout ID, or a family or overlay/NAME for its active rollout (otherwise its newest)
        rollout: String,
    },
    /// Show whether records pass the sources, filters and backends that a rollout added
    #[command(after_help = "Example:\n  muster rollout result hosts")]
    Result {
        /// Rollout ID, or a family for its active rollout (otherwise its newest)
        rollout: String,
    },
    /// Follow a rollout until it ends
    #[command(after_help = WATCH_EXAMPLES)]
    Watch {
        /// Rollout ID, or a family or overlay/NAME for its active rollout (otherwise its newest)
        rollout: String,
        #[command(flatten)]
        until: Until,
    },
    /// Pause a rollout; no new offers are sent until it is resumed
    #[command(
        after_help = "To stop a rollback, or an overlay's rollout that has reached your family, use `muster rollout halt`.\n\nExample:\n  muster rollout pause pii-redaction --reason 'deploy freeze until Monday'"
    )]
    Pause(VerbArgs),
    /// Resume a paused or halted rollout
    #[command(
        after_help = "Example:\n  muster rollout resume pii-redaction --reason 'the full disk on web-7 was the cause'"
    )]
    Resume(ProceedArgs),
    /// Halt a rollout; the revision is offered to no more agents
    #[command(
        hide = true,
        after_help = "Example:\n  muster rollout halt pii-redaction --reason INC-4711"
    )]
    Halt(VerbArgs),
    /// Roll back an open rollout; its agents get the config they would have without it
    #[command(
        hide = true,
        after_help = "`muster rollout undo` does the same, and also works after the rollout has completed.\n\nExamples:\n  muster rollout rollback pii-redaction --reason INC-4711\n  muster rollout rollback pii-redaction --wait   # exits with 7 if an agent still runs the revision"
    )]
    Rollback(RollbackArgs),
    /// Leave families out of an overlay's open rollout, as named exceptions
    #[command(
        after_help = "A family whose rollout has begun is rolled back. The certificate lists each skipped family with the\nreason, and `muster compliance` lists its agents.\n\nExample:\n  muster rollout skip overlay/personal-data legacy --reason 'frozen until the audit ends'"
    )]
    Skip(SkipArgs),
    /// Let a rollout go on past a `promote` step, a manual approval or an unexplained difference
    #[command(
        after_help = "You can promote a rollout that you started. A wave that is promoted early still has to soak and\npass its other checks.\n\nIf the rollout has paused for a difference that the change does not explain, this accepts the\ndifference for its later waves too. `muster rollout get` shows the figures.\n\nExamples:\n  muster rollout promote pii-redaction --reason 'staging looks good'\n  muster rollout promote pii-redaction --wait\n  muster rollout promote pii-redaction --check sre-on-call"
    )]
    Promote(PromoteArgs),
    /// Pass a manual approval check so that the rollout can continue
    #[command(
        hide = true,
        after_help = "The same as `muster rollout promote --check`.\n\nExamples:\n  muster rollout pass pii-redaction\n  muster rollout pass pii-redaction --check platform --reason 'dashboards look good'"
    )]
    Pass(CheckArgs),
    /// Fail a manual approval check, which stops the rollout
    #[command(
        after_help = "Example:\n  muster rollout fail pii-redaction --reason 'cards in the logs of web-7'"
    )]
    Fail(CheckArgs),
    /// Record the review of a rollout started with --break-glass
    #[command(
        after_help = "You cannot review a rollout that you started. `muster rollout list --unreviewed` lists pending reviews.\n\nExample:\n  muster rollout review 01JD... --note 'looked at the diff and the dashboards, fine'"
    )]
    Review(ReviewArgs),
    /// Export and verify the signed convergence certificate of a completed rollout
    #[command(after_help = certificate::EXAMPLES)]
    Certificate(certificate::CertificateArgs),
    /// Verify a convergence certificate against a public key (offline)
    #[command(after_help = certificate::VERIFY_EXAMPLES)]
    Verify(certificate::VerifyArgs),
    /// Print the public key that verifies certificates
    #[command(
        after_help = "Examples:\n  muster rollout signing-key > signing-key.pem\n  muster rollout signing-key --rotate"
    )]
    SigningKey(certificate::KeyArgs),
}

#[derive(Args)]
pub struct CheckArgs {
    /// Rollout ID, or a family or overlay/NAME for its active rollout (otherwise its newest)
    rollout: String,
    /// Person or team that the plan's manual check names [default: the only pending check]
    #[arg(
        long,
        value_name = "WHO",
        default_value = "",
        hide_default_value = true
    )]
    check: String,
    /// Reason to show with the check and record in the audit log
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

#[derive(Args)]
pub struct SkipArgs {
    /// Rollout ID, or overlay/NAME for its open rollout
    rollout: String,
    /// Families to leave out
    #[arg(required = true, value_name = "FAMILY")]
    families: Vec<String>,
    /// Reason for the audit log and the certificate
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    reason: String,
}

#[derive(Args)]
pub struct ReviewArgs {
    /// Rollout ID, or a family or overlay/NAME for its active rollout (otherwise its newest)
    rollout: String,
    /// Review findings to store with the rollout and in the audit log
    #[arg(long, value_name = "TEXT")]
    note: String,
}

#[derive(Args)]
pub struct VerbArgs {
    /// Rollout ID, or a family or overlay/NAME for its active rollout (otherwise its newest)
    rollout: String,
    /// Reason to record in the audit log
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
    /// Accepted for scripts; this command does not ask for confirmation
    #[arg(short = 'y', long = "yes")]
    _yes: bool,
}

#[derive(Args)]
pub struct ProceedArgs {
    #[command(flatten)]
    verb: VerbArgs,
    /// Proceed without these unavailable regions (admins only)
    #[arg(
        long,
        value_name = "REGION",
        value_delimiter = ',',
        requires = "reason"
    )]
    without_region: Vec<String>,
}

#[derive(Args)]
pub struct RollbackArgs {
    #[command(flatten)]
    order: ProceedArgs,
    /// Follow the rollback until it ends; exit with 7 unless every agent has left the revision
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    until: Until,
}

#[derive(Args)]
pub struct PromoteArgs {
    #[command(flatten)]
    verb: VerbArgs,
    /// Give the manual approval that the plan asks of this person or team
    #[arg(long, value_name = "WHO", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    check: Option<String>,
    /// Watch the rollout until it ends; exits with 7 unless it completes
    #[arg(short, long)]
    wait: bool,
    #[command(flatten)]
    until: Until,
}

impl From<VerbArgs> for ProceedArgs {
    fn from(verb: VerbArgs) -> Self {
        ProceedArgs {
            verb,
            without_region: vec![],
        }
    }
}

#[derive(Clone, Copy, strum::Display)]
#[strum(serialize_all = "lowercase")]
enum Verb {
    Pause,
    Resume,
    Halt,
    #[strum(to_string = "roll back")]
    Rollback,
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::Start(args) => start::run(args, client, out).await,
        Command::Undo(args) => Box::pin(undo::run(args, client, out)).await,
        Command::Back(args) => start::back(args, client, out).await,
        Command::List {
            family,
            open,
            unreviewed,
            watch,
        } => {
            let request = api::ListRolloutsRequest {
                family,
                open_only: open,
                unreviewed,
                ..Default::default()
            };
            list(&request, watch, client, out).await
        }
        Command::Get { ref rollout } | Command::Result { ref rollout }
            if let Some(name) = tenants::named_in(rollout) =>
        {
            tenants::show(name, client, out).await
        }
        Command::Watch {
            ref rollout,
            ref until,
        } if let Some(name) = tenants::named_in(rollout) => {
            tenants::follow(name, until.timeout, client, out).await
        }
        Command::Get { rollout } => show(&read(client, &rollout).await?, client, out).await,
        Command::Result { rollout } => super::result::run(&rollout, client, out).await,
        Command::Watch { rollout, until } => {
            watch::run(read(client, &rollout).await?, until, client, out).await
        }
        Command::Pause(args) => verb(Verb::Pause, args.into(), client, out).await,
        Command::Resume(args) => verb(Verb::Resume, args, client, out).await,
        Command::Halt(args) => verb(Verb::Halt, args.into(), client, out).await,
        Command::Rollback(args) if args.wait => {
            // A retried job gets the result of the first one.
            let mut rollout = read(client, &args.order.verb.rollout).await?;
            if rollout.rollout_state() != api::RolloutState::RolledBack {
                rollout = order(Verb::Rollback, args.order, client).await?;
            }
            watch::rollback(rollout, args.until, client, out).await
        }
        Command::Rollback(RollbackArgs { order: args, .. }) => {
            verb(Verb::Rollback, args, client, out).await
        }
        Command::Skip(args) => skip(args, client, out).await,
        Command::Promote(args) => promote(args, client, out).await,
        Command::Pass(args) => show(&decide_check(args, true, client).await?, client, out).await,
        Command::Fail(args) => show(&decide_check(args, false, client).await?, client, out).await,
        Command::Certificate(args) => certificate::export(args, client, out).await,
        Command::Verify(args) => certificate::verify(&args, out),
        Command::SigningKey(args) => certificate::signing_key(args, client, out).await,
        Command::Review(args) => review(args, client, out).await,
    }
}

async fn list(
    request: &api::ListRolloutsRequest,
    watch: WatchOption,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let read = async || {
        client
            .call("list rollouts", Rollouts::list_rollouts, request)
            .await
    };
    let warnings = |list: &api::ListRolloutsResponse| {
        unreadable_warnings(list.rollouts.iter().flat_map(|it| &it.unreadable))
    };
    if watch.watch {
        return list_watch::run(read, warnings, out).await;
    }
    let response = read().await?;
    warnings(&response).into_iter().for_each(notice);
    out.list(&response, |response, style| {
        match response.rollouts.is_empty() {
            true if request.unreviewed => "no rollouts have a pending review\n".to_owned(),
            true if request.open_only => {
                "no open rollouts; `muster rollout list` shows all\n".to_owned()
            }
            _ => render::list(response, style),
        }
    })
}

async fn verb(verb: Verb, args: ProceedArgs, client: &Client, out: Output) -> Result<(), Failure> {
    show(&order(verb, args, client).await?, client, out).await
}

async fn order(verb: Verb, args: ProceedArgs, client: &Client) -> Result<api::Rollout, Failure> {
    let (without_regions, args) = (args.without_region, args.verb);
    let rollout = read(client, &args.rollout).await?;
    if matches!(verb, Verb::Rollback) {
        backlogs::warn_of_rollback(&rollout, |_| true, client).await;
    }
    let request = api::RolloutVerb {
        id: rollout.id,
        reason: args.reason,
        idempotency_key: idempotency_key(),
        without_regions,
    };
    let action = format!("{verb} rollout {}", args.rollout);
    let rpc = async |rollouts: &mut Rollouts, request: api::RolloutVerb| match verb {
        Verb::Pause => rollouts.pause_rollout(request).await,
        Verb::Resume => rollouts.resume_rollout(request).await,
        Verb::Halt => rollouts.halt_rollout(request).await,
        Verb::Rollback => rollouts.rollback_rollout(request).await,
    };
    client.call(&action, rpc, &request).await
}

async fn skip(args: SkipArgs, client: &Client, out: Output) -> Result<(), Failure> {
    if let Ok(rollout) = read(client, &args.rollout).await {
        backlogs::warn_of_rollback(&rollout, |it| args.families.contains(it), client).await;
    }
    let action = format!("skip families in rollout {}", args.rollout);
    let request = api::SkipFamiliesRequest {
        id: args.rollout,
        families: args.families,
        reason: args.reason,
        idempotency_key: idempotency_key(),
    };
    let call = client.call(&action, Overlays::skip_families, &request);
    show(&call.await?, client, out).await
}

async fn promote(args: PromoteArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let VerbArgs {
        rollout, reason, ..
    } = args.verb;
    let rollout = match args.check {
        Some(check) => {
            decide_check(
                CheckArgs {
                    rollout,
                    check,
                    reason,
                },
                true,
                client,
            )
            .await?
        }
        None => {
            let request = api::PromoteRolloutRequest {
                id: read(client, &rollout).await?.id,
                reason,
                idempotency_key: idempotency_key(),
            };
            let action = format!("promote rollout {rollout}");
            client
                .call(&action, Rollouts::promote_rollout, &request)
                .await?
        }
    };
    notice(format_args!("rollout {} promoted", clean(&rollout.id)));
    match args.wait {
        true => watch::run(rollout, args.until, client, out).await,
        false => show(&rollout, client, out).await,
    }
}

async fn decide_check(
    args: CheckArgs,
    pass: bool,
    client: &Client,
) -> Result<api::Rollout, Failure> {
    let request = api::AnswerCheckRequest {
        id: read(client, &args.rollout).await?.id,
        check: args.check,
        fail: !pass,
        reason: args.reason,
        idempotency_key: idempotency_key(),
    };
    let verb = if pass { "pass" } else { "fail" };
    let action = format!("{verb} a check of rollout {}", args.rollout);
    client.call(&action, Rollouts::answer_check, &request).await
}

async fn review(args: ReviewArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let request = api::ReviewRolloutRequest {
        id: read(client, &args.rollout).await?.id,
        note: args.note,
        idempotency_key: idempotency_key(),
    };
    let action = format!("review rollout {}", args.rollout);
    let call = client.call(&action, Rollouts::review_rollout, &request);
    show(&call.await?, client, out).await
}
