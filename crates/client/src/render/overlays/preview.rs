//! The parts of a preview that only an overlay has. Their length does not grow with the number of families.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use proto::api::{FamilyPreview, OverlayPreview};

use super::{FAMILIES, families, names};
use crate::render::families::{settings, unified};
use crate::render::text::{clean, clean_lines, cut, head, indent, plural};
use crate::render::{Style, compliance};

/// Limits without `--full`: the distinct changes with `-o wide`, the lines of each and of the manifest, and a line's width.
const CHANGES: usize = 8;
const CHANGE_LINES: usize = 20;
const MANIFEST_LINES: usize = 30;
const CHANGE_WIDTH: usize = 160;

/// The titles and bodies of the sections. Where the preview `shows_settings` that changed, those stand for the manifest and the pipelines.
pub fn sections(
    overlay: &OverlayPreview,
    shows_settings: bool,
    full: bool,
    style: &Style,
) -> [(&'static str, String); 8] {
    let notes = |note: fn(&FamilyPreview) -> &str| {
        let noted = overlay.families.iter().filter(|it| !note(it).is_empty());
        let line = |it| format!("{}\n", clean(&format!("{}: {}", name(it), note(it))));
        let text: String = noted.map(line).collect();
        head(&text, if full { usize::MAX } else { FAMILIES })
    };
    let excluded = names(overlay.excluded.iter().map(String::as_str), full);
    let (manifest, changes) = match shows_settings && !full && !style.wide {
        true => Default::default(),
        false => (manifest(overlay, full), changes(overlay, full, style)),
    };
    [
        ("Manifest", manifest),
        ("Changes", changes),
        ("Blocked families", notes(|it| &it.blocked)),
        ("Stages", stages(overlay, full)),
        ("Families that must wait", notes(|it| &it.waits_for)),
        (
            "Agents that would not get it",
            compliance::groups(&overlay.escapes, full, style),
        ),
        ("Families that it does not select", excluded),
        (
            "Limits",
            overlay.limits.lines().map(|it| clean(it) + "\n").collect(),
        ),
    ]
}

/// The families that a start must skip.
pub fn blocked(overlay: &OverlayPreview) -> impl Iterator<Item = &str> {
    let families = overlay.families.iter();
    families
        .filter(|it| !it.blocked.is_empty() && it.exception.is_empty())
        .map(name)
}

fn name(family: &FamilyPreview) -> &str {
    &family.family
}

/// The changes show only pipelines. The components' settings are in the manifest, which can be long.
fn manifest(overlay: &OverlayPreview, full: bool) -> String {
    // The title has the name, and the lines before the settings say nothing else.
    let settings = overlay.manifest.split_once("\nspec:\n").filter(|_| !full);
    match overlay.manifest.lines().count() {
        lines if full || lines <= MANIFEST_LINES => {
            clean_lines(settings.map_or(&overlay.manifest, |(_, settings)| settings))
        }
        lines => format!(
            "{lines} lines with the components' settings; `muster preview --full` prints them"
        ),
    }
}

fn stages(overlay: &OverlayPreview, full: bool) -> String {
    if !full && overlay.families.len() == 1 {
        return String::new();
    }

    let mut queue = overlay.families.iter().filter(|it| it.blocked.is_empty());
    let mut text = String::new();
    for (number, size) in (1..).zip(&overlay.stages) {
        let stage: Vec<_> = queue.by_ref().take(*size as usize).collect();
        if !stage.is_empty() {
            text += &format!(
                "{number}. {}, {}: {}\n",
                families(stage.len()),
                plural(stage.iter().map(|it| it.agents).sum(), "agent"),
                names(stage.into_iter().map(name), full)
            );
        }
    }
    text
}

/// Each distinct change once, with the roles that get it. The most common come first.
fn changes(overlay: &OverlayPreview, full: bool, style: &Style) -> String {
    let width = if full { usize::MAX } else { CHANGE_WIDTH };
    let is_secret = overlay.manifest.is_empty() && !overlay.removal;
    let mut roles_by_diff = BTreeMap::<String, Vec<String>>::new();
    for family in &overlay.families {
        for role in &family.roles {
            let diff = match role.changes.as_slice() {
                [] if is_secret => "only the secret's value changes".to_owned(),
                [] => "only the overlay's own components change".to_owned(),
                changes => settings(changes, &Style::default()),
            };
            let roles = roles_by_diff.entry(diff).or_default();
            roles.push(format!("{}/{}", family.family, role.role));
        }
    }
    let mut distinct: Vec<_> = roles_by_diff.into_iter().collect();
    distinct.sort_by_key(|(_, roles)| Reverse(roles.len()));
    let shown = match (full, style.wide) {
        (true, _) => usize::MAX,
        (_, true) => CHANGES,
        _ => 1,
    };
    let rest = distinct.split_off(distinct.len().min(shown));
    let mut text = String::new();
    for (diff, roles) in distinct {
        let diff: String = diff.lines().map(|line| cut(line, width) + "\n").collect();
        let diff = head(&diff, if full { usize::MAX } else { CHANGE_LINES });
        text += &format!(
            "{}: {}\n{}",
            plural(roles.len() as u64, "role"),
            names(roles.iter().map(String::as_str), full),
            indent(&unified(&diff, style), 4)
        );
    }
    if !rest.is_empty() {
        let changes = plural(rest.len() as u64, "other change");
        text += &format!("… and {changes}; `muster preview --full` shows all\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use proto::api::{ChangeKind, ConfigChange, RoleChanges};

    use super::*;

    fn overlay(count: u64, after: fn(u64) -> String) -> OverlayPreview {
        let family = |number: u64| FamilyPreview {
            family: format!("f{number}"),
            agents: 10,
            roles: vec![RoleChanges {
                role: "agent".into(),
                changes: vec![ConfigChange {
                    kind: ChangeKind::Changed.into(),
                    path: "logs.processors".into(),
                    before: "[batch]".into(),
                    after: after(number),
                }],
            }],
            ..Default::default()
        };
        OverlayPreview {
            families: (0..count).map(family).collect(),
            stages: vec![1, 19, 180],
            ..Default::default()
        }
    }

    fn text(overlay: &OverlayPreview, full: bool) -> String {
        Style::default().sections(sections(overlay, false, full, &Style::default()))
    }

    #[test]
    fn equal_changes_are_shown_once_and_a_blocked_family_has_no_stage() {
        let mut overlay = overlay(3, |_| "[mask, batch]".into());
        overlay.families[0].blocked = "role agent is a bridge".into();
        overlay.families[0].roles.clear();
        overlay.families[2].waits_for = "freeze audit".into();
        assert_eq!(blocked(&overlay).collect::<Vec<_>>(), ["f0"]);
        assert_eq!(
            text(&overlay, false),
            "
Changes
  2 roles: f1/agent, f2/agent
      ~ logs.processors: [batch] → [mask, batch]

Blocked families
  f0: role agent is a bridge

Stages
  1. 1 family, 10 agents: f1
  2. 1 family, 10 agents: f2

Families that must wait
  f2: freeze audit
"
        );
    }

    #[test]
    fn two_hundred_different_families_fit_a_screen() {
        let overlay = overlay(200, |number| format!("[p{number}]"));
        let short = text(&overlay, false);
        assert!(short.lines().count() < 30, "{short}");
        assert!(short.contains("and 199 other changes"), "{short}");
        assert!(text(&overlay, true).contains("[p199]"));
    }
}
