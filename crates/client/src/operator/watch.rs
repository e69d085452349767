//! Follows a rollout: redrawn on a terminal, appended lines elsewhere, objects for programs.
//!
//! A stream that breaks is opened again; the rollout does not notice who watches.

use std::io::IsTerminal;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use proto::api::{Rollout, RolloutState, WatchRolloutRequest};
use tokio::time::Instant;
use tonic::Status;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Rollouts};
use crate::operator::diagnose::http_status;
use crate::operator::names;
use crate::operator::rollout::{self, Until};
use crate::output::{Output, notice, now_ms};
use crate::render::beside::commands::{asks, controlled_by, undo};
use crate::render::text::{clean, timestamp};
use crate::render::{Style, beside, frame, progress, rollout as render};

/// A watch ends when its stream has failed for this long without a message in between.
const GONE_MAX: Duration = Duration::from_secs(60);
/// Pause before the stream is opened again.
pub(super) const REOPEN: Duration = Duration::from_secs(1);
/// After this much silence, piped output reports the waves that have not ended. It is longer than the default plan's soaks,
/// and shorter than the ten minutes after which some CI systems end a silent job.
const REPORT_EVERY: Duration = Duration::from_secs(7 * 60);

/// Follows `watched` until it ends, as `until` understands it.
pub async fn run(
    watched: Rollout,
    until: Until,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    run_beside(watched, until, client, out, async |_| {}).await
}

/// As [`run`]. Meanwhile `beside` runs, and can print lines between the updates.
pub async fn run_beside(
    watched: Rollout,
    until: Until,
    client: &Client,
    out: Output,
    beside: impl AsyncFnOnce(Notes),
) -> Result<(), Failure> {
    let last = to_end(watched, until, client, out, beside).await?;
    verdict(&last)?;
    super::leaks::check_completed(&last, client, out).await?;
    super::secrets::check_completed(&last, client).await?;
    check_returned(&last, client, out).await
}

/// As [`run`], for a rollout that is meant to end rolled back.
pub async fn rollback(
    watched: Rollout,
    until: Until,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let last = to_end(watched, until, client, out, async |_| {}).await?;
    if !matches!(
        last.rollout_state(),
        RolloutState::RolledBack | RolloutState::Aborted
    ) {
        verdict(&last)?;
    }
    // A rollback that had already ended was not watched, and only a watch or a read counts the agents.
    check_returned(&rollout::read(client, &last.id).await?, client, out).await
}

/// Fails if agents may still run the revision that a rollout has taken back.
async fn check_returned(last: &Rollout, client: &Client, out: Output) -> Result<(), Failure> {
    if last.remaining.is_none() {
        return Ok(());
    }
    let mut style = out.style();
    names::lookup_into(&mut style.names, render::examples(last), client).await;
    let message = beside::remaining(last, &style).unwrap_or_default();
    let hint = "see why with `muster agents get AGENT`";
    Err(Failure::new(Code::NotCompleted, message).hint(hint))
}

async fn to_end(
    watched: Rollout,
    until: Until,
    client: &Client,
    out: Output,
    beside: impl AsyncFnOnce(Notes),
) -> Result<Rollout, Failure> {
    let id = watched.id.clone();
    let mut screen = Screen::new(out);
    let timeout = until.timeout.filter(|_| !is_over(&watched, until.follow));
    let notes = screen.notes();
    let beside = async {
        beside(notes).await;
        std::future::pending().await
    };
    let followed = tokio::select! {
        never = beside => never,
        ended = follow(watched, until.follow, client, &mut screen) => ended,
        () = after(timeout) => Err(left(&id, Code::NotCompleted, "did not end before the timeout")),
        _ = tokio::signal::ctrl_c() => Err(left(&id, Code::Interrupted, "is no longer watched")),
    };
    screen.close();
    let last = followed.inspect_err(|_| screen.report_unfinished())?;
    if matches!(screen, Screen::Live(..)) {
        rollout::show(&last, client, out).await?;
    }
    Ok(last)
}

