//! The history of a family or overlay, and the revision that was stable before the current one.

use otelconfig::add::secret;
use proto::api::{self, RolloutState};

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Families, Rollouts};
use crate::operator::overlays;
use crate::render::overlays::PREFIX;
use crate::render::text::{clean, shell_quote};

#[derive(Default)]
pub struct History {
    /// 0: none.
    pub stable: u64,
    /// The ID of the open rollout, or empty.
    pub rollout: String,
    pub revisions: Vec<api::RevisionSummary>,
}

impl History {
    pub fn revision(&self, number: u64) -> Option<&api::RevisionSummary> {
        self.revisions.iter().find(|it| it.number == number)
    }
}

/// `family` may be `overlay/NAME` or `secret/NAME`.
pub async fn history(family: &str, client: &Client) -> Result<History, Failure> {
    if secret::is_qualified(family) {
        let detail = super::secrets::read(family, client).await?;
        let head = detail.secret.unwrap_or_default();
        let summary = |it: api::SecretVersion| api::RevisionSummary {
            number: it.number,
            hash: it.hash,
            author: it.author,
            note: it.note,
            ..Default::default()
        };
        return Ok(History {
            stable: head.current,
            rollout: head.rollout,
            revisions: detail.versions.into_iter().map(summary).collect(),
        });
    }
    if let Some(name) = family.strip_prefix(PREFIX) {
        let detail = overlays::read(name, 0, client).await?;
        let head = detail.overlay.unwrap_or_default();
        return Ok(History {
            stable: head.stable,
            rollout: head.rollout,
            revisions: detail.versions,
        });
    }
    let request = api::GetFamilyRequest {
        name: family.to_owned(),
        revision: 0,
    };
    let action = format!("read family {family}");
    let detail = client.call(&action, Families::get_family, &request).await?;
    let head = detail.family.unwrap_or_default();
    Ok(History {
        stable: head.stable,
        rollout: head.rollout,
        revisions: detail.revisions,
    })
}

/// The target of `muster rollout back` without a revision. `None` is the baseline.
pub async fn stable(family: &str, client: &Client) -> Result<Option<u64>, Failure> {
    let history = history(family, client).await?;
    let (name, argument) = (clean(family), shell_quote(family));
    let name_one = format!("name a revision: muster rollout back {argument} REVISION");
    // The operator most likely wants to undo the open rollout, not the one before it.
    if !history.rollout.is_empty() {
        let open = clean(&history.rollout);
        let what = format!("{name} has an open rollout, {open}");
        return Err(Failure::new(Code::Conflict, what).hint(format!(
            "to undo it: muster rollout undo {open}\nto replace it, {name_one} --supersede restart"
        )));
    }
    let request = api::ListRolloutsRequest {
        family: family.to_owned(),
        ..Default::default()
    };
    let call = client.call("list rollouts", Rollouts::list_rollouts, &request);
    let before = before_stable(&history, &call.await?.rollouts);
    let before = before.filter(|it| *it != 0 || !family.contains('/'));
    before.map(|it| (it != 0).then_some(it)).ok_or_else(|| {
        let what = match history.stable {
            0 => format!("{name} has no stable revision"),
            stable => format!("no rollout of {name} shows a stable revision before r{stable}"),
        };
        let hint = match family.strip_prefix("overlay/") {
            Some(overlay) if history.stable == 1 => {
                format!(
                    "remove it with `muster overlays delete {}`, then roll that out",
                    shell_quote(overlay)
                )
            }
            None if history.stable != 0 && !secret::is_qualified(family) => {
                format!("{name_one}, or pass --baseline")
            }
            _ => name_one,
        };
        Failure::new(Code::Conflict, what).hint(hint)
    })
}

/// The revision that the stable one replaced when it was rolled out. The next lower number may be one that failed, or
/// that an operator went back from. `rollouts` is newest first. 0 is the baseline.
fn before_stable(history: &History, rollouts: &[api::Rollout]) -> Option<u64> {
    // Adding an overlay gives the same content a new number.
    let original = |number: u64| {
        let found = history.revisions.iter().find(|it| it.number == number);
        match found {
            Some(it) if it.baseline_of != 0 => 0,
            Some(it) if it.original != 0 => it.original,
            _ => number,
        }
    };
    let stable = original(history.stable);
    if stable == 0 {
        return (history.stable != 0).then_some(0);
    }
    // The baseline can stop every pipeline, so a job that is run again must not go on to it.
    let is_own =
        |it: &&api::Rollout| it.rollout_state() == RolloutState::Completed && it.parent.is_empty();
    let went_back = rollouts.iter().find(is_own).is_some_and(|it| it.back);
    rollouts
        .iter()
        .filter(|it| it.rollout_state() == RolloutState::Completed && original(it.to) == stable)
        .map(|it| original(it.from))
        .find(|from| *from < stable)
        .filter(|from| *from != 0 || !went_back)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `steps` are the completed rollouts, oldest first. Revision 9 is revision 2 with an overlay.
    fn before(steps: &[(u64, u64)]) -> Option<u64> {
        let history = History {
            stable: steps.last().map_or(0, |step| step.1),
            revisions: vec![api::RevisionSummary {
                number: 9,
                original: 2,
                ..Default::default()
            }],
            ..History::default()
        };
        let rollout = |&(from, to)| api::Rollout {
            from,
            to,
            back: to < from,
            rollout_state: RolloutState::Completed.into(),
            ..Default::default()
        };
        let rollouts: Vec<_> = steps.iter().rev().map(rollout).collect();
        before_stable(&history, &rollouts)
    }

    #[test]
    fn previous_revision_is_the_one_that_the_stable_one_replaced() {
        assert_eq!(before(&[]), None);
        assert_eq!(before(&[(0, 1)]), Some(0));
        assert_eq!(before(&[(0, 1), (1, 3)]), Some(1));
        // Going back twice does not undo the first step.
        assert_eq!(before(&[(0, 1), (1, 2), (2, 3), (3, 2)]), Some(1));
        assert_eq!(before(&[(0, 1), (1, 2), (2, 1)]), None);
        // Revision 2 was abandoned.
        assert_eq!(before(&[(0, 1), (1, 2), (2, 1), (1, 3)]), Some(1));
        // An overlay's rollout is not a step of the family.
        assert_eq!(before(&[(0, 1), (1, 2), (2, 9)]), Some(1));
        assert_eq!(before(&[(0, 1), (1, 2), (2, 9), (9, 10)]), Some(2));
    }
}
