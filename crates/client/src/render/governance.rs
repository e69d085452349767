//! The output of the commands for approvals, freezes and pins.

use std::collections::BTreeSet;

use itertools::Itertools;
use proto::api::{self, WindowState};
use proto::enums::words;

use crate::render::table::table;
use crate::render::text::{
    clean, or_dash, plural, prefixed, revision, shell_quote, short, thousands, timestamp,
};
use crate::render::{Style, Tone};

/// Width of the REASON column in characters. `-o wide` does not truncate.
const REASON_WIDTH: usize = 60;

/// `waiting` is the rollout that needs this approval, and `replaced` the open rollout that it would supersede.
pub fn approval_prompt(
    request: &api::ApproveRequest,
    revision: &api::Revision,
    waiting: Option<&api::Rollout>,
    replaced: Option<&api::Rollout>,
) -> String {
    let hash: String = revision.hash.chars().take(12).collect();
    let note = match revision.note.as_str() {
        "" => String::new(),
        note => format!(" (\"{}\")", clean(note)),
    };
    let plan = match request.plan.as_str() {
        "" => "default",
        plan => plan,
    };
    let instead = match replaced {
        Some(open) => format!(
            ", in place of {}, which is {}",
            clean(&open.id),
            words(open.rollout_state())
        ),
        None => String::new(),
    };
    let effect = match waiting {
        Some(waiting) if waiting.plan != plan => format!(
            " Rollout {} needs an approval of plan {} instead.",
            clean(&waiting.id),
            clean(&waiting.plan)
        ),
        Some(waiting) => format!(
            " Rollout {} waits for it and may begin at once{instead}.",
            clean(&waiting.id)
        ),
        None => String::new(),
    };
    format!(
        "Approve {} r{} by {}, {hash}{note}, with plan {}?{effect}",
        clean(&request.family),
        revision.number,
        clean(&revision.author),
        clean(plan),
    )
}

/// Confirms an approval, and says how many more a rollout with the same plan needs.
pub fn approved(family: &str, response: &api::RevisionSummary, style: &Style) -> String {
    let what = what(family, response);
    // The response lists all approvals, and the newest is the one just given.
    let given = response.given.iter().max_by_key(|given| given.at_ms);
    // Current servers refuse an approval that is not needed, but older ones store it.
    let Some(given) = given.filter(|_| response.approvals > 0) else {
        return format!(
            "{what} needs no approvals: muster rollout start {family} --revision {}\n",
            response.number
        );
    };
    let approvers: BTreeSet<&str> = response
        .given
        .iter()
        .filter(|other| (&other.plan, &other.plan_hash) == (&given.plan, &given.plan_hash))
        .map(|other| other.by.as_str())
        .collect();
    let found = approvers.len() as u64;
    let missing = u64::from(response.approvals).saturating_sub(found);
    let warnings = |path: &'static str| response.findings.iter().filter(move |it| it.path == path);
    let effect = match missing {
        0 if warnings("plan").next().is_some() => {
            style.paint(Tone::InProgress, "the waiting rollout does not start")
        }
        0 => {
            let plan = with_plan(&given.plan);
            let start = format!(
                "muster rollout start {family} --revision {}{plan}",
                response.number
            );
            style.paint(
                Tone::Good,
                &format!("fully approved: a waiting rollout starts now; otherwise run {start}"),
            )
        }
        missing => style.paint(Tone::InProgress, &format!("{missing} still missing")),
    };
    let warnings: String = warnings("plan")
        .chain(warnings("approver"))
        .map(|it| style.paint(Tone::Bad, &format!("warning: {}", clean(&it.message))) + "\n")
        .collect();
    format!(
        "{what} approved with {}\n{found} of {} ({}); {effect}\n{warnings}",
        plan_name(&given.plan),
        plural(response.approvals.into(), "approval"),
        approvers.into_iter().map(clean).join(", ")
    )
}

pub fn rejected(family: &str, response: &api::RevisionSummary, style: &Style) -> String {
    let what = what(family, response);
    let reason = prefixed(": ", &response.rejected);
    format!(
        "{what} {}{reason}\nthis revision can no longer be rolled out\n",
        style.paint(Tone::Bad, "rejected")
    )
}

