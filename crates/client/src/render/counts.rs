//! Renders how many of a rollout's agents are in each state, as text and as a progress bar.

use proto::api::Counts;

use crate::render::text::thousands;
use crate::render::{Style, Tone};

/// Groups the agent states for colouring and summing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The agent runs the config that it should.
    Good,
    /// The agent is being updated.
    InProgress,
    Failed,
    /// The agent counts as neither a success nor a failure, for example because it is pinned or was deleted.
    Excepted,
    /// The agent's wave has not started.
    Waiting,
}

/// Every count in display order. `Counts` is destructured so that a new field cannot be forgotten here.
pub fn entries(counts: &Counts) -> [(u64, &'static str, Kind); 23] {
    let &Counts {
        members: _,
        waiting,
        pending_pickup,
        applying,
        soaking,
        converged,
        unchanged,
        rejected,
        crashed,
        rolled_back_by_agent,
        unhealthy,
        was_unhealthy,
        no_answer,
        vanished,
        not_reached,
        unverifiable,
        left,
        deleted,
        refused,
        excluded,
        returned,
        pinned,
        flow_lost,
        drifted,
    } = counts;
    [
        (converged, "converged", Kind::Good),
        (unchanged, "unchanged", Kind::Good),
        (returned, "returned", Kind::Good),
        (soaking, "soaking", Kind::InProgress),
        (applying, "applying", Kind::InProgress),
        (pending_pickup, "pending pickup", Kind::InProgress),
        (rejected, "rejected", Kind::Failed),
        (crashed, "crashed", Kind::Failed),
        (
            rolled_back_by_agent,
            "rolled back by the agent",
            Kind::Failed,
        ),
        (unhealthy, "unhealthy", Kind::Failed),
        (no_answer, "no answer", Kind::Failed),
        (vanished, "vanished", Kind::Failed),
        (flow_lost, "flow lost", Kind::Failed),
        (was_unhealthy, "was unhealthy", Kind::Excepted),
        (not_reached, "not reached", Kind::Excepted),
        (unverifiable, "unverifiable", Kind::Excepted),
        (drifted, "drifted", Kind::Excepted),
        (refused, "refused", Kind::Excepted),
        (excluded, "excluded", Kind::Excepted),
        (pinned, "pinned", Kind::Excepted),
        (left, "left", Kind::Excepted),
        (deleted, "deleted", Kind::Excepted),
        (waiting, "waiting", Kind::Waiting),
    ]
}

pub fn sum(counts: &Counts, kind: Kind) -> u64 {
    entries(counts)
        .iter()
        .filter(|(_, _, of)| *of == kind)
        .map(|(number, _, _)| number)
        .sum()
}

/// Lists the non-zero counts, such as `47 converged, 12 applying, 1 rejected`.
pub fn words(counts: &Counts, style: &Style) -> String {
    let named: Vec<String> = entries(counts)
        .into_iter()
        .filter(|(number, _, _)| *number > 0)
        .map(|(number, name, kind)| {
            style.paint(tone(kind), &format!("{} {name}", thousands(number)))
        })
        .collect();
    if named.is_empty() {
        "no members".to_owned()
    } else {
        named.join(", ")
    }
}

/// A progress bar of `width` characters. Each non-empty kind gets at least one, so that a single failure is visible.
pub fn bar(counts: &Counts, width: usize, style: &Style) -> String {
    let kinds = [
        (Kind::Failed, '!'),
        (Kind::Good, '█'),
        (Kind::Excepted, '·'),
        (Kind::InProgress, '▒'),
        (Kind::Waiting, '░'),
    ];
    let total: u64 = kinds.iter().map(|(kind, _)| sum(counts, *kind)).sum();
    if total == 0 {
        return "░".repeat(width);
    }
    let mut cells: Vec<usize> = kinds
        .iter()
        .map(|(kind, _)| share(sum(counts, *kind), total, width))
        .collect();
    // Correct the rounding error by resizing the largest segment.
    while cells.iter().sum::<usize>() != width {
        let too_long = cells.iter().sum::<usize>() > width;
        let Some(largest) = cells.iter_mut().max() else {
            break;
        };
        *largest = if too_long {
            largest.saturating_sub(1)
        } else {
            *largest + 1
        };
    }
    let part = |index: usize| {
        let (kind, mark) = kinds[index];
        style.paint(tone(kind), &mark.to_string().repeat(cells[index]))
    };
    [1, 2, 0, 3, 4].map(part).concat()
}

fn share(number: u64, total: u64, width: usize) -> usize {
    let exact = u128::from(number) * width as u128 / u128::from(total);
    let cells = usize::try_from(exact).unwrap_or(width);
    if number > 0 { cells.max(1) } else { 0 }
}

fn tone(kind: Kind) -> Tone {
    match kind {
        Kind::Good => Tone::Good,
        Kind::InProgress => Tone::InProgress,
        Kind::Failed => Tone::Bad,
        Kind::Excepted | Kind::Waiting => Tone::Quiet,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_add_up_to_the_members() {
        let counts = Counts {
            members: 9,
            converged: 4,
            applying: 3,
            rejected: 1,
            left: 1,
            ..Default::default()
        };
        assert_eq!(
            entries(&counts).iter().map(|(n, _, _)| n).sum::<u64>(),
            counts.members
        );
    }

    #[test]
    fn zero_counts_are_omitted() {
        let counts = Counts {
            converged: 9_400,
            applying: 12,
            rejected: 1,
            ..Default::default()
        };
        assert_eq!(
            words(&counts, &Style::default()),
            "9,400 converged, 12 applying, 1 rejected"
        );
        assert_eq!(words(&Counts::default(), &Style::default()), "no members");
    }

    #[test]
    fn one_failure_among_thousands_is_seen_in_the_bar() {
        let counts = Counts {
            converged: 9_000,
            rejected: 1,
            waiting: 1_000,
            ..Default::default()
        };
        let bar = bar(&counts, 20, &Style::default());
        assert_eq!(bar, format!("{}!{}", "█".repeat(18), "░"));
    }

    #[test]
    fn bar_always_has_the_requested_width() {
        for counts in [
            Counts::default(),
            Counts {
                converged: 1,
                rejected: 1,
                left: 1,
                applying: 1,
                waiting: 1,
                ..Default::default()
            },
            Counts {
                converged: u64::MAX / 8,
                applying: 3,
                ..Default::default()
            },
        ] {
            assert_eq!(bar(&counts, 10, &Style::default()).chars().count(), 10);
        }
    }
}
