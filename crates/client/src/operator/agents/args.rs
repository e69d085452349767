//! The arguments and help texts of `muster agents`.

use clap::{Args, Subcommand};

use super::search::SearchArgs;
use super::usage::{Scope, TopArgs};
use crate::operator::list_watch::WatchOption;
use crate::operator::moment::Moment;
use crate::operator::rollout::Until;

const LIST_EXAMPLES: &str = "\
Examples:
  muster agents list -l 'role = agent, env in (prod, staging)'
  muster agents list --state failed -o wide
  muster agents list --lacks mask:email --pipeline logs
  muster agents list --rollout pii-redaction --bucket rejected
  muster agents list --state unhealthy --watch
  muster agents list --state unhealthy -o name | xargs muster agents restart
  muster agents list -o json | jq -r '.agents[].version'

States: connected, lost, left, absent, healthy, unhealthy, unassigned, unowned, pending pickup,
applying, soaking, converged, failed, rolled back, refused, no answer, drifted,
content drift, assignment drift, version drift, identity drift, fallback drift, conflict,
losing data, backlog, source stopped. `archived` lists departed pods by uid, and takes only -l.";

const RETRY_EXAMPLES: &str = "\
After a restore, an agent has the condition \"conflict\" if its config differs from the last one the
server remembers sending. Retrying sends the config from the restored state, which may be older and
lacks any masking that came after the backup. To keep the agent's config, apply that revision or
overlay again and roll it out instead; agents that already run it are sent nothing.

Examples:
  muster agents retry web-1
  muster agents retry -l 'region = eu-1' --yes
  muster agents list --state conflict   # find conflicts after a restore";

const OWNER_EXAMPLES: &str = "\
Use this for agents with the condition \"owner changing\" (another family claims them under
`ownerChange: ask`). It also applies to agents that an open rollout takes over from another family
or role, before or after their wave starts:

  --keep    the rollout does not take the agents over, and its rollback does not return them
  --accept  undoes --keep: the rollout takes the agents over in their wave

An ownership override applies only to the rollout member lists that exist when it is set. If no
rollout lists an agent for the claiming family, --accept transfers it immediately.

Examples:
  muster agents owner web-1 web-2 --accept
  muster agents owner -l 'team = edge' --keep --reason 'relabelled by mistake'";

const STOP_EXAMPLES: &str = "\
No other command stops collectors. The agents receive an empty config and stay connected. Use
`muster agents start` to restore their assigned config.

Examples:
  muster agents stop web-1 --reason 'floods the gateway, INC-4711'
  muster agents stop -l 'env = lab' --reason 'lab is closed' --yes";

const AT_EXAMPLES: &str = "\
TIME is in UTC: 14:02 (today), 2h (two hours ago) or 2026-09-01T14:02:00Z.

Examples:
  muster agents at 14:02
  muster agents at 2h web-1 web-2
  muster agents at 2026-09-01T14:02:00Z -l 'role = gateway' -o json";

const LABEL_EXAMPLES: &str = "\
KEY=VALUE sets a label and KEY- removes one; any other argument names an agent. An agent that
belongs to a family keeps its config unless both the old and new family set `ownerChange: auto`. An
unowned agent immediately joins a matching family at its stable revision. On a terminal, --selector
prompts for confirmation.

Examples:
  muster agents label web-1 env=prod
  muster agents label web-1 web-2 team=edge canary-
  muster agents label -l 'host.name = web-1' env=prod";

