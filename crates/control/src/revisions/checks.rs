//! Every check that a revision has to pass: what is wrong with a family as it is written, and with the agents that there
//! are now. All findings at once; a revision is validated if no error is among them.
//!
//! Validation runs before the revision is proposed. An apply overtaken by another is refused, so nothing is stored
//! unchecked.

use otelconfig::add::durability;
use otelconfig::add::variables::Variables;
use otelconfig::family::Role;
use otelconfig::judge::census::Census;
use otelconfig::judge::validate::Policy;
use primitives::memo::Memo;
use proto::api::{Finding, FindingKind};
use proto::store::{self, RevisionState};
use state::control::config_map;
use state::partition::merged_config;

use crate::context::Context;
use manifest::FamilySpec;
use partition::Partition;
use partition::client::Query;
use partition::control::{Documents, files, is_draft};

mod hosts;
mod ports;

pub use hosts::{incomplete, unchosen};
pub use manifest::checks::{
    blind_spots, conditional, configs, error, is_error, note, paste_warnings, warning,
};
pub use ports::closed_ports;

/// How many errors a message quotes. The revision stores all of them.
const ERRORS_TOLD: usize = 5;

/// No policy or test blocks a return to an earlier revision, so their errors become warnings.
pub fn for_start(findings: Vec<Finding>, back: bool) -> Vec<Finding> {
    let soften = |it: Finding| match back {
        true => Finding {
            path: it.path.clone(),
            note: it.note,
            ..warning(it.kind(), &it.role, it.message)
        },
        false => it,
    };
    findings.into_iter().map(soften).collect()
}

/// One line for each error.
pub fn errors(family: &str, findings: &[Finding]) -> Vec<String> {
    refusals(family, findings).map(|it| it.message).collect()
}

/// The errors among the findings, with messages that name their family and role.
pub fn refusals(family: &str, findings: &[Finding]) -> impl Iterator<Item = Finding> {
    findings
        .iter()
        .filter(|it| is_error(it))
        .map(move |it| Finding {
            message: match it.role.as_str() {
                // A finding about the whole family names it already.
                "" => it.message.clone(),
                role => format!("family {family}, role {role}: {}", it.message),
            },
            object: format!("family/{family}"),
            ..it.clone()
        })
}

/// Why a draft cannot be approved or started, and how to fix that. `None` if the revision is no draft.
pub fn draft_refusal(revision: &store::Revision) -> Option<String> {
    let store::Revision { family, number, .. } = revision;
    is_draft(revision).then(|| {
        format!(
            "{family} revision {number} is a draft: {}; fix that and apply it again, or, if the cause has gone since, let \
             it be checked again with `muster families validate {family} --revision {number}`",
            summed(&errors(family, &found(revision)))
        )
    })
}

/// The first few errors on one line.
pub fn summed(errors: &[String]) -> String {
    let more = errors.len().saturating_sub(ERRORS_TOLD);
    let told = errors.iter().take(ERRORS_TOLD).cloned();
    let more = (more > 0).then(|| format!("and {more} more"));
    match told.chain(more).collect::<Vec<_>>().join("; ") {
        none if none.is_empty() => "its checks did not run".to_owned(),
        some => some,
    }
}

const STORED_ERROR: &str = "error";
const STORED_WARNING: &str = "warning";

/// What the checks of a revision found when they last ran.
pub fn found(revision: &store::Revision) -> Vec<Finding> {
    let shown = |stored: &store::Finding| Finding {
        kind: match stored.kind {
            0 => kind_before_0_4(stored).into(),
            kind => kind,
        },
        note: stored.note || is_note_before_0_6(stored),
        path: stored.path.clone(),
        ..manifest::checks::finding(
            FindingKind::Unspecified,
            &stored.role,
            match stored.severity.as_str() {
                STORED_ERROR => proto::api::Severity::Error,
                _ => proto::api::Severity::Warning,
            },
            stored.message.clone(),
        )
    };
    revision.findings.iter().map(shown).collect()
}

/// Earlier releases stored no kind, but their wording can no longer change.
fn kind_before_0_4(stored: &store::Finding) -> FindingKind {
    match stored {
        _ if stored.message.contains("(policy/") => FindingKind::Policy,
        _ if stored.message.contains(" was not validated: ") => FindingKind::Collector,
        _ if !stored.path.is_empty() => FindingKind::Config,
        _ => FindingKind::Unspecified,
    }
}

