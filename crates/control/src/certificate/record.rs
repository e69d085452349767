//! Records the evidence for a certificate as a rollout completes.

use std::collections::BTreeMap;

use fleet::bucket::Bucket;
use fleet::desired_state::{Condition, RevisionNumber, Snapshot, SnapshotFamily, SnapshotRole};
use fleet::offer::Reported;
use formats::certificate::document::{
    Approval, Caveat, Kind, Line, Role, Statement, StatusCount, TREE,
};
use formats::certificate::overlay::OverlayVersion;
use partition::client::{Query, StoreError};
use partition::ledger::{Fatal, ProposeError, entry, now_ms, put, put_any, table};
use partition::{Partition, chain, desired_of};
use primitives::wording::{first_few, plural};
use proto::store::{self, Link, Write};
use state::control::overlays::uses;
use state::inventory::{List, Row};
use state::ledger::unchanged;
use state::partition::subject_of;

use super::caveats::{NOT_VERIFIED, caveat};
use super::lines::{NOT_APPLIED, PartitionLines, line, position};
use super::retention::{of_stable, removals};
use super::survey::Survey;
use super::{counts, lines_key, secret, timestamp};
use crate::context::Context;
use crate::rollout::account;
use crate::survey::withheld::Withheld;

/// Lines in one stored chunk. With the longest names, a chunk is still well below the entry limit.
const CHUNK_LINES: usize = 2_000;
/// The family owns the agent, but no role of the revision matches it.
const NOT_SELECTED: &str = "not selected";
/// A restart was for the agent, but it was away.
const NOT_RESTARTED: &str = "not restarted";

/// Stores the agent lines of a rollout at this version, and returns the writes that publish its certificate. They belong
/// in the entry that completes the rollout.
pub async fn record(
    cx: &Context,
    rollout: &store::Rollout,
    version: u64,
) -> Result<Vec<Write>, ProposeError> {
    let prepared = partition::runtime::unblock({
        let (cx, rollout) = (cx.clone(), rollout.clone());
        move || {
            let (certificate, chunks) = cx.current(|| observe(&cx, &rollout))??;
            let view = cx.control_ledger.view()?;
            let is_retry = view
                .get::<()>(table::CERTIFICATE, rollout.id.as_bytes())?
                .is_some();
            // This reads every certificate, so an overlay's rollout does it once for all its children.
            let removals = if rollout.parent.is_empty() || is_retry {
                let stable = of_stable(&cx.control.read());
                removals(&view, &rollout.id, &certificate, &stable)?
            } else {
                vec![]
            };
            Ok::<_, Fatal>((certificate, chunks, removals))
        }
    });
    let ledger = &cx.control_ledger;
    let (certificate, chunks, mut writes) = prepared
        .await
        .unwrap_or_else(|error| Err(Fatal::because("record a certificate", error)))
        .map_err(|error| ProposeError::Group {
            group: ledger.name().to_owned(),
            source: partition::ledger::LogError::Fatal(chain(&error)),
        })?;
    // A draft without a statement lets retention find the lines if the completion never commits. Its version fences the
    // chunks, so a deposed controller cannot overwrite those of its successor.
    let id = rollout.id.as_str();
    let draft = store::Certificate {
        statement: String::new(),
        ..certificate.clone()
    };
    writes.push(unchanged(table::ROLLOUT, id, version));
    writes.push(put_any(table::CERTIFICATE, id, &draft));
    let draft_version = ledger.propose(entry(writes, vec![])).await?;
    for (number, chunk) in (0..).zip(&chunks) {
        let writes = vec![
            unchanged(table::CERTIFICATE, id, draft_version),
            put_any(table::CERTIFICATE_LINES, lines_key(id, number), chunk),
        ];
        ledger.propose(entry(writes, vec![])).await?;
    }
    Ok(vec![put(
        table::CERTIFICATE,
        id,
        draft_version,
        &certificate,
    )])
}