/// Distinct approvers out of the number needed, such as `1/2`.
pub fn tally(approvals: u32, given: &[api::Approval]) -> String {
    let people: BTreeSet<&str> = given.iter().map(|given| given.by.as_str()).collect();
    match (approvals, people.len()) {
        (0, 0) => "-".to_owned(),
        (needed, found) => format!("{found}/{needed}"),
    }
}

/// Describes each approval, such as `alice with plan careful, 3m ago`.
pub fn given(given: &[api::Approval], style: &Style) -> Vec<String> {
    let line = |given: &api::Approval| {
        let reason = prefixed(": ", &given.reason);
        format!(
            "{} with {}, {} ago{reason}",
            or_dash(&given.by),
            plan_name(&given.plan),
            style.age(given.at_ms)
        )
    };
    given.iter().map(line).collect()
}

/// The `--plan` option for a suggested command, with a leading space. Empty for the default plan.
pub fn with_plan(plan: &str) -> String {
    match plan {
        "" | "default" => String::new(),
        plan => format!(" --plan {}", shell_quote(plan)),
    }
}

pub fn freezes(response: &api::ListFreezesResponse, past: bool, style: &Style) -> String {
    if response.freezes.is_empty() {
        return if past {
            "no freezes\n".to_owned()
        } else {
            "no active or scheduled freezes; `muster freeze list --past` shows ended ones\n"
                .to_owned()
        };
    }
    let has_weekly = response.freezes.iter().any(|it| it.weekly.is_some());
    let mut headers = vec!["NAME", "STATE", "FROM", "UNTIL"];
    headers.extend(has_weekly.then_some("EVERY WEEK"));
    headers.extend(["FAMILIES", "BY", "REASON"]);
    table(
        &headers,
        response.freezes.iter().map(|freeze| {
            let (from, until) = freeze_window(freeze);
            let mut row = vec![
                clean(&freeze.name).into(),
                window_state(freeze.freeze_state(), style),
                from.into(),
                until.into(),
            ];
            row.extend(has_weekly.then(|| or_dash(&weekly(freeze)).into()));
            row.extend([
                families(&freeze.families).into(),
                or_dash(&freeze.created_by).into(),
                style.fit(or_dash(&freeze.reason), REASON_WIDTH).into(),
            ]);
            row
        }),
    )
}

/// For a weekly freeze that has not ended, its current or next window.
fn freeze_window(freeze: &api::Freeze) -> (String, String) {
    let (from_ms, until_ms) = match freeze.window_until_ms {
        0 => (freeze.from_ms, freeze.until_ms),
        until_ms => (freeze.window_from_ms, until_ms),
    };
    (timestamp(from_ms), timestamp(until_ms))
}

/// Such as `Fri 16:00 to Mon 08:00 Europe/Berlin`. Empty for a freeze that does not recur.
fn weekly(freeze: &api::Freeze) -> String {
    let Some(api::WeeklyWindow {
        start,
        end,
        time_zone,
    }) = &freeze.weekly
    else {
        return String::new();
    };
    let until = match freeze.until_ms {
        0 => String::new(),
        until_ms => format!(", until {}", timestamp(until_ms)),
    };
    clean(&format!("{start} to {end} {time_zone}{until}"))
}

/// Confirms `freeze set` or `freeze end`.
pub fn freeze(freeze: &api::Freeze, _: &Style) -> String {
    let name = clean(&freeze.name);
    if freeze.freeze_state() == WindowState::Ended {
        return format!("freeze {name} has ended\n");
    }
    let blocked = match freeze.families.as_slice() {
        [] => "all families".to_owned(),
        some => families(some),
    };
    let (from, until) = freeze_window(freeze);
    let recurs = match (&freeze.weekly, freeze.freeze_state()) {
        (None, _) => String::new(),
        (Some(_), WindowState::Active) => format!(" every {}\nit holds now,", weekly(freeze)),
        (Some(_), _) => format!(" every {}\nit next holds", weekly(freeze)),
    };
    format!("freeze {name} blocks new waves of {blocked}{recurs} from {from} until {until}\n")
}

