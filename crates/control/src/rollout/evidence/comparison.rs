//! A comparison of balances as the API shows it, for one wave and in total.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use fleet::evidence::{DIFFERENCES_MAX, Difference, DifferenceKind, DifferenceResult, Report};
use fleet::reasons::{describe_change, describe_unchanged};
use fleet::usage::components::Signal;
use proto::api;

/// Of one wave, and of a rollout.
const VOLUMES_MAX: usize = 10;

/// `is_accepted`: an operator has resumed despite this wave's whole check.
pub(super) fn of_wave(
    report: &Report,
    role: &str,
    is_accepted: bool,
) -> Option<api::FlowComparison> {
    // What an exporter drops is no difference, but "no clear change" would mislead beside it.
    if report.differences.is_empty() && !report.examples.is_empty() {
        return None;
    }

    let mut differences = report.differences.clone();
    for difference in differences.iter_mut().filter(|_| is_accepted) {
        difference.result = difference.result.min(DifferenceResult::Accepted);
    }
    comparison(
        report.compared,
        differences.iter().map(|it| to_api(it, role)).collect(),
    )
}

/// Adds up several waves, role by role.
pub(crate) fn total_comparison(
    waves: impl Iterator<Item = api::FlowComparison>,
) -> Option<api::FlowComparison> {
    let mut agents = 0;
    let mut by_role: BTreeMap<String, Vec<Difference>> = BTreeMap::new();
    for wave in waves {
        agents += wave.agents;
        for shown in &wave.differences {
            by_role
                .entry(shown.role.clone())
                .or_default()
                .extend(from_api(shown));
        }
    }

    let mut all = Vec::new();
    for (role, differences) in by_role {
        all.extend(
            Difference::total(differences)
                .iter()
                .map(|it| to_api(it, &role)),
        );
    }
    all.sort_by_key(|it| (Reverse(it.result), it.within_variation));
    all.truncate(DIFFERENCES_MAX);
    comparison(agents, all)
}

fn comparison(agents: u32, differences: Vec<api::FlowDifference>) -> Option<api::FlowComparison> {
    (agents > 0).then(|| api::FlowComparison {
        agents,
        summary: if differences.is_empty() {
            describe_unchanged(agents)
        } else {
            String::new()
        },
        differences,
    })
}

/// The IDs of the differences that ask or fail.
pub(super) fn stopping(comparison: &api::FlowComparison) -> impl Iterator<Item = String> {
    let all = comparison.differences.iter().filter_map(from_api);
    all.filter(|it| it.result >= DifferenceResult::Asks)
        .map(|it| it.id())
}

fn to_api(difference: &Difference, role: &str) -> api::FlowDifference {
    let kind = match difference.kind {
        DifferenceKind::Source => api::DifferenceKind::Source,
        DifferenceKind::Reread => api::DifferenceKind::Reread,
        DifferenceKind::Filter => api::DifferenceKind::Filter,
        DifferenceKind::Undelivered => api::DifferenceKind::Undelivered,
        DifferenceKind::Repeated => api::DifferenceKind::Repeated,
        DifferenceKind::Destination => api::DifferenceKind::Destination,
    };

    let result = match difference.result {
        DifferenceResult::Stated | DifferenceResult::Unconfirmed => api::DifferenceResult::Stated,
        DifferenceResult::Accepted => api::DifferenceResult::Accepted,
        DifferenceResult::Asks => api::DifferenceResult::Asks,
        DifferenceResult::Fails => api::DifferenceResult::Fails,
    };

    api::FlowDifference {
        kind: kind.into(),
        result: result.into(),
        role: role.to_owned(),
        name: difference.name.clone(),
        signal: difference.signal.name().to_owned(),
        agents: difference.agents,
        before: difference.before,
        after: difference.after,
        input_before: Some(difference.input[0]),
        input_after: Some(difference.input[1]),
        within_variation: difference.is_within_variation,
        summary: difference.to_string(),
        bytes_before: difference.bytes.map(|it| it[0]),
        bytes_after: difference.bytes.map(|it| it[1]),
        shared_bytes: difference.has_shared_bytes,
        destination: difference.destination.clone(),
        records: difference.records,
    }
}