#[derive(Subcommand)]
pub enum Command {
    /// List agents
    #[command(alias = "ls", after_help = LIST_EXAMPLES)]
    List(ListArgs),
    /// Show one agent: its status, its usage and what is wrong with it
    #[command(
        alias = "show",
        after_help = "Examples:\n  muster agents get web-1\n  muster agents get 0192f3 --effective\n  muster agents get web-1 --config > sent.yaml\n  muster agents get web-1 --why pii-redaction"
    )]
    Get(GetArgs),
    /// Show an agent's state transitions, newest first
    #[command(
        after_help = "Examples:\n  muster agents history web-1\n  muster agents history 0192f3 --limit 10 -o json"
    )]
    History {
        /// Agent UID, UID prefix or unique name
        agent: String,
        /// Maximum number of transitions to show
        #[arg(long, default_value_t = 100)]
        limit: u32,
    },
    /// Set or remove agent labels
    #[command(after_help = LABEL_EXAMPLES)]
    Label {
        /// Agents, followed by KEY=VALUE to set a label or KEY- to remove one
        #[arg(required = true, value_name = "AGENT|KEY=VALUE|KEY-")]
        items: Vec<String>,
        /// Label all agents that match this selector instead of named agents
        #[arg(short = 'l', long)]
        selector: Option<String>,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
    /// Restart the collectors of the selected agents, in gated waves
    #[command(after_help = RESTART_EXAMPLES)]
    Restart(RestartArgs),
    /// Delete agent records; an agent that is still running registers again as new
    #[command(
        after_help = "Examples:\n  muster agents forget old-web-1\n  muster agents forget --state absent\n  muster agents forget --state lost -l 'env = dev' --yes"
    )]
    Forget {
        /// Agent UIDs, UID prefixes or names; a shared name means the connected agent
        #[arg(required_unless_present_any = ["selector", "state"], conflicts_with_all = ["selector", "state"])]
        agents: Vec<String>,
        /// Forget the agents that match this selector
        #[arg(short = 'l', long)]
        selector: Option<String>,
        /// Forget the agents in this state: lost, left, absent (both), or any state of `agents list`
        #[arg(long)]
        state: Option<String>,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
    /// Offer a refused or unanswered config again, or resolve conflicts after a restore
    #[command(after_help = RETRY_EXAMPLES)]
    Retry(Selection),
    /// Accept or block the transfer of agents to another family or role
    #[command(after_help = OWNER_EXAMPLES)]
    Owner(OwnerArgs),
    /// Stop collectors by sending them an empty config
    #[command(after_help = STOP_EXAMPLES)]
    Stop(StopArgs),
    /// Start collectors that were stopped with `muster agents stop`
    #[command(
        after_help = "Examples:\n  muster agents start web-1\n  muster agents start -l 'env = lab' --reason 'lab is open'"
    )]
    Start(StartArgs),
    /// Show what agents were running at a given time
    #[command(after_help = AT_EXAMPLES)]
    At(AtArgs),
    /// Show how agents changed between two times
    #[command(after_help = crate::operator::catalog::DIFF_EXAMPLES)]
    Diff(crate::operator::catalog::DiffArgs),
    /// Group identical errors across the fleet, most frequent first
    #[command(
        after_help = "Examples:\n  muster agents errors\n  muster agents errors -l 'role = agent, env = prod'"
    )]
    Errors {
        /// Only agents that match this selector
        #[arg(short = 'l', long, default_value = "", hide_default_value = true)]
        selector: String,
    },
    /// Count agents by attribute, label or column
    #[command(
        after_help = "Examples:\n  muster agents count --by service.version\n  muster agents count --by state -l 'env = prod'\n  muster agents count --sends-to '*.vendor.example'"
    )]
    Count(CountArgs),
    /// List the collectors that use the most CPU or memory, or move or lose the most data
    #[command(
        after_help = "CPU is in millicores; rates are items per second.\n\nExamples:\n  muster agents top\n  muster agents top --by memory -l 'env = prod'\n  muster agents top --by failed --family pii-redaction"
    )]
    Top(TopArgs),
    /// List the collectors that use much more CPU or memory than their peers at similar load
    #[command(
        after_help = "Peers are the agents with the same family and role, whatever the selector.\n\nExamples:\n  muster agents outliers\n  muster agents outliers -l 'env = prod' -o json"
    )]
    Outliers(Scope),
    /// Show one collector's resource use and data flow, or why it sends no metrics
    #[command(
        after_help = "Examples:\n  muster agents usage web-1\n  muster agents usage 0192f3 -o json"
    )]
    Usage {
        /// Agent UID, UID prefix or unique name
        agent: String,
    },
}

#[derive(Args)]
pub struct ListArgs {
    /// Only agents that match this selector, e.g. 'k = v, k in (a, b), !k, service.version >= 0.150'
    #[arg(short = 'l', long, default_value = "", hide_default_value = true)]
    pub selector: String,
    /// Only agents whose UID, attributes, labels or errors contain this text
    #[arg(long, default_value = "", hide_default_value = true)]
    pub text: String,
    /// Column or attribute to sort by; prefix with '-' for descending order
    #[arg(
        long,
        default_value = "",
        hide_default_value = true,
        allow_hyphen_values = true
    )]
    pub sort: String,
    /// Only agents in this state
    #[arg(long, default_value = "", hide_default_value = true)]
    pub state: String,
    /// Only agents of this family, or of FAMILY/ROLE
    #[arg(long, default_value = "", hide_default_value = true)]
    pub family: String,
    /// Only members of this rollout
    #[arg(long, default_value = "", hide_default_value = true)]
    pub rollout: String,
    /// Only members in this bucket of the rollout: converged, rejected, not_reached, ...
    #[arg(
        long,
        requires = "rollout",
        default_value = "",
        hide_default_value = true
    )]
    pub bucket: String,
    /// Maximum number of agents to print, or 0 for all [default: 500 for tables, otherwise all; at most 10,000 with --watch]
    #[arg(long)]
    pub limit: Option<u64>,
    #[command(flatten)]
    pub watch: WatchOption,
    #[command(flatten)]
    pub search: SearchArgs,
}

