//! `muster compliance`: which agents violate a policy or lack an overlay, and why.

use clap::Args;
use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Overlays};
use crate::output::{Output, merge_unreadable, notice, warn_unreadable};
use crate::render::compliance as render;
use crate::render::text::{plural, thousands};

/// The most that the server returns in one page.
const PAGE: usize = 1_000;
const DEFAULT_LIMIT: usize = 50;

const EXAMPLES: &str = "\
Judges the effective config of each connected agent by every policy and stable overlay. Exits with 9
if an agent violates one. Otherwise it exits with 10 if some agents cannot be judged, and with 3 if
there is no rule or no agent to judge.

Examples:
  muster compliance
  muster compliance -l 'env = prod' --rule overlay/personal-data
  muster compliance -o json | jq -r '.violations[].name'";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct ComplianceArgs {
    /// Only agents that match this selector
    #[arg(short = 'l', long)]
    selector: Option<String>,
    /// Only this rule: policy/NAME or overlay/NAME
    #[arg(long)]
    rule: Option<String>,
    /// Maximum number of violations to list [default: 50; all with -o json or yaml]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
}

pub async fn run(args: ComplianceArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let limit = args.limit.unwrap_or(match out.is_machine_readable() {
        true => usize::MAX,
        false => DEFAULT_LIMIT,
    });
    let mut request = api::GetComplianceRequest {
        selector: args.selector.unwrap_or_default(),
        rule: args.rule.unwrap_or_default(),
        page_size: u32::try_from(limit.clamp(1, PAGE)).unwrap_or_default(),
        page_token: String::new(),
    };
    let action = "check compliance";
    let call = client.call(action, Overlays::get_compliance, &request);
    let mut report = call.await?;
    while !report.next_page_token.is_empty() && report.violations.len() < limit {
        request.page_token = std::mem::take(&mut report.next_page_token);
        let call = client.call(action, Overlays::get_compliance, &request);
        let page = call.await?;
        report.violations.extend(page.violations);
        report.next_page_token = page.next_page_token;
        merge_unreadable(&mut report.unreadable, page.unreadable);
    }
    let is_truncated = report.violations.len() > limit || !report.next_page_token.is_empty();
    report.violations.truncate(limit);
    report.next_page_token.clear();
    warn_unreadable(&report.unreadable);
    out.show(&report, render::report)?;
    if is_truncated {
        notice(format_args!(
            "only the first {} are listed; raise --limit, or narrow it with -l or --rule",
            thousands(limit as u64)
        ));
    }
    verdict(&report)
}

/// Succeeds only if something was judged and all of it complies, so that a misspelt selector cannot pass a CI check.
fn verdict(report: &api::Compliance) -> Result<(), Failure> {
    let agents = |count: u64| plural(count, "agent");
    if report.rules.is_empty() {
        let failure = Failure::new(Code::NotFound, "there is no policy or stable overlay");
        return Err(failure.hint("apply a Policy, or roll out an Overlay"));
    }
    if report.violating > 0 {
        let what = format!("found violations on {}", agents(report.violating));
        return Err(Failure::new(Code::NotCovered, what));
    }
    if report.unknown > 0 {
        let what = format!(
            "found no violation, but {} could not be judged",
            agents(report.unknown)
        );
        return Err(Failure::new(Code::Partial, what));
    }
    if !report.unreadable.is_empty() {
        let what = "found no violation, but some partitions could not be read";
        return Err(Failure::new(Code::Partial, what));
    }
    match report.agents + report.unaffected + report.excepted {
        0 => Err(Failure::new(Code::NotFound, "no connected agent matches")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_and_clean_result_succeeds() {
        let code = |change: fn(&mut api::Compliance)| {
            let mut report = api::Compliance {
                rules: vec!["policy/no-pii".into()],
                agents: 3,
                ..Default::default()
            };
            change(&mut report);
            verdict(&report).map_or_else(|failure| failure.code(), |()| Code::Ok)
        };
        assert_eq!(code(|_| {}), Code::Ok);
        let both = code(|it| (it.violating, it.unknown) = (1, 1));
        assert_eq!(both, Code::NotCovered);
        assert_eq!(code(|it| it.unknown = 1), Code::Partial);
        let unreadable = code(|it| it.unreadable.push(Default::default()));
        assert_eq!(unreadable, Code::Partial);
        assert_eq!(code(|it| it.rules.clear()), Code::NotFound);
        assert_eq!(code(|it| it.agents = 0), Code::NotFound);
    }
}