/// `None` for one that only a newer release knows.
fn from_api(shown: &api::FlowDifference) -> Option<Difference> {
    let kind = match shown.kind() {
        api::DifferenceKind::Unspecified => return None,
        api::DifferenceKind::Source => DifferenceKind::Source,
        api::DifferenceKind::Reread => DifferenceKind::Reread,
        api::DifferenceKind::Filter => DifferenceKind::Filter,
        api::DifferenceKind::Undelivered => DifferenceKind::Undelivered,
        api::DifferenceKind::Repeated => DifferenceKind::Repeated,
        api::DifferenceKind::Destination => DifferenceKind::Destination,
    };

    let result = match shown.result() {
        api::DifferenceResult::Unspecified | api::DifferenceResult::Stated => {
            DifferenceResult::Stated
        }
        api::DifferenceResult::Accepted => DifferenceResult::Accepted,
        api::DifferenceResult::Asks => DifferenceResult::Asks,
        api::DifferenceResult::Fails => DifferenceResult::Fails,
    };

    Some(Difference {
        kind,
        signal: Signal::named(&shown.signal)?,
        name: shown.name.clone(),
        result,
        agents: shown.agents,
        before: shown.before,
        after: shown.after,
        input: [shown.input_before(), shown.input_after()],
        bytes: shown.bytes_before.zip(shown.bytes_after).map(Into::into),
        has_shared_bytes: shown.shared_bytes,
        destination: shown.destination.clone(),
        is_within_variation: shown.within_variation,
        records: shown.records,
    })
}

/// A wave's destinations in the form that released clients read. Bytes of several signals have an entry of their own.
pub(super) fn volumes(report: &Report) -> Vec<api::VolumeChange> {
    let mut all = Vec::new();
    for difference in report
        .differences
        .iter()
        .filter(|it| it.kind == DifferenceKind::Destination)
    {
        let own = api::VolumeChange {
            signal: difference.signal.name().to_owned(),
            destination: difference.name.clone(),
            records_before: difference.before.unwrap_or_default(),
            records_after: difference.after.unwrap_or_default(),
            ..api::VolumeChange::default()
        };

        let mut counted = own.clone();
        if difference.has_shared_bytes {
            all.push(own);
            counted.signal.clear();
            (counted.records_before, counted.records_after) = (0.0, 0.0);
        }

        counted.bytes_before = difference.bytes.map(|it| it[0]);
        counted.bytes_after = difference.bytes.map(|it| it[1]);
        all.push(counted);
    }
    total_volumes(all.into_iter())
}

/// Adds up volumes, and keeps the largest of those that have changed.
pub(crate) fn total_volumes(
    parts: impl Iterator<Item = api::VolumeChange>,
) -> Vec<api::VolumeChange> {
    let mut all: Vec<api::VolumeChange> = Vec::new();
    for part in parts {
        let Some(sum) = all
            .iter_mut()
            .find(|it| (&it.signal, &it.destination) == (&part.signal, &part.destination))
        else {
            all.push(part);
            continue;
        };
        sum.records_before += part.records_before;
        sum.records_after += part.records_after;
        sum.bytes_before = sum.bytes_before.zip(part.bytes_before).map(|(a, b)| a + b);
        sum.bytes_after = sum.bytes_after.zip(part.bytes_after).map(|(a, b)| a + b);
    }

    all.retain_mut(|volume| {
        let records = describe_change([volume.records_before, volume.records_after], "records");
        let bytes = volume
            .bytes_before
            .zip(volume.bytes_after)
            .and_then(|it| describe_change(it.into(), "bytes"));
        let changes = Vec::from_iter(records.into_iter().chain(bytes));
        let subject = if volume.signal.is_empty() {
            "all signals"
        } else {
            &volume.signal
        };
        volume.summary = format!(
            "{subject} to {}: {}",
            volume.destination,
            changes.join(", ")
        );
        !changes.is_empty()
    });

    all.sort_by(|a, b| b.records_before.total_cmp(&a.records_before));
    all.truncate(VOLUMES_MAX);
    all
}