#[derive(Args)]
pub struct GetArgs {
    /// Agent UID, UID prefix or unique name
    pub agent: String,
    /// Print only the effective config that the agent reported, with secrets redacted
    #[arg(long, conflicts_with_all = ["config", "why"])]
    pub effective: bool,
    /// Print only the config last sent to the agent
    #[arg(long, conflicts_with = "why")]
    pub config: bool,
    /// Explain why each role in this family's latest revision does or does not match the agent
    #[arg(long, value_name = "FAMILY")]
    pub why: Option<String>,
}

#[derive(Args)]
pub struct Selection {
    /// Agent UIDs, UID prefixes or unique names
    #[arg(required_unless_present = "selector", conflicts_with = "selector")]
    pub agents: Vec<String>,
    /// Act on all agents that match this selector, after confirmation
    #[arg(short = 'l', long)]
    pub selector: Option<String>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub yes: bool,
}

#[derive(Args)]
pub struct OwnerArgs {
    #[command(flatten)]
    pub selection: Selection,
    #[command(flatten)]
    pub to: Owner,
    /// Reason to record in the audit log
    #[arg(long, default_value = "", hide_default_value = true)]
    pub reason: String,
}

#[derive(Args)]
#[group(required = true, multiple = false)]
pub struct Owner {
    /// Transfer the agents to the family that claims them, or undo an earlier --keep
    #[arg(long)]
    pub accept: bool,
    /// Keep the agents in their current family, overriding open rollouts
    #[arg(long)]
    pub keep: bool,
}

#[derive(Args)]
pub struct StopArgs {
    #[command(flatten)]
    pub selection: Selection,
    /// Reason to record in the audit log
    #[arg(long)]
    pub reason: String,
}

#[derive(Args)]
pub struct StartArgs {
    #[command(flatten)]
    pub selection: Selection,
    /// Reason to record in the audit log
    #[arg(long, default_value = "", hide_default_value = true)]
    pub reason: String,
}

#[derive(Args)]
pub struct AtArgs {
    /// Time in UTC: 14:02 (today), 2h (ago) or 2026-09-01T14:02:00Z
    #[arg(value_name = "TIME", value_parser = Moment::parse)]
    pub time: Moment,
    /// Agent UIDs, UID prefixes or unique names [default: all agents]
    #[arg(conflicts_with = "selector")]
    pub agents: Vec<String>,
    /// Only agents that match this selector
    #[arg(short = 'l', long, default_value = "", hide_default_value = true)]
    pub selector: String,
}

#[derive(Args)]
pub struct CountArgs {
    /// Attribute, label or column to group by
    #[arg(long, value_name = "KEY", default_value = "family")]
    pub by: String,
    /// Only agents that match this selector
    #[arg(short = 'l', long, default_value = "", hide_default_value = true)]
    pub selector: String,
    /// Only agents whose UID, attributes, labels or errors contain this text
    #[arg(long, default_value = "", hide_default_value = true)]
    pub text: String,
    /// Only agents in this state
    #[arg(long, default_value = "", hide_default_value = true)]
    pub state: String,
    #[command(flatten)]
    pub search: SearchArgs,
}

const RESTART_EXAMPLES: &str = "\
A collector reads its ${file:…} references again when it restarts. Each family's agents go in the waves
of the plan, and a failed gate holds the rest. A single agent restarts at once, and so do those that are
unhealthy or have no family.

Examples:
  muster agents restart web-1
  muster agents restart -l 'role = gateway, region = eu-1' --wait
  muster agents restart -l 'role = gateway' --plan urgent --wait";

#[derive(clap::Args)]
pub struct RestartArgs {
    #[command(flatten)]
    pub selection: Selection,
    /// Plan for the waves [default: default]
    #[arg(
        long,
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    pub plan: String,
    /// Restart all of them at once, without waves or gates
    #[arg(long, conflicts_with_all = ["plan", "wait"])]
    pub now: bool,
    /// Follow the rollouts until they end
    #[arg(long)]
    pub wait: bool,
    #[command(flatten)]
    pub until: Until,
}
