//! The component matrix over the fleet: which agents could not run a revision, since their build lacks something.

use std::collections::BTreeMap;
use std::sync::Arc;

use otelconfig::add::addon::Set;
use otelconfig::collector::Need;
use otelconfig::judge::components;
use proto::store;

use crate::context::Context;
use partition::client::agents::GetRow;
use partition::client::{Batch, Located, Query, StoreError};
use partition::control::snapshot_roles;
use partition::{Candidate, Partition};
use state::inventory::Build;

const ABSENT: &str = "absent (left or lost), and updated after the last wave if they return";

/// Everyone the revision touches, by partition, and how many of them do not report their components.
///
/// The component matrix is part of it: agents whose build lacks what the config needs are left out by name.
pub fn candidates(cx: &Context, revision: &store::Revision) -> Found {
    merge(cx.gather_each(&Candidates::of(revision)))
}

pub type Found = Result<(Vec<Vec<Candidate>>, u64), partition::ledger::Fatal>;

/// As [`candidates`], as part of a batch.
pub fn ask_candidates<'a>(
    cx: &'a Context,
    batch: &'a Batch,
    revision: &store::Revision,
) -> impl FnOnce() -> Found + use<'a> {
    let replies = batch.gather_each(cx, Candidates::of(revision));
    move || merge(replies())
}

fn merge(replies: Vec<Option<<Candidates as Query>::Reply>>) -> Found {
    let (mut all, mut unknown) = (Vec::new(), 0);
    for reply in replies {
        let (candidates, unreported) = reply.transpose()?.unwrap_or_default();
        all.push(candidates);
        unknown += unreported;
    }
    Ok((all, unknown))
}

/// Leaves out the candidates that are absent or cannot run their config. Returns how many do not report their components.
fn leave_out(
    partition: &Partition,
    candidates: &mut [Candidate],
    revision: &store::Revision,
) -> u64 {
    let roles = snapshot_roles(revision);
    let mut unknown = 0;
    let columns = partition.index().read();

    // By build, role and add-ons, which many agents share.
    let mut known: BTreeMap<(*const Build, u32, Set), Option<String>> = BTreeMap::new();
    for candidate in candidates {
        if !candidate.reachable {
            candidate.absent_from = candidate.role.take();
            candidate.conflict = None;
            // Adoption replaces every pod that only reported, so advice for those would mislead.
            (candidate.left_out).take_if(|why| why == otelconfig::judge::gaps::REPORT_ONLY);
            candidate.left_out.get_or_insert_with(|| ABSENT.to_owned());
        }
        let Some(role) = candidate.role else {
            continue;
        };
        // The package replaces its build.
        if candidate.need == Some(Need::Package) {
            continue;
        }
        let Some(target) = roles.get(role as usize) else {
            continue;
        };
        let addons = candidate.addons;
        let used = || target.needs_with(addons);
        let needs_version =
            used().any(|it| it.own_metrics || it.durability || it.min_version.is_some());
        let row = needs_version.then(|| columns.row(&candidate.uid));
        let mut lacks = row
            .flatten()
            .and_then(|row| used().find_map(|it| components::too_old(it, row)));
        if lacks.is_none() {
            let build = candidate.build.as_ref();
            let Some((build, available)) = build.and_then(|b| Some((b, b.available()?))) else {
                unknown += 1;
                continue;
            };
            let of_build = known.entry((Arc::as_ptr(build), role, addons));
            lacks.clone_from(
                of_build
                    .or_insert_with(|| used().find_map(|it| components::lacking(it, available))),
            );
        }
        if let Some(names) = lacks {
            candidate.left_out = Some(format!("its build lacks {names}"));
            candidate.lacks = Some(names);
            candidate.role = None;
        }
    }
    unknown
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Candidates {
    family: String,
    precedence: i64,
    revision: store::Revision,
}

partition::client::register!(Candidates, "candidates");

impl Candidates {
    fn of(revision: &store::Revision) -> Self {
        Candidates {
            family: revision.family.clone(),
            precedence: revision.precedence,
            revision: revision.clone(),
        }
    }
}

impl Query for Candidates {
    type Reply = Result<(Vec<Candidate>, u64), StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        // The family and its accepted tokens may have been stored just now, before the partition's own task has seen them.
        partition.sync_desired_state();
        partition.read_components()?;

        let mut candidates =
            partition.candidates(&self.family, self.precedence, &self.revision, |_, _| true);
        let unknown = leave_out(partition, &mut candidates, &self.revision);
        Ok((candidates, unknown))
    }
}