pub fn pins(response: &api::ListPinsResponse, style: &Style) -> String {
    if response.pins.is_empty() {
        return "no pins\n".to_owned();
    }
    table(
        &[
            "NAME", "FAMILY", "HELD", "AT", ">AGENTS", "STATE", "UNTIL", "OWNER", "REASON",
        ],
        response.pins.iter().map(|pin| {
            vec![
                clean(&pin.name).into(),
                clean(&pin.family).into(),
                held(pin, style).into(),
                revision(pin.revision).into(),
                thousands(pin.agents).into(),
                window_state(pin.pin_state(), style),
                timestamp(pin.until_ms).into(),
                or_dash(&pin.owner).into(),
                style.fit(or_dash(&pin.reason), REASON_WIDTH).into(),
            ]
        }),
    )
}

/// Confirms `pin set`.
pub fn pin(pin: &api::Pin, style: &Style) -> String {
    let elsewhere = match pin.elsewhere {
        some if some > 0 && !pin.selector.is_empty() => {
            let some = thousands(some);
            format!(
                "{some} of them run another revision and will keep it: use a rollout to move them\n"
            )
        }
        _ => String::new(),
    };
    format!(
        "pin {} holds {} at {} {} until {}, now {}\n{elsewhere}",
        clean(&pin.name),
        held(pin, style),
        clean(&pin.family),
        revision(pin.revision),
        timestamp(pin.until_ms),
        plural(pin.agents, "agent")
    )
}

pub fn unpinned(pin: &api::Pin, _: &Style) -> String {
    let (name, family) = (clean(&pin.name), clean(&pin.family));
    match pin.selector.as_str() {
        "" => format!("pin {name} removed; its agent follows family {family}\n"),
        _ => format!(
            "pin {name} removed; its agents keep their revision until the next rollout of {family}\n"
        ),
    }
}

fn what(family: &str, response: &api::RevisionSummary) -> String {
    let (family, hash) = (clean(family), short(&response.hash));
    format!("{family} {} ({hash})", revision(response.number))
}

fn plan_name(plan: &str) -> String {
    match plan {
        "" | "default" => "the default plan".to_owned(),
        plan => format!("plan {}", clean(plan)),
    }
}

fn held(pin: &api::Pin, style: &Style) -> String {
    if pin.agent.is_empty() {
        format!("`{}`", clean(&pin.selector))
    } else if style.wide {
        clean(&pin.agent)
    } else {
        style.names.of(&pin.agent)
    }
}

fn families(families: &[String]) -> String {
    match families {
        [] => "all".to_owned(),
        some => clean(&some.join(", ")),
    }
}

