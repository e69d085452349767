//! Shortens the history of a family or an overlay, which grows with every change.

use proto::api::RevisionSummary;

use crate::render::Style;

const NEWEST: usize = 3;

/// The newest revisions and those `in_use`, and a title for them. `-o wide` has them all.
pub fn recent(
    all: &[RevisionSummary],
    in_use: &[u64],
    style: &Style,
) -> (String, Vec<RevisionSummary>) {
    let shown: Vec<RevisionSummary> = all
        .iter()
        .enumerate()
        .filter(|(index, it)| style.wide || *index < NEWEST || in_use.contains(&it.number))
        .map(|(_, it)| it.clone())
        .collect();
    let title = match all.len() - shown.len() {
        0 => "Revisions".to_owned(),
        more => format!("Revisions (-o wide has {more} more)"),
    };
    (title, shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_stable_revision_is_still_listed() {
        let revision = |number| RevisionSummary {
            number,
            ..Default::default()
        };
        let all = Vec::from_iter((1..=9).rev().map(revision));
        let (title, shown) = recent(&all, &[2], &Style::default());
        assert_eq!(title, "Revisions (-o wide has 5 more)");
        assert_eq!(shown, [9, 8, 7, 2].map(revision));
        assert_eq!(recent(&all, &[2], &Style::wide()).1, all);
    }
}
