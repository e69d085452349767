//! `muster status`: the four answers of the console's overview.

use clap::Args;
use proto::api::{self, ClaimLevel};

use crate::exit::{Code, Failure};
use crate::operator::client::{Agents, Client};
use crate::output::Output;
use crate::render::status as render;
use crate::render::text::clean;

const EXAMPLES: &str = "\
Examples:
  muster status
  muster status --check    # for a probe or a CI job
  muster status -o json | jq -r '.flowing[].summary'";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct StatusArgs {
    /// Exit with 9 if an answer has an error, and with 10 if one has a warning
    #[arg(long)]
    check: bool,
}

pub async fn run(args: StatusArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let request = api::GetStatusRequest::default();
    let status = client
        .call("read the status", Agents::get_status, &request)
        .await?;
    out.show(&status, render::answers)?;

    if args.check { check(&status) } else { Ok(()) }
}

fn check(status: &api::FleetStatus) -> Result<(), Failure> {
    let claims = render::questions(status)
        .into_iter()
        .flat_map(|(_, claims)| claims);
    let Some(worst) = claims.min_by_key(|it| it.level()) else {
        return Ok(());
    };

    let (code, level) = match worst.level() {
        ClaimLevel::Error => (Code::NotCovered, "an error"),
        // A level that only a newer server knows is no good news.
        ClaimLevel::Warning | ClaimLevel::Unspecified => (Code::Partial, "a warning"),
        ClaimLevel::Info | ClaimLevel::Ok | ClaimLevel::Remark => return Ok(()),
    };
    Err(Failure::new(
        code,
        format!("the status has {level}: {}", clean(&worst.summary)),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_claim_of_any_answer_gives_the_exit_code() {
        use ClaimLevel::{Error, Info, Warning};
        let claims = |level: ClaimLevel| {
            vec![api::Claim {
                level: level.into(),
                ..Default::default()
            }]
        };

        for (running, changing, code) in [
            (ClaimLevel::Ok, Info, Code::Ok),
            (ClaimLevel::Ok, Warning, Code::Partial),
            (Warning, Error, Code::NotCovered),
        ] {
            let status = api::FleetStatus {
                running: claims(running),
                changing: claims(changing),
                ..Default::default()
            };
            assert_eq!(
                check(&status).map_or_else(|it| it.code(), |()| Code::Ok),
                code
            );
        }
    }
}