async fn follow(
    mut now: Rollout,
    through_halts: bool,
    client: &Client,
    screen: &mut Screen,
) -> Result<Rollout, Failure> {
    let request = WatchRolloutRequest { id: now.id.clone() };
    screen.update(&now, client).await?;
    let mut rollouts = client.service::<Rollouts>();
    let mut retries = Retries::default();
    while !is_over(&now, through_halts) {
        let token = client.token();
        let ended = match rollouts.watch_rollout(request.clone()).await {
            Ok(stream) => {
                let mut stream = stream.into_inner();
                loop {
                    let next = match stream.message().await {
                        Ok(Some(next)) => next,
                        Ok(None) => break Status::unavailable("the server closed the watch"),
                        Err(status) => break status,
                    };
                    retries.received();
                    // A new stream starts with the current state, and a quiet one repeats it.
                    if next != now || screen.report_is_due() {
                        screen.update(&next, client).await?;
                        now = next;
                    }
                    if is_over(&now, through_halts) {
                        return Ok(now);
                    }
                }
            }
            Err(status) => status,
        };
        match retries.after(&ended, Instant::now()) {
            Next::Reopen { first: true } => screen
                .notes()
                .print("connection to the server lost, retrying"),
            Next::Reopen { first: false } => {}
            Next::Renew if client.await_renewal(&token).await? => {}
            Next::Renew | Next::Stop => return Err(stopped(&now.id, &ended, client)),
        }
        tokio::time::sleep(REOPEN).await;
    }
    Ok(now)
}

fn stopped(id: &str, status: &Status, client: &Client) -> Failure {
    let failure = client.failure(&format!("watch rollout {id}"), status);
    let again = format!("the rollout continues; watch it again: muster rollout watch {id}");
    match status.code() {
        tonic::Code::Unauthenticated if !client.is_signed_in() => failure.hint(format!(
            "{again}\nto outlast a short-lived token, use --token-command, or keep the file of --token-file current"
        )),
        _ if failure.code() == Code::Unreachable => failure.hint(again),
        _ => failure,
    }
}

/// Decides what follows the end of a stream.
#[derive(Default)]
pub(super) struct Retries {
    has_received: bool,
    /// The first failure since the last message. The silence before it does not count.
    failing_since: Option<Instant>,
    /// Whether the last stream was the first with a new token.
    just_renewed: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    Reopen { first: bool },
    Renew,
    Stop,
}

impl Retries {
    pub(super) fn received(&mut self) {
        *self = Retries {
            has_received: true,
            ..Retries::default()
        };
    }

    pub(super) fn after(&mut self, ended: &Status, now: Instant) -> Next {
        use tonic::Code::*;
        let just_renewed = std::mem::take(&mut self.just_renewed);
        let is_temporary = match ended.code() {
            Unauthenticated if just_renewed => false,
            Unauthenticated => {
                self.just_renewed = true;
                return Next::Renew;
            }
            // A stream that a load balancer resets ends as `Internal`.
            Unavailable | Unknown | Cancelled | DeadlineExceeded | Internal => true,
            // The server may still count the broken stream against the caller's limit.
            ResourceExhausted => self.has_received,
            // Some proxies respond with 404 while no backend is ready.
            Unimplemented => http_status(ended).is_some(),
            _ => false,
        };
        let first = self.failing_since.is_none();
        let since = *self.failing_since.get_or_insert(now);
        match is_temporary && now.duration_since(since) <= GONE_MAX {
            true => Next::Reopen { first },
            false => Next::Stop,
        }
    }
}

/// Where the figures go.
enum Screen {
    /// Redrawn in place, on stderr.
    Live(ProgressBar, Style),
    /// Lines for what changed, on stdout.
    Lines {
        out: Output,
        style: Style,
        before: Box<Option<Rollout>>,
        printed: Instant,
    },
    /// One object for each update, on stdout.
    Items(Output),
}

/// Prints lines to stderr, above a display that is redrawn in place.
pub struct Notes(Option<ProgressBar>);

impl Notes {
    pub fn print(&self, note: &str) {
        match &self.0 {
            Some(bar) => bar.println(note),
            None => notice(note),
        }
    }
}

