//! `muster freeze`: time windows in which no rollout wave may start.

use clap::{Args, Subcommand};
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, Governance, idempotency_key};
use crate::operator::moment::{Ends, Point};
use crate::output::{Output, now_ms};
use crate::render::governance as render;

const SET_EXAMPLES: &str = "\
Waves already in progress continue to soak. Rollbacks and urgent plans are exempt. Reusing a name
replaces that freeze. Times are in UTC: 14:02 (today), 2026-11-27 or 2026-11-27T18:00:00Z.

Examples:
  muster freeze set black-friday --from 2026-11-27 --until 2026-11-30 --reason 'sales week'
  muster freeze set incident --for 2h --family web --family db --reason INC-4711";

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
        visible_alias = "ls",
        after_help = "Examples:\n  muster freeze list\n  muster freeze list --past"
    )]
    List {
        /// Include freezes that have ended
        #[arg(long)]
        past: bool,
    },
}

#[derive(Args)]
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
    ends: Ends,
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
            out.show(&call.await?, render::freeze)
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
            out.show(&call.await?, |response, style| {
                render::freezes(response, past, style)
            })
        }
    }
}

fn request(args: SetArgs, now_ms: u64) -> api::SetFreezeRequest {
    let from_ms = args.from.map_or(0, |from| from.at_ms(now_ms));
    let start_ms = if from_ms == 0 { now_ms } else { from_ms };
    api::SetFreezeRequest {
        name: args.name,
        reason: args.reason,
        from_ms,
        until_ms: args.ends.at_ms(start_ms, now_ms),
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
}