/// The only note that earlier releases stored.
fn is_note_before_0_6(stored: &store::Finding) -> bool {
    stored.message.starts_with("not tested for leaks: ")
}

/// The same revision with what its checks have found now.
pub fn checked(revision: &store::Revision, findings: &[Finding]) -> store::Revision {
    let state = match findings.iter().any(is_error) {
        true => RevisionState::Draft,
        false => RevisionState::Validated,
    };

    let mut errors_first = findings.to_vec();
    errors_first.sort_by_key(|finding| !is_error(finding));
    let stored = errors_first.iter().map(|finding| store::Finding {
        kind: finding.kind,
        note: finding.note,
        severity: match is_error(finding) {
            true => STORED_ERROR.to_owned(),
            false => STORED_WARNING.to_owned(),
        },
        path: finding.path.clone(),
        message: finding.message.clone(),
        role: finding.role.clone(),
    });

    store::Revision {
        state: state.into(),
        findings: stored.collect(),
        ..revision.clone()
    }
}

/// What the composed roles violate. It scans the agents only if a role breaks a rule that has a condition.
pub fn fleet_policies(
    cx: &Context,
    documents: &Documents,
    family: &str,
    roles: &[Role],
    variables: Option<&Variables>,
) -> Vec<Finding> {
    let policies = documents.fleet_policies().into_iter();
    let now_ms = partition::ledger::now_ms();
    let policies: Vec<_> = policies.map(|it| it.for_family(family, now_ms)).collect();
    manifest::checks::fleet_policies(&policies, roles, variables, |roles, rules| {
        census(cx, roles, rules)
    })
}

/// Warns of the safeguards of revision `number`, which is `before`, that `after` removes or loosens.
pub fn weakened(number: u64, before: &FamilySpec, after: &FamilySpec) -> Vec<Finding> {
    let found = manifest::weakened(before, after).into_iter();
    found
        .map(|what| {
            warning(
                FindingKind::Safeguard,
                "",
                format!("compared with r{number}, {what}"),
            )
        })
        .collect()
}

/// Agents that match two roles of the family.
pub fn overlaps(family: &str, census: &Census<'_>) -> Vec<Finding> {
    let overlaps = census.overlaps(family).into_iter();
    overlaps
        .map(|overlap| error(FindingKind::Agents, "", overlap.to_string()))
        .collect()
}

/// The fleet as it is now. Scans every agent, if there is anything to ask of them.
pub fn census<'a>(cx: &Context, roles: &'a [Role], policies: &'a [Policy]) -> Census<'a> {
    let mut census = Census::of(roles, policies);
    if !census.asks() {
        return census;
    }
    for seen in cx.gather(&TakeCensus(roles.to_vec(), policies.to_vec())) {
        census.merge(seen);
    }
    census
}

#[derive(serde::Serialize, serde::Deserialize)]
struct TakeCensus(Vec<Role>, Vec<Policy>);

partition::client::register!(TakeCensus, "take_census");

impl Query for TakeCensus {
    type Reply = otelconfig::judge::census::Seen;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut census = Census::of(&self.0, &self.1);
        let columns = partition.index().read();
        for row in columns.agents() {
            census.see(row, || row.name());
        }
        census.into_seen()
    }
}

/// Why the revision's generated files should be refreshed, if they should.
pub fn why_outdated(revision: &store::Revision) -> Option<&'static str> {
    /// By the hash of a role's files, because every list of families asks.
    static LOSSY: Memo<Option<&'static str>> = Memo::new(32_768);

    revision.roles.iter().find_map(|role| {
        let file = role.config.get(durability::FILE)?;
        durability::why_outdated(&files::text(file))
            .or_else(|| LOSSY.get_or(files::delivery(&role.config), 1, || why_lossy(role)))
    })
}

/// Covers the files of the role's add-ons too.
fn why_lossy(role: &store::Role) -> Option<&'static str> {
    let mut all = config_map(&role.config);
    let config = merged_config(&all)?;
    all.retain(|key, _| durability::is_file(key));
    durability::why_lossy(&merged_config(&all)?, &config)
}

/// [`why_outdated`] as a warning.
pub(crate) fn outdated(revision: &store::Revision) -> Option<Finding> {
    let why = why_outdated(revision)?;
    let message =
        format!("{why}: run `muster apply --refresh -f FILE`, and roll that revision out");
    Some(warning(FindingKind::Safeguard, "", message))
}
