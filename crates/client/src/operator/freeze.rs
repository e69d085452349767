//! `muster freeze`: time windows in which no rollout wave may start.

use clap::{ArgGroup, Args, Subcommand};
use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Governance, idempotency_key};
use crate::operator::moment::{Ends, Point};
use crate::output::{Output, now_ms};
use crate::render::governance as render;

const SET_EXAMPLES: &str = "\
Open waves go on updating their agents. Rollbacks and urgent plans are exempt. Reusing a name
replaces that freeze. Times are in UTC: 14:02 (today), 2026-11-27 or 2026-11-27T18:00:00Z.

Examples:
  muster freeze set black-friday --from 2026-11-27 --until 2026-11-30 --reason 'sales week'
  muster freeze set incident --for 2h --family web --family db --reason INC-4711
  muster freeze set weekend --weekly 'Fri 16:00-Mon 08:00' --time-zone Europe/Berlin --reason 'no cover'";

#[derive(Subcommand)]
pub enum Command {
    /// Create or replace a freeze
    #[command(after_help = SET_EXAMPLES)]
    Set(SetArgs),
    /// End a freeze now
    #[command(after_help = "Example:\n  muster freeze end incident")]
    End {
        /// Name of the freeze
        name: String,
    },
    /// List active and scheduled freezes
    #[command(
        alias = "ls",
        after_help = "Examples:\n  muster freeze list\n  muster freeze list --past"
    )]
    List {
        /// Include freezes that have ended
        #[arg(long)]
        past: bool,
    },
}

#[derive(Args)]
#[command(
    mut_group("Ends", |group| group.required(false)),
    group(ArgGroup::new("extent").args(["until", "lasts", "weekly"]).required(true).multiple(true))
)]
pub struct SetArgs {
    /// Name of the freeze
    name: String,
    /// Reason for the freeze, shown on the rollouts it blocks
    #[arg(long)]
    reason: String,
    /// Start time, in UTC [default: now]
    #[arg(long, value_name = "TIME", value_parser = Point::parse)]
    from: Option<Point>,
    #[command(flatten)]
    ends: Option<Ends>,
    /// Hold only in this window of each week, e.g. 'Fri 16:00-Mon 08:00'; it needs no end
    #[arg(long, value_name = "WINDOW", value_parser = window, requires = "time_zone")]
    weekly: Option<(String, String)>,
    /// IANA time zone of --weekly, e.g. Europe/Berlin
    #[arg(long, value_name = "ZONE", requires = "weekly")]
    time_zone: Option<String>,
    /// Freeze only this family (repeatable) [default: all families]
    #[arg(long = "family", value_name = "FAMILY")]
    families: Vec<String>,
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::Set(args) => {
            let request = request(args, now_ms());
            let action = format!("set freeze {}", request.name);
            let call = client.call(&action, Governance::set_freeze, &request);
            let freeze = call.await?;
            if request.weekly.is_some() && freeze.weekly.is_none() {
                let name = &request.name;
                let message =
                    format!("the server has no weekly freezes, so freeze {name} holds all week");
                let hint =
                    format!("end it with `muster freeze end {name}`, and upgrade the server");
                return Err(Failure::new(Code::Failed, message).hint(hint));
            }
            let zone = request.weekly.map(|it| it.time_zone.to_uppercase());
            if let Some(zone @ ("EST" | "MST")) = zone.as_deref() {
                crate::output::notice(format!(
                    "warning: {zone} has no daylight saving time; for local time, use a name such as America/New_York"
                ));
            }
            out.show(&freeze, render::freeze)
        }
        Command::End { name } => {
            let action = format!("end freeze {name}");
            let request = api::EndFreezeRequest {
                name,
                idempotency_key: idempotency_key(),
            };
            let response = client
                .call(&action, Governance::end_freeze, &request)
                .await?;
            out.show(&response, render::freeze)
        }
        Command::List { past } => {
            let request = api::ListFreezesRequest {
                past,
                ..Default::default()
            };
            let call = client.call("list freezes", Governance::list_freezes, &request);
            out.list(&call.await?, |response, style| {
                render::freezes(response, past, style)
            })
        }
    }
}

/// The start and the end, which the server checks.
fn window(text: &str) -> Result<(String, String), &'static str> {
    let parts = text
        .split_once(['-', '–'])
        .or_else(|| text.split_once(" to "));
    let (start, end) = parts.ok_or("expected a start and an end, such as 'Fri 16:00-Mon 08:00'")?;
    Ok((start.trim().to_owned(), end.trim().to_owned()))
}

fn request(args: SetArgs, now_ms: u64) -> api::SetFreezeRequest {
    let from_ms = args.from.map_or(0, |from| from.at_ms(now_ms));
    let start_ms = if from_ms == 0 { now_ms } else { from_ms };
    api::SetFreezeRequest {
        name: args.name,
        reason: args.reason,
        from_ms,
        until_ms: args.ends.map_or(0, |ends| ends.at_ms(start_ms, now_ms)),
        weekly: args.weekly.map(|(start, end)| api::WeeklyWindow {
            start,
            end,
            time_zone: args.time_zone.unwrap_or_default(),
        }),
        families: args.families,
        idempotency_key: idempotency_key(),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: SetArgs,
    }

    const NOON: u64 = 1_788_264_000_000; // 2026-09-01T12:00:00Z

    fn parse(options: &str) -> Option<api::SetFreezeRequest> {
        let line = format!("set sales --reason r {options}");
        let parsed = Line::try_parse_from(line.split_whitespace()).ok()?;
        Some(request(parsed.args, NOON))
    }

    #[test]
    fn freeze_ends_at_a_time_or_after_a_duration() {
        let window = |options| parse(options).map(|request| (request.from_ms, request.until_ms));
        assert_eq!(window("--for 2h"), Some((0, NOON + 7_200_000)));
        assert_eq!(
            window("--from 13:00 --for 2h"),
            Some((NOON + 3_600_000, NOON + 3 * 3_600_000))
        );
        assert_eq!(window("--until 14:02"), Some((0, NOON + 7_320_000)));
    }

    #[test]
    fn freeze_needs_exactly_one_valid_end() {
        for refused in ["", "--for 2h --until 14:02", "--until 2h", "--for 14:02"] {
            assert!(parse(refused).is_none(), "{refused}");
        }
    }

    #[test]
    fn freeze_is_for_all_families_unless_some_are_named() {
        assert!(parse("--for 2h").unwrap().families.is_empty());
        assert_eq!(
            parse("--for 2h --family web --family db").unwrap().families,
            ["web", "db"]
        );
    }

    #[test]
    fn a_weekly_freeze_needs_a_time_zone_and_no_end() {
        let until = |options| parse(&format!("--weekly a-b {options}")).map(|it| it.until_ms);
        assert_eq!(until("--time-zone UTC"), Some(0));
        assert_eq!(until("--time-zone UTC --for 1s"), Some(NOON + 1_000));
        assert_eq!(until(""), None);
        assert!(parse("--for 2h --time-zone UTC").is_none());
    }
}