// === impl Screen ===

impl Screen {
    fn new(out: Output) -> Self {
        if out.is_machine_readable() {
            return Screen::Items(out);
        }
        if !(std::io::stdout().is_terminal() && std::io::stderr().is_terminal()) {
            return Screen::Lines {
                out,
                style: out.style(),
                before: Box::new(None),
                printed: Instant::now(),
            };
        }
        let bar = ProgressBar::new_spinner();
        bar.set_style(
            ProgressStyle::with_template("{msg}")
                .unwrap_or_else(|_| ProgressStyle::default_spinner()),
        );
        Screen::Live(bar, out.style())
    }

    async fn update(&mut self, now: &Rollout, client: &Client) -> Result<(), Failure> {
        if let Screen::Live(_, style) | Screen::Lines { style, .. } = self {
            names::lookup_into(&mut style.names, render::examples(now), client).await;
        }
        match self {
            Screen::Live(bar, style) => {
                style.now_ms = now_ms();
                bar.set_message(frame::frame(now, style));
                Ok(())
            }
            Screen::Lines {
                out,
                style,
                before,
                printed,
            } => {
                let stamp = timestamp(now_ms());
                let mut lines = progress::lines(before.as_ref().as_ref(), now, style);
                if lines.is_empty() && printed.elapsed() >= REPORT_EVERY {
                    lines = progress::in_progress(now);
                }
                for line in lines {
                    *printed = Instant::now();
                    out.text(&format!("{stamp} {line}"))?;
                }
                **before = Some(now.clone());
                Ok(())
            }
            Screen::Items(out) => out.item(now),
        }
    }

    /// Ends the log of a watch that stops early with the last known status.
    fn report_unfinished(&self) {
        if let Screen::Lines { before, .. } = self
            && let Some(last) = &**before
        {
            progress::in_progress(last).into_iter().for_each(notice);
        }
    }

    fn report_is_due(&self) -> bool {
        matches!(self, Screen::Lines { printed, .. } if printed.elapsed() >= REPORT_EVERY)
    }

    fn notes(&self) -> Notes {
        match self {
            Screen::Live(bar, _) => Notes(Some(bar.clone())),
            Screen::Lines { .. } | Screen::Items(_) => Notes(None),
        }
    }

    fn close(&self) {
        if let Screen::Live(bar, _) = self {
            bar.finish_and_clear();
        }
    }
}

/// Whether nothing more will happen: it ended, it asks, or it halted and is not rolling back by itself.
fn is_over(rollout: &Rollout, through_halts: bool) -> bool {
    use RolloutState::{Aborted, Completed, Halted, RolledBack, Superseded};
    match rollout.rollout_state() {
        Completed | RolledBack | Aborted | Superseded => true,
        Halted => !through_halts && rollout.rolling_back.is_empty(),
        _ if asks(rollout) => !through_halts,
        // A newer server may have other final states.
        _ => rollout.ended_ms != 0,
    }
}

fn verdict(last: &Rollout) -> Result<(), Failure> {
    if last.rollout_state() == RolloutState::Completed {
        return Ok(());
    }
    let (id, family) = (clean(&last.id), clean(&last.family));
    let lead = clean(controlled_by(last));
    if asks(last) {
        let undo = clean(&undo(last));
        let message = format!(
            "rollout {id} of {family} has paused for a difference that the change does not explain"
        );
        return Err(Failure::new(Code::NotCompleted, message).hint(format!(
            "go on: muster rollout promote {lead}\nundo:  muster {undo}"
        )));
    }

    let failure = Failure::new(
        Code::NotCompleted,
        format!(
            "rollout {id} of {family} is {}",
            render::state_and_cause(last)
        ),
    );
    Err(match last.rollout_state() {
        RolloutState::Halted => failure.hint(format!(
            "details: muster rollout get {id}\nresume:  muster rollout resume {lead}\nundo:    muster {}",
            clean(&undo(last))
        )),
        RolloutState::RolledBack => failure.hint(format!("its checks and the collectors' errors: muster rollout get {id}")),
        _ => failure,
    })
}

