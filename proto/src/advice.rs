//! Converts a message with remedies to the API's form.

use primitives::advice::{Advice, Remedy};

use crate::api::{self, RemedyKind};

impl From<&Advice> for api::Advice {
    fn from(advice: &Advice) -> Self {
        let mut parts = Vec::new();
        for part in advice.parts() {
            let (kind, value) = part.remedy.as_ref().map(kind_and_value).unwrap_or_default();
            parts.push(api::AdvicePart {
                text: part.text.clone(),
                remedy: kind.into(),
                value,
            });
        }
        api::Advice { parts }
    }
}

fn kind_and_value(remedy: &Remedy) -> (RemedyKind, String) {
    match remedy {
        Remedy::Family(value) => (RemedyKind::Family, value.clone()),
        Remedy::WholeRole(value) => (RemedyKind::WholeRole, value.clone()),
        Remedy::Backend(value) => (RemedyKind::Backend, value.clone()),
        Remedy::AnyBackend => (RemedyKind::AnyBackend, String::new()),
        Remedy::OtherName => (RemedyKind::OtherName, String::new()),
        Remedy::Replace => (RemedyKind::Replace, String::new()),
        Remedy::Revision(value) => (RemedyKind::Revision, value.to_string()),
        Remedy::Answer(value) => (RemedyKind::Answer, value.clone()),
        Remedy::Selector => (RemedyKind::Selector, String::new()),
        Remedy::MatchingAgents => (RemedyKind::MatchingAgents, String::new()),
        Remedy::Import => (RemedyKind::Import, String::new()),
        Remedy::Repository => (RemedyKind::Repository, String::new()),
        Remedy::ListRollouts(value) => (RemedyKind::ListRollouts, value.clone()),
        Remedy::Undo(value) => (RemedyKind::Undo, value.clone()),
        Remedy::Reach(value) => (RemedyKind::Reach, value.to_string()),
    }
}