fn observe(
    cx: &Context,
    rollout: &store::Rollout,
) -> Result<(store::Certificate, Vec<store::CertificateLines>), Fatal> {
    let (mut lines, mut groups) = (Vec::new(), vec![position(&*cx.control_ledger)?]);
    let mut roles = Vec::new();
    // One snapshot, so that an overlay's lines and its families' hashes agree.
    let documents = rollout.overlay.as_ref().map(|_| cx.control.shared());
    let is_secret = otelconfig::add::secret::is_qualified(&rollout.family);
    let replies = match &documents {
        Some(_) if is_secret => cx.gather(&secret::Holders {
            secret: rollout.family.clone(),
            version: rollout.to,
        }),
        Some(documents) => cx.gather(&Survey::new(documents, rollout)),
        None => cx.gather(&Evidence {
            rollout: rollout.clone(),
        }),
    };
    for reply in replies {
        let reply = reply?;
        lines.extend(reply.lines);
        groups.push(reply.group);
        roles = reply.roles;
    }
    let leaks = documents
        .as_ref()
        .and_then(|it| counts::read(cx, it, rollout));
    leaks
        .iter()
        .for_each(|it| counts::add_to_lines(it, &mut lines));
    let observed_ms = now_ms();
    lines.sort_unstable_by(|a, b| (a.kind, &a.name, &a.uid).cmp(&(b.kind, &b.name, &b.uid)));
    let mut statement = Statement {
        groups,
        roles,
        observed_at: timestamp(observed_ms),
        restart_risks: super::restarts::risks(cx, rollout),
        ..statement(cx, rollout, &lines)
    };
    statement.caveats.extend(withheld_caveats(&lines));
    if is_secret {
        statement.caveats.extend(secret::caveats(&lines));
    }
    if rollout.restart.is_some() {
        statement.caveats.extend(restart_caveats(&lines));
    }
    if let Some(documents) = &documents {
        super::overlay::add_to_statement(
            cx,
            documents,
            rollout,
            (&lines, leaks.as_ref()),
            &mut statement,
        )?;
    }
    encode(&statement, &lines, observed_ms)
}

/// An overlay's certificate has these from each family.
fn withheld_caveats(lines: &[Line]) -> Vec<Caveat> {
    let of_reason = |why: Withheld| {
        let agents = lines.iter().filter(|it| it.status == why.name()).count() as u64;
        let subject = format!("{} left out", plural(agents, "agent"));
        (agents > 0).then(|| caveat(NOT_VERIFIED, subject, why.remedy()))
    };
    [Withheld::KeyChanged, Withheld::NoRow]
        .into_iter()
        .filter_map(of_reason)
        .collect()
}

/// A restart shows only that a collector has read its files again, and not what was in them.
fn restart_caveats(lines: &[Line]) -> Vec<Caveat> {
    let detail = "this certifies only the restart. Muster cannot see the files and variables that a collector reads, such as a key";
    let mut caveats = vec![caveat(
        NOT_VERIFIED,
        "what the collectors read".to_owned(),
        detail,
    )];

    let missed = lines.iter().filter(|it| {
        matches!(it.kind, Kind::Exception | Kind::Absent) || it.status == NOT_RESTARTED
    });
    let names = Vec::from_iter(missed.map(|it| it.name.clone()));
    let subject = format!("{} {NOT_RESTARTED}", plural(names.len() as u64, "agent"));
    caveats
        .extend((!names.is_empty()).then(|| caveat(NOT_VERIFIED, subject, &first_few(&names, 10))));
    caveats
}

fn encode(
    statement: &Statement,
    lines: &[Line],
    observed_ms: u64,
) -> Result<(store::Certificate, Vec<store::CertificateLines>), Fatal> {
    let unencodable = |error| Fatal::because("encode a certificate", error);
    let (mut leaves, mut chunks) = (Vec::with_capacity(lines.len()), Vec::new());
    for part in lines.chunks(CHUNK_LINES) {
        let mut text = Vec::new();
        for line in part {
            let start = text.len();
            serde_json::to_writer(&mut text, line).map_err(unencodable)?;
            leaves.push(TREE.leaf(&text[start..]));
            text.push(b'\n');
        }
        let zstd = zstd::encode_all(text.as_slice(), 0)
            .map_err(|error| Fatal::because("compress certificate lines", error))?;
        chunks.push(store::CertificateLines { zstd });
    }
    let certificate = store::Certificate {
        statement: serde_json::to_string(statement).map_err(unencodable)?,
        agents_root: TREE.root(&leaves).to_vec(),
        agents: statement.agents,
        chunks: u32::try_from(chunks.len()).unwrap_or(u32::MAX),
        observed_ms,
        family: statement.family.clone(),
    };
    Ok((certificate, chunks))
}

