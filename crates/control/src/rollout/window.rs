//! Stores and shows a rollout's compliance window: how long its members took to converge. See [`fleet::compliance`].

use fleet::compliance;
use proto::uid::Uid;
use proto::{api, store};

use crate::context::Context;
use partition::client::Batch;
use partition::client::rollouts::{Converged, outline};

/// How long this rollout's members have taken so far. Reads every member.
pub fn of(cx: &Context, stored: &store::Rollout) -> store::Window {
    ask(cx, &Batch::default(), stored)()
}

/// As [`of`], as part of a batch.
pub fn ask<'a>(
    cx: &'a Context,
    batch: &'a Batch,
    stored: &'a store::Rollout,
) -> impl FnOnce() -> store::Window {
    let replies = batch.of_members(cx, stored, Converged(outline(stored)));
    move || {
        let (converged, open) = merge(replies());
        window(stored.started_ms, &converged, open)
    }
}

/// How many members had converged at each time. Reads every member.
pub fn curve(cx: &Context, stored: &store::Rollout) -> Vec<api::ConvergencePoint> {
    let (converged, _) = merge(Batch::default().of_members(
        cx,
        stored,
        Converged(outline(stored)),
    )());
    let elapsed_ms = |(at, _): &(u64, Uid)| at.saturating_sub(stored.started_ms);
    points(converged.iter().map(elapsed_ms).collect())
}

/// The most points in a curve.
const POINTS: usize = 100;

fn points(mut elapsed_ms: Vec<u64>) -> Vec<api::ConvergencePoint> {
    elapsed_ms.sort_unstable();
    // Equal spans of time, so that the pause after a small first wave shows.
    let span = elapsed_ms.last().map_or(1, |last| last / POINTS as u64 + 1);
    let mut converged = 0;
    let spans = elapsed_ms.chunk_by(|a, b| a / span == b / span);
    spans
        .map(|times| {
            converged += times.len() as u64;
            api::ConvergencePoint {
                elapsed_ms: times[times.len() - 1],
                converged,
            }
        })
        .collect()
}

fn merge(replies: Vec<(Vec<(u64, Uid)>, u64)>) -> (Vec<(u64, Uid)>, u64) {
    let mut converged = Vec::new();
    let mut open = 0;
    for (done, rest) in replies {
        converged.extend(done);
        open += rest;
    }
    (converged, open)
}

pub fn view(window: store::Window) -> api::Window {
    let store::Window {
        p50_ms,
        p99_ms,
        last_ms,
        converged,
        open,
        last,
    } = window;

    api::Window {
        p50_ms,
        p99_ms,
        last_ms,
        converged,
        open,
        last: Uid::from_wire(&last).map_or_else(|_| String::new(), |uid| uid.to_string()),
    }
}

fn window(activated_ms: u64, converged: &[(u64, Uid)], open: u64) -> store::Window {
    let compliance::Window {
        p50_ms,
        p99_ms,
        last_ms,
        converged: members,
        open,
    } = compliance::window(activated_ms, converged.iter().map(|(at, _)| *at), open);

    let last = converged.iter().max();
    store::Window {
        p50_ms: p50_ms.unwrap_or(0),
        p99_ms: p99_ms.unwrap_or(0),
        last_ms: last_ms.unwrap_or(0),
        converged: members,
        open,
        last: last.map_or_else(Vec::new, |(_, uid)| uid.as_bytes().to_vec()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uid(last: u8) -> Uid {
        let mut bytes = [7; 16];
        bytes[15] = last;
        Uid::from_wire(&bytes).unwrap()
    }

    #[test]
    fn the_last_agent_is_the_one_that_converged_last() {
        let converged = [(3_000, uid(1)), (9_000, uid(2)), (0, uid(3))];
        let window = window(1_000, &converged, 4);
        assert_eq!(window.last, uid(2).as_bytes());
        assert_eq!(
            (window.p50_ms, window.p99_ms, window.last_ms),
            (2_000, 8_000, 8_000)
        );
        assert_eq!((window.converged, window.open), (3, 4));
    }

    #[test]
    fn a_curve_keeps_its_canary_and_its_end() {
        let curve = points([500].into_iter().chain(60_000..1_000_000).collect());
        assert!(curve.len() <= POINTS);
        assert_eq!((curve[0].elapsed_ms, curve[0].converged), (500, 1));
        let last = curve.last().unwrap();
        assert_eq!((last.elapsed_ms, last.converged), (999_999, 940_001));
        assert_eq!(points(vec![]), []);
    }

    #[test]
    fn while_nobody_has_converged_there_is_no_last_agent() {
        let window = window(1_000, &[], 2);
        assert!(window.last.is_empty());
        assert_eq!((window.converged, window.open, window.last_ms), (0, 2, 0));
    }
}