fn left(id: &str, code: Code, why: &str) -> Failure {
    Failure::new(
        code,
        format!("rollout {id} {why}; it continues on the server"),
    )
    .hint(format!("watch it again: muster rollout watch {id}"))
}

async fn after(timeout: Option<Duration>) {
    match timeout {
        Some(timeout) => tokio::time::sleep(timeout).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rollout(state: RolloutState) -> Rollout {
        Rollout {
            id: "r1".into(),
            family: "f".into(),
            rollout_state: state.into(),
            ..Default::default()
        }
    }

    #[test]
    fn a_question_ends_a_wait_and_another_pause_does_not() {
        let mut paused = rollout(RolloutState::Paused);
        assert!(!is_over(&paused, false));

        let detail = "Source otlp fell".to_owned();
        paused.causes = vec![fleet::reasons::Cause::Unexplained { detail }.into()];
        assert!(is_over(&paused, false) && !is_over(&paused, true));
        assert_eq!(verdict(&paused).unwrap_err().code(), Code::NotCompleted);
    }

    #[test]
    fn the_time_limit_counts_from_the_first_failure_after_a_message() {
        let (mut retries, start) = (Retries::default(), Instant::now());
        let lost = Status::unavailable("lost");
        for quiet_s in [3600, 7200] {
            retries.received();
            let mut fail = |s: u64| retries.after(&lost, start + Duration::from_secs(quiet_s + s));
            assert_eq!(fail(0), Next::Reopen { first: true });
            assert_eq!(fail(60), Next::Reopen { first: false });
            assert_eq!(fail(61), Next::Stop);
        }
    }

    #[test]
    fn what_a_proxy_does_to_a_stream_is_retried_and_a_refusal_is_not() {
        let no_backend = "grpc-status header missing, mapped from HTTP status code 404";
        for (status, is_retried) in [
            (Status::internal("h2 protocol error"), true),
            (Status::deadline_exceeded("stream timeout"), true),
            (Status::unimplemented(no_backend), true),
            (Status::resource_exhausted("too many watches"), true),
            (Status::unimplemented("no such method"), false),
            (Status::permission_denied("another team's"), false),
            (Status::not_found("no such rollout"), false),
        ] {
            let mut retries = Retries::default();
            retries.received();
            let next = retries.after(&status, Instant::now());
            assert_eq!(next != Next::Stop, is_retried, "{status}");
        }
        let full = Status::resource_exhausted("too many watches");
        assert_eq!(Retries::default().after(&full, Instant::now()), Next::Stop);
    }

    #[test]
    fn a_token_is_renewed_again_only_after_the_new_one_worked() {
        let (mut retries, now) = (Retries::default(), Instant::now());
        let expired = Status::unauthenticated("expired");
        assert_eq!(retries.after(&expired, now), Next::Renew);
        retries.received();
        assert_eq!(retries.after(&expired, now), Next::Renew);
        assert_eq!(retries.after(&expired, now), Next::Stop);
    }

    #[test]
    fn only_completion_is_success() {
        assert!(verdict(&rollout(RolloutState::Completed)).is_ok());
        use RolloutState::{Aborted, Halted, RolledBack, Superseded};
        for state in [Halted, RolledBack, Aborted, Superseded] {
            assert_eq!(
                verdict(&rollout(state)).unwrap_err().code(),
                Code::NotCompleted,
                "{state:?}"
            );
        }
    }

    #[test]
    fn halt_ends_a_watch_unless_it_follows_or_rolls_back_by_itself() {
        assert!(is_over(&rollout(RolloutState::Halted), false));
        assert!(!is_over(&rollout(RolloutState::Halted), true));
        assert!(!is_over(
            &Rollout {
                rolling_back: "wave 1 of agent".into(),
                ..rollout(RolloutState::Halted)
            },
            false
        ));
        assert!(!is_over(&rollout(RolloutState::Paused), false));
        assert!(!is_over(&rollout(RolloutState::RollingBack), false));
        assert!(!is_over(&rollout(RolloutState::AwaitingApproval), false));
    }
}
