//! The consequences of a change that a reviewer must not miss.

use itertools::Itertools;
use proto::api;

use crate::render::text::clean;
use crate::render::{Style, Tone};

/// One line for each effect, in the server's order of importance.
pub fn list(effects: &[api::Effect], style: &Style) -> String {
    let line = |effect: &api::Effect| {
        let message = style.paint(Tone::InProgress, &clean(&effect.message));
        match clean(&effect.path).as_str() {
            "" => format!("{message}\n"),
            path => format!("{message} ({path})\n"),
        }
    };
    effects.iter().map(line).collect()
}

/// Names a new file and its rotated copies, such as `app.log` and `app.log.1`, in one effect.
pub fn with_rotated_files(effects: &[api::Effect]) -> Vec<api::Effect> {
    let mut merged: Vec<api::Effect> = Vec::new();
    for effect in effects {
        let original = merged
            .iter_mut()
            .find_map(|it| Some((rotation_suffix(effect, it)?, it)));
        match original {
            Some((suffix, original)) => original.message += &format!(", also with {suffix}"),
            None => merged.push(effect.clone()),
        }
    }
    merged
}

fn rotation_suffix<'a>(copy: &'a api::Effect, original: &api::Effect) -> Option<&'a str> {
    let are_files = [copy, original]
        .iter()
        .all(|it| it.kind() == api::EffectKind::NewFilePath);
    let is_same_reach = (&copy.role, copy.agents) == (&original.role, original.agents);
    let suffix = copy.subject.strip_prefix(&original.subject)?;

    let is_rotation = suffix.starts_with(['.', '-'])
        && suffix[1..]
            .chars()
            .all(|it| it.is_ascii_digit() || it == '?');
    (are_files && is_same_reach && is_rotation).then_some(suffix)
}

/// The first `limit` effects of each kind, and a line for the rest, so that many of one kind hide no other.
pub fn first_of_each_kind(effects: &[api::Effect], limit: usize) -> Vec<api::Effect> {
    let kinds = effects.iter().map(|it| it.kind).unique();
    let of_kind = |kind| {
        let mut listed: Vec<_> = effects
            .iter()
            .filter(|it| it.kind == kind)
            .cloned()
            .collect();
        let rest = listed.split_off(listed.len().min(limit));
        // The server sums up what exceeds its own limit in an effect without a subject.
        let over = if rest.iter().any(|it| it.subject.is_empty()) {
            "over "
        } else {
            ""
        };
        listed.extend((!rest.is_empty()).then(|| api::Effect {
            message: format!("… and {over}{} more of this kind", rest.len()),
            ..api::Effect::default()
        }));
        listed
    };
    kinds.flat_map(of_kind).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rotated_copies_share_their_files_line() {
        let file = |path: &str| api::Effect {
            kind: api::EffectKind::NewFilePath.into(),
            subject: path.into(),
            message: path.into(),
            ..api::Effect::default()
        };
        let all = ["/a.log", "/a.log-20??", "/a.log.1", "/a.log.key"].map(file);
        assert_eq!(
            list(&with_rotated_files(&all), &Style::default()),
            "/a.log, also with -20??, also with .1\n/a.log.key\n"
        );
    }

    #[test]
    fn forty_destinations_do_not_hide_that_tls_is_off() {
        let effect = |kind: api::EffectKind, subject: &str| api::Effect {
            kind: kind.into(),
            subject: subject.into(),
            message: subject.into(),
            ..api::Effect::default()
        };
        let mut all = vec![effect(api::EffectKind::NewDestination, "site"); 40];
        all.push(effect(api::EffectKind::TlsOff, "no TLS"));
        assert_eq!(
            list(&first_of_each_kind(&all, 2), &Style::default()),
            "site\nsite\n… and 38 more of this kind\nno TLS\n"
        );
    }
}