fn statement(cx: &Context, rollout: &store::Rollout, lines: &[Line]) -> Statement {
    let count = |kind| lines.iter().filter(|line| line.kind == kind).count() as u64;
    let mut statuses: BTreeMap<&str, u64> = BTreeMap::new();
    for line in lines {
        if matches!(line.kind, Kind::Member | Kind::Exception) {
            *statuses.entry(&line.status).or_default() += 1;
        }
    }
    let given = super::caveats::given(&cx.control.read(), rollout).to_vec();
    let (revision, cluster) = {
        let documents = cx.control.read();
        let revision = documents.revision(&rollout.family, rollout.to);
        let identity = documents.identity.values().next();
        (
            revision.map(|doc| doc.value.clone()).unwrap_or_default(),
            identity.map(|doc| hex::encode(&doc.value.id)),
        )
    };
    let approvals = given.iter().map(|given| Approval {
        at: timestamp(given.at_ms),
        by: given.by.clone(),
        plan: given.plan_name.clone(),
    });
    let overlays = uses(&revision).iter().map(|it| OverlayVersion {
        name: it.name.clone(),
        version: it.version,
    });
    Statement {
        absent: count(Kind::Absent),
        agents: lines.len() as u64,
        approvals: approvals.collect(),
        break_glass: rollout.debt.is_some(),
        caveats: super::caveats::of(cx, rollout),
        cluster: cluster.unwrap_or_default(),
        exceptions: count(Kind::Exception),
        family: rollout.family.clone(),
        late_joiners: count(Kind::LateJoiner),
        left_out: count(Kind::LeftOut),
        members: statuses.values().sum(),
        overlays: overlays.collect(),
        queue_loss: account::certified(cx, rollout),
        revision: rollout.to,
        revision_hash: hex::encode(&revision.hash),
        rollout: rollout.id.clone(),
        started_at: timestamp(rollout.started_ms),
        started_by: rollout.actor.clone(),
        statuses: statuses
            .into_iter()
            .map(|(status, agents)| StatusCount {
                agents,
                status: status.to_owned(),
            })
            .collect(),
        ..Statement::default()
    }
}

/// A line for every member of a rollout, and for every other agent that its revision selects or its family owns.
#[derive(serde::Serialize, serde::Deserialize)]
struct Evidence {
    rollout: store::Rollout,
}

partition::client::register!(Evidence, "certificate_lines");

impl Query for Evidence {
    type Reply = Result<PartitionLines, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let id = &self.rollout.id;
        let members = partition.members(&self.rollout);
        let snapshot = partition.snapshot();
        let family = snapshot.family(&self.rollout.family);
        let roles = family.map_or(&[][..], |family| {
            family.roles(RevisionNumber(self.rollout.to))
        });
        let concerned = partition.concerned(&self.rollout.family, roles);
        let columns = partition.index().read();
        let mut lines = Vec::with_capacity(members.len());
        for member in members {
            let (row, role) = (columns.row(&member.uid), roles.get(member.role as usize));
            // `Unchanged` was decided when the rollout opened, and the agent may have reported something else since.
            let still_runs = || {
                row.zip(role)
                    .is_some_and(|(row, role)| has_applied(row, family, role))
            };
            let (kind, status) = match member.bucket {
                Bucket::Unchanged if !still_runs() => (Kind::Exception, NOT_APPLIED),
                Bucket::Converged | Bucket::Unchanged | Bucket::Drifted
                    if self.is_not_upgraded(row) =>
                {
                    (Kind::Exception, NOT_UPGRADED)
                }
                Bucket::Converged | Bucket::Unchanged => (Kind::Member, member.bucket.name()),
                other => (Kind::Exception, other.name()),
            };
            let earlier = row.and_then(|row| self.earlier_role(row, &snapshot));
            lines.push(Line {
                role: role.map(|it| it.name.clone()).unwrap_or_default(),
                ..line(member.uid, row, earlier.or(role), kind, status)
            });
        }
        let (listed, absent) = (columns.lists.get(id), columns.absent.get(id));
        let others = concerned.agents(&columns);
        for row in others.filter(|row| listed.is_none_or(|list| list.get(&row.uid).is_none())) {
            lines.extend(self.non_member_line(row, roles, absent, &snapshot));
        }
        drop(columns);
        Ok(PartitionLines {
            lines,
            // After the rows, so that the position covers everything that the lines say.
            group: position(&*partition.ledger)?,
            roles: roles.iter().map(certified_role).collect(),
        })
    }
}