/// Who lacks what, as a reason not to start; none: nobody lacks anything.
pub fn lacking(cx: &Context, candidates: &[Vec<Candidate>]) -> Option<String> {
    let mut groups: BTreeMap<&str, Vec<Located>> = BTreeMap::new();
    for (at, candidates) in candidates.iter().enumerate() {
        for candidate in candidates {
            if let Some(lacks) = &candidate.lacks {
                groups.entry(lacks).or_default().push((at, candidate.uid));
            }
        }
    }
    let name = |agent| agent_name(cx, agent);
    let groups = groups.into_iter().map(|(lacks, uids)| match uids[..] {
        [one] => format!("1 agent lacks {lacks}: {}", name(one)),
        _ => format!("{} agents lack {lacks}, e.g. {}", uids.len(), name(uids[0])),
    });
    block_text(&groups.collect::<Vec<_>>())
}

fn block_text(groups: &[String]) -> Option<String> {
    (!groups.is_empty()).then(|| {
        format!(
            "{}; upgrade them, or let the family exclude them with missingComponents: exclude",
            groups.join("; ")
        )
    })
}

/// The agent's name, or its uid if its row cannot be read.
pub(super) fn agent_name(cx: &Context, (at, uid): Located) -> String {
    let row = cx.client(at).query(&GetRow(uid)).ok().flatten();
    row.map_or_else(|| uid.to_string(), |row| row.name())
}

#[cfg(test)]
mod tests {
    use partition::ledger::{entry, put, table};
    use proto::opamp::AgentCapabilities;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_family_that_was_just_stored_finds_the_tokens_that_it_must_accept() {
        let cx = Context::in_memory().await;
        let agent = store::Agent {
            uid: vec![1; 16],
            link: store::Link::Connected.into(),
            capabilities: AgentCapabilities::AcceptsRemoteConfig as u64,
            operator_labels: [("role".into(), "agent".into())].into(),
            token: "hosts".into(),
            ..store::Agent::default()
        };
        let register = entry(vec![put(table::AGENT, [1; 16], 0, &agent)], vec![]);
        let partition = cx.client(0).local().unwrap();
        partition.ledger.propose(register).await.unwrap();

        let family = store::Family {
            name: "web".into(),
            ..store::Family::default()
        };
        let apply = entry(vec![put(table::FAMILY, "web", 0, &family)], vec![]);
        cx.control_ledger.propose(apply).await.unwrap();

        let revision = store::Revision {
            family: "web".into(),
            number: 1,
            roles: vec![store::Role {
                name: "agent".into(),
                selector: "role = agent".into(),
                ..store::Role::default()
            }],
            ..store::Revision::default()
        };
        let (found, _) = candidates(&cx, &revision).unwrap();
        assert_eq!(found[0][0].new_token.as_deref(), Some("hosts"));
    }

    #[test]
    fn a_block_names_agents_and_components_and_the_way_out() {
        let lacks = "3 agents lack processor redaction, e.g. web-1".to_owned();
        assert_eq!(
            block_text(&[lacks]).unwrap(),
            "3 agents lack processor redaction, e.g. web-1; upgrade them, or let the family exclude them with missingComponents: exclude"
        );
        assert_eq!(block_text(&[]), None);
    }
}