fn window_state(state: WindowState, style: &Style) -> comfy_table::Cell {
    match state {
        WindowState::Scheduled => style.cell(Tone::Good, "coming"),
        WindowState::Active => style.cell(Tone::InProgress, "holds"),
        WindowState::Ended => style.cell(Tone::Quiet, "over"),
        WindowState::Unspecified => "-".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn approval(by: &str, plan: &str, at_ms: u64) -> api::Approval {
        api::Approval {
            by: by.into(),
            plan: plan.into(),
            at_ms,
            ..Default::default()
        }
    }

    fn summary(approvals: u32, given: Vec<api::Approval>) -> api::RevisionSummary {
        api::RevisionSummary {
            number: 4,
            hash: "0123456789abcdef".into(),
            approvals,
            given,
            ..Default::default()
        }
    }

    #[test]
    fn approval_says_what_was_approved_and_how_many_are_missing() {
        let one = summary(2, vec![approval("alice", "careful", 5)]);
        assert_eq!(
            approved("pii", &one, &Style::default()),
            "pii r4 (0123456789ab) approved with plan careful\n1 of 2 approvals (alice); 1 still missing\n"
        );
    }

    #[test]
    fn an_unneeded_approval_is_reported_as_such() {
        for given in [vec![], vec![approval("alice", "careful", 5)]] {
            assert_eq!(
                approved("pii", &summary(0, given), &Style::default()),
                "pii r4 (0123456789ab) needs no approvals: muster rollout start pii --revision 4\n"
            );
        }
    }

    #[test]
    fn approvals_with_another_plan_do_not_count() {
        let given = vec![
            approval("alice", "", 1),
            approval("bob", "careful", 2),
            approval("carol", "careful", 3),
        ];
        let text = approved("pii", &summary(2, given), &Style::default());
        assert!(
            text.ends_with("2 of 2 approvals (bob, carol); fully approved: a waiting rollout starts now; otherwise run muster rollout start pii --revision 4 --plan careful\n"),
            "{text}"
        );
    }

    #[test]
    fn rejection_shows_the_operator_and_the_effect() {
        let response = api::RevisionSummary {
            rejected: "bob: drops the audit pipeline".into(),
            ..summary(0, vec![])
        };
        assert_eq!(
            rejected("pii", &response, &Style::default()),
            "pii r4 (0123456789ab) rejected: bob: drops the audit pipeline\nthis revision can no longer be rolled out\n"
        );
    }

    #[test]
    fn tally_counts_people_once() {
        let twice = [approval("alice", "", 1), approval("alice", "careful", 2)];
        assert_eq!(tally(2, &twice), "1/2");
        assert_eq!(tally(0, &[]), "-");
        let style = Style::at(60_002);
        assert_eq!(
            given(&twice, &style),
            [
                "alice with the default plan, 1m ago",
                "alice with plan careful, 1m ago"
            ]
        );
    }

    fn window() -> api::Freeze {
        api::Freeze {
            name: "sales".into(),
            reason: "r".repeat(100),
            from_ms: 1_788_264_000_000,
            until_ms: 1_788_271_320_000,
            created_by: "alice".into(),
            freeze_state: WindowState::Active.into(),
            ..Default::default()
        }
    }

    #[test]
    fn freeze_says_what_does_not_start_and_until_when() {
        let some = api::Freeze {
            families: vec!["web".into(), "db".into()],
            ..window()
        };
        assert_eq!(
            freeze(&some, &Style::default()),
            "freeze sales blocks new waves of web, db from 2026-09-01T12:00:00Z until 2026-09-01T14:02:00Z\n"
        );
        let over = api::Freeze {
            freeze_state: WindowState::Ended.into(),
            ..window()
        };
        assert_eq!(freeze(&over, &Style::default()), "freeze sales has ended\n");
    }

    #[test]
    fn freezes_are_listed_or_reported_absent() {
        let response = api::ListFreezesResponse {
            freezes: vec![window()],
            ..Default::default()
        };
        let text = freezes(&response, false, &Style::default());
        assert!(
            text.lines().nth(1).unwrap().starts_with(
                "sales   holds   2026-09-01T12:00:00Z   2026-09-01T14:02:00Z   all        alice   rrr"
            ),
            "{text}"
        );
        assert!(text.ends_with("r…\n"), "{text}");
        let none = api::ListFreezesResponse::default();
        assert!(freezes(&none, false, &Style::default()).contains("--past"));
        assert_eq!(freezes(&none, true, &Style::default()), "no freezes\n");
    }

    #[test]
    fn pin_names_its_agent_or_its_selector() {
        let one = api::Pin {
            name: "legacy".into(),
            family: "web".into(),
            agent: "u1".into(),
            revision: 3,
            owner: "edge".into(),
            reason: "old kernel".into(),
            until_ms: 1_788_271_320_000,
            pin_state: WindowState::Active.into(),
            agents: 1,
            ..Default::default()
        };
        let many = api::Pin {
            agent: String::new(),
            selector: "env = lab".into(),
            agents: 12,
            ..one.clone()
        };
        let mut style = Style::default();
        style.names.insert("u1".into(), "web-7".into());
        assert_eq!(
            pin(&one, &style),
            "pin legacy holds web-7 (…u1) at web r3 until 2026-09-01T14:02:00Z, now 1 agent\n"
        );
        assert_eq!(
            unpinned(&one, &style),
            "pin legacy removed; its agent follows family web\n"
        );
        assert_eq!(
            unpinned(&many, &style),
            "pin legacy removed; its agents keep their revision until the next rollout of web\n"
        );
        let text = pins(
            &api::ListPinsResponse {
                pins: vec![one, many],
                ..Default::default()
            },
            &style,
        );
        assert_eq!(
            text,
            "\
NAME     FAMILY   HELD          AT   AGENTS   STATE   UNTIL                  OWNER   REASON
legacy   web      web-7 (…u1)   r3        1   holds   2026-09-01T14:02:00Z   edge    old kernel
legacy   web      `env = lab`   r3       12   holds   2026-09-01T14:02:00Z   edge    old kernel
"
        );
        assert_eq!(pins(&api::ListPinsResponse::default(), &style), "no pins\n");
    }
}