impl Evidence {
    /// The role whose config a member runs, if the rollout has returned it to the family that it was taken from.
    fn earlier_role<'s>(&self, row: &Row, snapshot: &'s Snapshot) -> Option<&'s SnapshotRole> {
        let (last, own) = (
            row.delivery.as_deref()?,
            snapshot.family(&self.rollout.family)?,
        );
        if !own.gives_back(RevisionNumber(self.rollout.to), &last.family) {
            return None;
        }
        snapshot
            .family(&last.family)?
            .role(RevisionNumber(last.revision), &last.role)
    }

    /// Never true for the child of an overlay's rollout, whose certificate covers only the overlay.
    fn is_not_upgraded(&self, row: Option<&Row>) -> bool {
        self.rollout.parent.is_empty() && row.is_some_and(Row::runs_other_version)
    }

    /// The line for an agent that is not a member. `None` if no role selects it and the family does not own it.
    fn non_member_line(
        &self,
        row: &Row,
        roles: &[SnapshotRole],
        absent: Option<&List>,
        snapshot: &Snapshot,
    ) -> Option<Line> {
        let Some(role) = roles.iter().find(|role| role.selector.matches(row)) else {
            let (_, name) = row.owner().filter(|(it, _)| *it == self.rollout.family)?;
            let role = roles.iter().find(|role| role.name == name);
            return Some(line(row.uid, Some(row), role, Kind::LeftOut, NOT_SELECTED));
        };
        if row.link == Link::Connected
            && let Some(family) = snapshot.family(&self.rollout.family)
            && let Some(why) = Withheld::of(row, family, RevisionNumber(self.rollout.to))
        {
            return Some(line(
                row.uid,
                Some(row),
                Some(role),
                Kind::Exception,
                why.name(),
            ));
        }
        let id = &self.rollout.id;
        let is_late = |it: &Condition| matches!(it, Condition::Late { rollout } if rollout == id);
        let conditions = || desired_of(row, None, snapshot).conditions;
        let kind = match absent.and_then(|list| list.get(&row.uid)) {
            Some(_) if row.link == Link::Connected => Kind::LateJoiner,
            Some(_) => Kind::Absent,
            None if conditions().iter().any(is_late) => Kind::LateJoiner,
            None => Kind::LeftOut,
        };
        let status = match has_applied(row, snapshot.family(&self.rollout.family), role) {
            _ if self.rollout.restart.is_some()
                && absent.is_some_and(|it| it.get(&row.uid).is_some()) =>
            {
                NOT_RESTARTED
            }
            true if self.is_not_upgraded(Some(row)) => NOT_UPGRADED,
            true => "applied",
            false => NOT_APPLIED,
        };
        Some(line(row.uid, Some(row), Some(role), kind, status))
    }
}

/// Its hashes are without add-ons and extras. Each agent's line has the hash with its own.
fn certified_role(role: &SnapshotRole) -> Role {
    let hash = |row| {
        let plain = fleet::desired_state::Combination {
            row,
            ..Default::default()
        };
        role.delivery_of(plain).to_hex()
    };
    let rows = role.rows().into_iter().flat_map(|rows| rows.all());
    Role {
        delivery_hash: match role.rows() {
            None => hash(0),
            Some(_) => String::new(),
        },
        name: role.name.clone(),
        rows: rows
            .enumerate()
            .map(|(at, (key, _))| (key.clone(), hash(at)))
            .collect(),
        selector: role.selector.to_string(),
    }
}

/// The status of an agent that runs the config on another collector version than its role names.
const NOT_UPGRADED: &str = "not upgraded";

/// A role also delivers its config without an add-on, which is not this revision for an agent that the add-on selects.
fn has_applied(row: &Row, family: Option<&SnapshotFamily>, role: &SnapshotRole) -> bool {
    let own = family.and_then(|it| subject_of(row, None).kept_delivery(it, role));
    own.is_some_and(|hash| row.reported == Some((hash, Reported::Applied)))
}
