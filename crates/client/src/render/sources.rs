//! The output of `muster sources`.

use proto::api;
use proto::enums::words;

use crate::render::Style;
use crate::render::table::table;
use crate::render::text::{clean, head, or_dash, prefixed, short};

/// Width of the columns that list objects, in characters. `-o wide` does not truncate.
const NAMES_WIDTH: usize = 50;
/// For each source. `-o wide` lists all.
const BEHIND_LINES: usize = 20;

pub fn sources(response: &api::ListSourcesResponse, style: &Style) -> String {
    if response.sources.is_empty() {
        return "no sources; `muster apply -f DIR --source NAME` creates one\n".to_owned();
    }
    let names = |names: &[String]| style.fit(or_dash(&names.join(", ")), NAMES_WIDTH);
    let has_rules = |it: &api::Source| !it.overlays.is_empty() || !it.policies.is_empty();
    let with_rules = response.sources.iter().any(has_rules);
    let mut headers = vec!["NAME", "ACTIVATES", "FAMILIES", "PLANS"];
    if with_rules {
        headers.extend(["OVERLAYS", "POLICIES"]);
    }
    headers.extend(["COMMIT", "SYNC", "APPLIED", "BY"]);
    let row = |source: &api::Source| {
        let mut row = vec![
            clean(&source.name),
            activates(source),
            names(&source.families),
            names(&source.plans),
        ];
        if with_rules {
            row.extend([names(&source.overlays), names(&source.policies)]);
        }
        row.extend([
            commit(source, style),
            sync(source.sync()),
            style.age(source.applied_ms),
            or_dash(&source.applied_by),
        ]);
        row
    };
    let behind = response.sources.iter().map(|it| behind(it, style));
    table(&headers, response.sources.iter().map(row))
        + &style.sections([("Not in sync", behind.collect())])
}

fn sync(state: api::SyncState) -> String {
    match state {
        api::SyncState::Unspecified => "-".to_owned(),
        state => words(state),
    }
}

/// One line for each family or overlay whose latest revision is not stable.
fn behind(source: &api::Source, style: &Style) -> String {
    let line = |it: &api::SyncDetail| {
        let stable = match it.stable {
            0 => "no stable revision".to_owned(),
            stable => format!("stable r{stable}"),
        };
        format!(
            "{}: {} has {stable}, latest r{}{}\n",
            clean(&source.name),
            clean(&it.family),
            it.latest,
            prefixed(". ", &it.detail)
        )
    };
    let lines: String = source.not_synced.iter().map(line).collect();
    head(&lines, style.limit(BEHIND_LINES))
}

/// Confirms `sources set`.
pub fn set(source: &api::Source) -> String {
    let name = clean(&source.name);
    let does = match source.plan.as_str() {
        "" => format!("source {name} only stores revisions; operators start the rollouts\n"),
        plan => format!(
            "source {name} may start rollouts with plan {}\n",
            clean(plan)
        ),
    };
    match source.appliers.as_slice() {
        [] => does,
        appliers => format!("{does}only {} can apply it\n", clean(&appliers.join(", "))),
    }
}

fn commit(source: &api::Source, style: &Style) -> String {
    if style.wide {
        or_dash(&source.commit)
    } else {
        short(&source.commit)
    }
}

fn activates(source: &api::Source) -> String {
    match source.plan.as_str() {
        "" => "drafts only".to_owned(),
        plan => format!("with plan {}", clean(plan)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_shows_its_objects_and_permissions() {
        let git = api::Source {
            name: "git".into(),
            plan: "careful".into(),
            families: vec!["pii".into(), "web".into()],
            commit: "0123456789abcdef".into(),
            applied_ms: 40_000,
            applied_by: "ci".into(),
            sync: api::SyncState::OutOfSync.into(),
            not_synced: vec![api::SyncDetail {
                family: "pii".into(),
                stable: 3,
                latest: 4,
                detail: "Rolled back".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let drafts = api::Source {
            name: "lab".into(),
            ..Default::default()
        };
        assert_eq!(
            set(&git),
            "source git may start rollouts with plan careful\n"
        );
        assert_eq!(
            set(&drafts),
            "source lab only stores revisions; operators start the rollouts\n"
        );
        let style = Style::at(100_000);
        let text = sources(
            &api::ListSourcesResponse {
                sources: vec![git, drafts],
            },
            &style,
        );
        assert_eq!(
            text,
            "\
NAME   ACTIVATES           FAMILIES   PLANS   COMMIT         SYNC          APPLIED   BY
git    with plan careful   pii, web   -       0123456789ab   out of sync   1m        ci
lab    drafts only         -          -       -              -             -         -

Not in sync
  git: pii has stable r3, latest r4. Rolled back
"
        );
        let none = sources(&api::ListSourcesResponse::default(), &style);
        assert!(none.contains("--source NAME"), "{none}");
    }
}
