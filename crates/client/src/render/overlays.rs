//! The output of `muster overlays`, and what the displays of an overlay's preview and rollout share.

pub mod preview;
pub mod progress;

use proto::api;
use proto::enums::words;

use crate::render::governance::tally;
use crate::render::table::{facts, table};
use crate::render::text::{clean, or_dash, revision, short, thousands};
use crate::render::{Style, Tone};

/// Commands take `overlay/NAME` in place of a family.
pub const PREFIX: &str = "overlay/";

/// Lists of families are cut after this many names or rows.
const FAMILIES: usize = 12;

/// `family web`, `overlay mask-emails` or `secret vendor-a`, for messages.
pub fn subject(family: &str) -> String {
    match family.split_once('/') {
        Some((kind, name)) => format!("{kind} {name}"),
        None => format!("family {family}"),
    }
}

pub fn list(response: &api::ListOverlaysResponse, _: &Style) -> String {
    if response.overlays.is_empty() {
        return "no overlays; `muster apply -f FILE` creates one\n".to_owned();
    }
    let row = |overlay: &api::Overlay| {
        vec![
            clean(&overlay.name),
            or_dash(&overlay.owner),
            revision(overlay.stable),
            latest(overlay),
            thousands(overlay.selected.into()),
            thousands(overlay.adopted.into()),
            or_dash(&overlay.rollout),
            or_dash(&overlay.source),
        ]
    };
    let headers = [
        "NAME",
        "OWNER",
        "STABLE",
        "LATEST",
        ">SELECTED",
        ">ADOPTED",
        "ROLLOUT",
        "SOURCE",
    ];
    table(&headers, response.overlays.iter().map(row))
}

pub fn detail(response: &api::OverlayDetail, style: &Style) -> String {
    let overlay = response.overlay.clone().unwrap_or_default();
    let families = format!("{} selected, {} adopted", overlay.selected, overlay.adopted);
    let outdated = response
        .outdated
        .then(|| super::leaks::refresh(&response.outdated_reason));
    let head = facts([
        ("Overlay", style.paint(Tone::Title, &clean(&overlay.name))),
        ("Owner", clean(&overlay.owner)),
        ("Source", clean(&overlay.source)),
        ("Stable", revision(overlay.stable)),
        ("Latest", latest(&overlay)),
        ("Families", families),
        ("Rollout", clean(&overlay.rollout)),
        ("Patterns", outdated.unwrap_or_default()),
    ]);
    let (title, recent) = super::revisions::recent(&response.versions, &[overlay.stable], style);
    head + &style.sections([
        (title.as_str(), versions(&recent, style)),
        ("Families", adoptions(&response.families, style)),
    ])
}

fn latest(overlay: &api::Overlay) -> String {
    let removal = if overlay.deleting { " (removal)" } else { "" };
    revision(overlay.latest) + removal
}

fn versions(versions: &[api::RevisionSummary], style: &Style) -> String {
    let row = |it: &api::RevisionSummary| {
        let note = match it.rejected.as_str() {
            "" => clean(&it.note),
            why => format!("rejected {}", clean(why)),
        };
        vec![
            revision(it.number).into(),
            short(&it.hash).into(),
            style.state_cell(&words(it.revision_state())),
            or_dash(&it.author).into(),
            style.age(it.created_ms).into(),
            tally(it.approvals, &it.given).into(),
            note.into(),
        ]
    };
    let headers = ["", "HASH", "STATE", "AUTHOR", "AGE", "APPROVALS", "NOTE"];
    table(&headers, versions.iter().map(row))
}

/// One line for each version, with the families that lack the overlay first.
fn adoptions(families: &[api::Adoption], style: &Style) -> String {
    let mut sorted: Vec<_> = families.iter().collect();
    sorted.sort_by_key(|it| it.version);
    let line = |same: &[&api::Adoption]| {
        let label = match same[0].version {
            0 => "without it".to_owned(),
            version => format!("with {}", revision(version)),
        };
        let names = names(same.iter().map(|it| it.family.as_str()), style.wide);
        format!("{label}: {names}\n")
    };
    let by_version = sorted.chunk_by(|a, b| a.version == b.version);
    by_version.map(line).collect()
}

/// For example `api, db and 188 more`.
fn names<'a>(names: impl IntoIterator<Item = &'a str>, all: bool) -> String {
    let names: Vec<&str> = names.into_iter().collect();
    match names.split_at_checked(FAMILIES) {
        Some((shown, rest)) if !all && !rest.is_empty() => {
            let more = thousands(rest.len() as u64);
            format!("{} and {more} more", clean(&shown.join(", ")))
        }
        _ => clean(&names.join(", ")),
    }
}

/// `1 family` or `12 families`.
pub fn families(count: usize) -> String {
    match count {
        1 => "1 family".to_owned(),
        _ => format!("{} families", thousands(count as u64)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_without_the_overlay_come_first() {
        let adoption = |number: u64| api::Adoption {
            family: format!("f{number}"),
            version: u64::from(number != 150),
            ..Default::default()
        };
        let families: Vec<_> = (0..200).map(adoption).collect();
        let text = adoptions(&families, &Style::default());
        assert!(
            text.starts_with("without it: f150\nwith r1: f0, f1, "),
            "{text}"
        );
        assert!(text.ends_with("f11 and 187 more\n"), "{text}");
        assert!(adoptions(&families, &Style::wide()).ends_with("f199\n"));
    }
}
