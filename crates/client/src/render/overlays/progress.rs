//! The families of an overlay's rollout, as a screen and as a log.

use itertools::Itertools;
use proto::api::{FamilyProgress, FamilyStatus as Status, OverlayProgress};

use super::{FAMILIES, families};
use crate::render::table::table;
use crate::render::text::{clean, indent, or_dash, prefixed, revision, thousands};
use crate::render::{Style, Tone};

const DETAIL_WIDTH: usize = 70;

/// The statuses that need attention come first, so that a shortened table still has them.
const STATUSES: [(Status, &str, Tone); 8] = [
    (Status::Stopped, "stopped", Tone::Bad),
    (Status::RollingBack, "rolling back", Tone::InProgress),
    (Status::Busy, "busy", Tone::InProgress),
    (Status::Running, "running", Tone::InProgress),
    (Status::Skipped, "skipped", Tone::Bad),
    (Status::RolledBack, "rolled back", Tone::Bad),
    (Status::Done, "done", Tone::Good),
    (Status::Pending, "pending", Tone::Quiet),
];

/// The stage, the number of families with each status, and a table of families. `-o wide` lists them all.
pub fn screen(overlay: &OverlayProgress, style: &Style) -> String {
    let mut counts = STATUSES.iter().filter_map(|(status, name, tone)| {
        let same = overlay.families.iter().filter(|it| it.status() == *status);
        let count = same.count();
        (count > 0).then(|| style.paint(*tone, &format!("{count} {name}")))
    });
    let mut text = format!(
        "{}{}: {}\n",
        stage(overlay).map_or_else(String::new, |stage| stage + ", "),
        families(overlay.families.len()),
        counts.join(", ")
    );
    let mut sorted: Vec<_> = overlay.families.iter().collect();
    sorted.sort_by_key(|it| (rank(it), it.stage));
    let rest = sorted.split_off(sorted.len().min(style.limit(FAMILIES)));
    let mut headers = vec![
        "FAMILY",
        "OWNER",
        ">STAGE",
        "STATUS",
        "REVISION",
        ">CONVERGED",
        ">FAILED",
    ];
    headers.extend(style.wide.then_some("ROLLOUT"));
    headers.push("DETAIL");
    if !sorted.is_empty() {
        let rows = sorted.into_iter().map(|family| row(family, style));
        text += &indent(&table(&headers, rows), 2);
    }
    if !rest.is_empty() {
        text += &format!("  … and {} more; `-o wide` lists all\n", rest.len());
    }
    text
}

/// One line about the families that are being updated, if there are any.
pub fn running(overlay: &OverlayProgress) -> Option<String> {
    let running = overlay.families.iter();
    let running: Vec<_> = running
        .filter(|it| it.status() == Status::Running)
        .collect();
    let sum = |of: fn(&FamilyProgress) -> u64| thousands(running.iter().map(|it| of(it)).sum());
    let (converged, members) = (sum(|it| it.converged), sum(|it| it.members));
    let families = families(running.len());
    (!running.is_empty()).then(|| format!("{families} running, {converged}/{members} converged"))
}

/// A line for a new stage, and for each family whose status has changed, except to running.
pub fn log(before: Option<&OverlayProgress>, now: &OverlayProgress) -> Vec<String> {
    let is_new_stage = before.is_none_or(|before| before.stage != now.stage);
    let changed = now.families.iter().filter(|family| {
        let mut old = before.iter().flat_map(|before| &before.families);
        let old = old.find(|old| old.family == family.family);
        let old = old.map_or(Status::Pending, FamilyProgress::status);
        ![old, Status::Running].contains(&family.status())
    });
    let line = |it: &FamilyProgress| {
        let agents = match it.status() {
            Status::Done => format!(", {} converged", converged(it)),
            _ => String::new(),
        };
        let detail = prefixed(": ", &detail(it));
        format!(
            "family {} {}{agents}{detail}",
            clean(&it.family),
            status(it).0
        )
    };
    // Families that ended an earlier stage are listed before the stage that follows them.
    let (earlier, current): (Vec<_>, Vec<_>) =
        changed.partition(|it| (1..now.stage).contains(&it.stage));
    let earlier = earlier.into_iter().map(line);
    let stage = stage(now).filter(|_| is_new_stage);
    earlier
        .chain(stage)
        .chain(current.into_iter().map(line))
        .collect()
}

