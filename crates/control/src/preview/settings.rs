//! What a revision changes apart from its configs, which the diff groups cover.

use manifest::{setting_changes, spec_of};
use partition::control::{Documents, is_draft};
use proto::{api, store};

use crate::revisions::checks;
use crate::typed;

/// Adds the changed settings, and warnings for lost safeguards and for a flow check that cannot see.
pub(super) fn describe(
    documents: &Documents,
    revision: &store::Revision,
    shown: &mut api::PreviewResponse,
) {
    let name = &revision.family;
    let Some(family) = documents.families.get(name).map(|family| &family.value) else {
        return;
    };
    let after = spec_of(family, revision);
    // A draft's stored findings are shown anyway.
    if !is_draft(revision) {
        shown.findings.extend(checks::blind_spots(&after));
    }
    let compared = match documents.last_stable(family) {
        0 => documents
            .revisions
            .matching(name, |it| it.number < revision.number)
            .next_back(),
        stable => documents.revision(name, stable),
    };
    if let Some(compared) = compared.map(|compared| &compared.value) {
        let before = spec_of(family, compared);
        let changes = setting_changes(Some(&before), &after);
        shown.compared_revision = compared.number;
        shown.setting_changes = changes.iter().map(typed::change).collect();
        shown
            .findings
            .extend(checks::weakened(compared.number, &before, &after));
    }
}