fn stage(overlay: &OverlayProgress) -> Option<String> {
    // A rollback has one stage, but its families keep the numbers that they had.
    let has_all = overlay
        .families
        .iter()
        .all(|it| it.stage as usize <= overlay.stages.len());
    (overlay.stage > 0 && has_all && overlay.families.len() > 1)
        .then(|| format!("stage {} of {}", overlay.stage, overlay.stages.len()))
}

fn row(family: &FamilyProgress, style: &Style) -> Vec<comfy_table::Cell> {
    let (name, tone) = status(family);
    let stage = match family.stage {
        0 => "-".to_owned(),
        stage => stage.to_string(),
    };
    let mut row = vec![
        clean(&family.family).into(),
        or_dash(&family.owner).into(),
        stage.into(),
        style.cell(tone, name),
        revision(family.revision).into(),
        converged(family).into(),
        thousands(family.failed).into(),
    ];
    row.extend(style.wide.then(|| or_dash(&family.rollout).into()));
    row.push(style.fit(detail(family), DETAIL_WIDTH).into());
    row
}

fn converged(family: &FamilyProgress) -> String {
    format!(
        "{}/{}",
        thousands(family.converged),
        thousands(family.members)
    )
}

fn detail(family: &FamilyProgress) -> String {
    match family.skipped_by.as_str() {
        "" => clean(&family.detail),
        by => clean(&format!("{} (by {by})", family.detail)),
    }
}

/// A status from a newer server sorts first.
fn rank(family: &FamilyProgress) -> Option<usize> {
    STATUSES.iter().position(|it| it.0 == family.status())
}

fn status(family: &FamilyProgress) -> (&'static str, Tone) {
    rank(family).map_or(("unknown", Tone::Quiet), |at| {
        (STATUSES[at].1, STATUSES[at].2)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(count: usize) -> OverlayProgress {
        let family = |number| FamilyProgress {
            family: format!("f{number}"),
            status: Status::Pending.into(),
            members: 5,
            ..Default::default()
        };
        OverlayProgress {
            families: (0..count).map(family).collect(),
            stage: 1,
            stages: vec![1, 19, 180],
            ..Default::default()
        }
    }

    #[test]
    fn a_stopped_family_is_shown_among_two_hundred() {
        let mut overlay = pending(200);
        overlay.families[199].set_status(Status::Stopped);
        overlay.families[199].detail = "1 agent rejected the new config".into();
        let text = screen(&overlay, &Style::default());
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(
            lines[0],
            "stage 1 of 3, 200 families: 1 stopped, 199 pending"
        );
        assert!(
            lines[2].starts_with("  f199 ") && lines[2].ends_with("new config"),
            "{text}"
        );
        assert_eq!(lines[14..], ["  … and 188 more; `-o wide` lists all"]);
        assert_eq!(screen(&overlay, &Style::wide()).lines().count(), 202);
    }

    #[test]
    fn the_log_has_only_changes_of_stage_and_status() {
        let before = pending(3);
        assert_eq!(log(None, &before), ["stage 1 of 3"]);
        let mut now = before.clone();
        now.families[0].converged = 5;
        assert!(log(Some(&before), &now).is_empty());
        (now.stage, now.families[0].stage, now.families[1].stage) = (2, 1, 2);
        now.families[0].set_status(Status::Done);
        now.families[1].set_status(Status::Running);
        assert_eq!(
            log(Some(&before), &now),
            ["family f0 done, 5/5 converged", "stage 2 of 3",]
        );
    }
}
