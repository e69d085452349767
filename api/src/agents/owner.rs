//! Whose agents are: that they stay with their owner, go to who claims them, or that neither is said any more.

use std::collections::BTreeMap;

use fleet::digest::Digest;
use fleet::family::stop_delivery;
use fleet::program::word::{self, Unsaid, Word};
use fleet::program::{Condition, Program, Reason};
use partition::client::agents::{GetRecord, GetRow};
use partition::client::{Located, Query};
use partition::ledger::now_ms;
use partition::{Partition, chain, desired_of, merge, place_of, places_of};
use prost::Message;
use proto::api::{self, ChangedAgents};
use proto::store;
use proto::uid::Uid;
use state::inventory::{Columns, Interner, Row, Said};
use tonic::Status;

use super::guards::{self, Guards};
use super::{Api, Change, Order};
use crate::governance::check_handover;

impl Api {
    /// Those among these whose family has no stable revision any more: an order to start gives them nothing.
    pub(super) fn without_config(&self, uids: &[Located]) -> Vec<api::Decided> {
        let mut families: BTreeMap<String, u64> = BTreeMap::new();
        let queries: Vec<_> = uids.iter().map(|(at, uid)| (*at, GetRow(*uid))).collect();
        let program = self.node.program();
        for row in self.node.scatter(&queries).into_iter().flatten() {
            let row = row.as_ref().filter(|row| {
                row.delivery
                    .as_ref()
                    .is_some_and(|d| d.hash == stop_delivery())
            });
            let Some((owner, _)) = row.and_then(Row::owner) else {
                continue;
            };
            let family = program.family(owner);
            if family.is_none_or(|family| family.stable.is_none() && family.rollout.is_none()) {
                *families.entry(owner.to_owned()).or_default() += 1;
            }
        }
        let what = |family: &str| {
            format!(
                "still without a config, since family {family} is deleted or deactivated: they start when a rollout \
                 of a matching family reaches them"
            )
        };
        let decided = families.into_iter().map(|(family, agents)| api::Decided {
            what: what(&family),
            agents,
        });
        decided.collect()
    }

    /// Decides for each agent by itself, on the record that the word is stored in.
    pub(super) async fn resolve(
        &self,
        request: &api::ResolveOwnerRequest,
        actor: &str,
        guards: &Guards<'_>,
    ) -> Result<ChangedAgents, Status> {
        let mut unread = self.look_at_lists().await?;
        let uids = self.chosen(&request.uids, &request.selector)?;
        // An older release, or a failure after the relabelling, may have left such a pin.
        if self.end_pins_outside_team(&uids, actor).await? {
            unread = self.look_at_lists().await?;
        }
        let order = Order {
            actor,
            action: "agent.owner",
            detail: "",
            key: &request.idempotency_key,
        };
        // One round trip for the agents on other nodes. A record that changes meanwhile is asked about again.
        let remote = uids
            .iter()
            .filter(|(at, _)| !self.node.client(*at).is_local());
        let queries: Vec<_> = remote
            .map(|(at, uid)| {
                (
                    *at,
                    OverrideStored {
                        uid: *uid,
                        keep: request.keep,
                    },
                )
            })
            .collect();
        let replies = queries.iter().zip(self.node.scatter(&queries));
        let fetched: BTreeMap<Located, _> = replies
            .filter_map(|((at, query), reply)| Some(((*at, query.uid), reply??)))
            .collect();
        let decide = |(at, uid): Located, agent: &mut store::Agent| {
            let client = self.node.client(at);
            let name = client.name();
            if unread.contains(&name) {
                return Err(format!(
                    "cannot read its state in {name}: try again in a moment"
                ));
            }
            let (said, words) = match fetched.get(&(at, uid)) {
                Some((record, said)) if *record == fingerprint(agent) => said.clone()?,
                _ => {
                    let query = Override {
                        uid,
                        agent: agent.clone(),
                        keep: request.keep,
                    };
                    client.query(&query).map_err(|error| error.to_string())??
                }
            };
            if let (Some(to), Some(owner)) = (&said.granted, &agent.delivery) {
                let documents = self.node.control.read();
                check_handover(&documents, &owner.family, &to.family)?;
            }
            let before = guards::row(agent);
            if !said.write(agent) {
                return Ok(None);
            }
            if let Some((before, after)) = before.zip(guards::row(agent)) {
                guards.check_override(&after)?;
                guards.check_freeze(&before, &after)?;
            }
            let detail = match request.reason.as_str() {
                "" => words.clone(),
                reason => format!("{words}: {reason}"),
            };
            Ok(Some(Change {
                transition: merge::transition(now_ms(), "owner resolved", "", "", &detail),
                detail,
                words,
            }))
        };
        Ok(self.decide_each(&uids, order, decide).await)
    }

    /// Has the newest program and lists here, so that a word is said of what its speaker has seen and goes before it.
    /// Answers the names of partitions that cannot be read.
    async fn look_at_lists(&self) -> Result<Vec<String>, Status> {
        self.node.control_ledger.sync().await.map_err(|error| {
            Status::unavailable(format!(
                "cannot read the agents' ownership and rollout membership: {}; nothing was changed, try again in a moment",
                chain(&error)
            ))
        })?;
        Ok(self.node.catch_up().await)
    }
}

/// An ownership override as it is stored and in words, or why there is none.
type Resolution = Result<(Said, String), String>;

#[derive(serde::Serialize, serde::Deserialize)]
struct Override {
    uid: Uid,
    agent: store::Agent,
    keep: bool,
}

partition::client::register!(Override, "override");

impl Query for Override {
    type Reply = Resolution;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let program = partition.program();
        let columns = partition.index().read();
        let said = said(self.uid, &self.agent, self.keep, &program, &columns);
        said.map_err(|unsaid| unsaid.to_string())
    }
}

/// As [`Override`] for the stored record, with that record's fingerprint.
#[derive(serde::Serialize, serde::Deserialize)]
struct OverrideStored {
    uid: Uid,
    keep: bool,
}

partition::client::register!(OverrideStored, "override_stored");

impl Query for OverrideStored {
    type Reply = Option<(Digest, Resolution)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let OverrideStored { uid, keep } = *self;
        let (_, agent) = GetRecord(uid).run(partition).ok()??;
        Some((
            fingerprint(&agent),
            Override { uid, agent, keep }.run(partition),
        ))
    }
}

fn fingerprint(agent: &store::Agent) -> Digest {
    Digest::of("muster.record.v1", &[&agent.encode_to_vec()])
}

/// What a person's word of this agent comes to, to be stored and in words.
fn said(
    uid: Uid,
    agent: &store::Agent,
    keep: bool,
    program: &Program,
    columns: &Columns,
) -> Result<(Said, String), Unsaid> {
    let row = Row::new(uid, 0, agent, &mut Interner::default());
    let places = places_of(columns, program, uid);
    let claims = program.claims(&row);
    let word = word::say(keep, row.whose(), &claims, &places, program)?;
    let said = Said::of(&word, &claims, &places, program);
    let Word::Goes { to } = word else {
        return Ok((said, word.to_string()));
    };
    let mut resolved = agent.clone();
    said.clone().write(&mut resolved);
    let mut row = Row::new(uid, 0, &resolved, &mut Interner::default());
    row.build = columns.rows.get(&uid).and_then(|row| row.build.clone());
    // Whether it will move once it runs.
    let stopped = std::mem::take(&mut row.stopped);
    if let Some(why) = obstacle(&row, program, columns) {
        let to = format!("{}/{}", to.0, to.1);
        return Err(Unsaid::Blocked { to, why });
    }
    let when = if stopped { " once it is started" } else { "" };
    Ok((said, format!("{word}{when}")))
}

/// What keeps an agent from following its ownership override, with the fix.
fn obstacle(row: &Row, program: &Program, columns: &Columns) -> Option<String> {
    let place = place_of(columns, program, row.uid, row.whose());
    let desired = desired_of(row, place, program);
    if desired.reason == Reason::Pinned {
        let (family, _) = row.owner()?;
        return Some(format!(
            "a pin of family {family} holds it; have that pin removed first"
        ));
    }
    if desired
        .delivery
        .is_some_and(|hash| row.refused.contains(&hash))
    {
        return Some(
            "it failed with that config before; run `muster agents retry` first".to_owned(),
        );
    }
    desired
        .conditions
        .iter()
        .find_map(|condition| match condition {
            Condition::LacksComponents { components, .. } => Some(format!(
                "its collector lacks {components}; upgrade it first"
            )),
            _ => None,
        })
}

impl Api {
    /// A person has said that it goes to a family, which does not claim it any more before it has gone: if it is claimed
    /// again some day, that is another question.
    pub(super) fn forget_answered(&self, agent: &mut store::Agent) {
        let Some(granted) = agent.granted.clone() else {
            return;
        };
        let delivery = agent.delivery.as_ref();
        let is_there = delivery.is_some_and(|d| d.family == granted.family);
        let Ok(uid) = Uid::from_wire(&agent.uid) else {
            return;
        };
        let row = Row::new(uid, 0, agent, &mut Interner::default());
        let program = self.node.program();
        let claims = program.claims(&row);
        if !is_there && claims.iter().all(|claim| *claim.family != *granted.family) {
            Said::default().write(agent);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use fleet::digest::Digest;
    use fleet::program::{
        Epoch, OwnerChange, ProgramFamily, ProgramRole, ProgramRollout, RevisionNumber,
    };
    use fleet::selector::Selector;
    use node::Node;
    use partition::ledger::{Mirror, entry, put, table};
    use partition::{Decided, Error};
    use prost::Message;
    use state::inventory::{Index, chunk};

    use super::*;

    fn uid() -> Uid {
        Uid::from_wire(&[7; 16]).unwrap()
    }

    fn family(name: &str, precedence: i64, stable: Option<u64>) -> ProgramFamily {
        let role = ProgramRole {
            name: "agent".into(),
            selector: Selector::parse("*").unwrap(),
            delivery: Digest::of("test", &[name.as_bytes()]),
            baseline: Digest::of("test", &[b"baseline"]),
            needs: std::sync::Arc::default(),
        };
        ProgramFamily {
            name: name.into(),
            precedence,
            approvals: Default::default(),
            stable: stable.map(RevisionNumber),
            revisions: BTreeMap::from([(RevisionNumber(1), vec![role])]),
            owner_change: OwnerChange::Ask,
            rollout: None,
            undone: vec![],
            unfinished: vec![],
        }
    }

    /// Family db has everybody; a rollout of web, none of whose waves is open, is to take the agent over.
    fn program() -> Program {
        let web = ProgramFamily {
            rollout: Some(ProgramRollout {
                id: "ro-1".into(),
                from: None,
                way_back: None,
                to: RevisionNumber(1),
                running: true,
                open_waves: BTreeMap::new(),
                roll_back: None,
                passed: false,
                done: [].into(),
                in_use: [].into(),
                kept: [].into(),
                opened: Epoch(5),
                since: Epoch(5),
                returning: false,
                ended: false,
            }),
            ..family("web", 2, None)
        };
        Program {
            epoch: Epoch(9),
            families: vec![web, family("db", 1, Some(1))],
            pins: vec![],
            lapsed: vec![],
            resources: Default::default(),
        }
    }

    fn listed() -> Index {
        let index = Index::default();
        let mut mirror = index.mirror();
        let member = store::Member {
            uid: uid().as_bytes().to_vec(),
            taken_from: Some(owner("db")),
            ..store::Member::default()
        };
        let list = store::MemberChunk {
            members: vec![member],
        };
        mirror.put(table::MEMBERS, &chunk("ro-1", 0), 1, &list.encode_to_vec());
        mirror.publish();
        index
    }

    fn owner(family: &str) -> store::Owner {
        store::Owner {
            family: family.into(),
            role: "agent".into(),
        }
    }

    fn owned_by(family: &str) -> store::Agent {
        store::Agent {
            uid: uid().as_bytes().to_vec(),
            delivery: Some(store::Delivery {
                hash: Digest::of("test", &[family.as_bytes()]).as_bytes().to_vec(),
                family: family.into(),
                role: "agent".into(),
                state: store::DeliveryState::Applied.into(),
                ..store::Delivery::default()
            }),
            ..store::Agent::default()
        }
    }

    #[test]
    fn a_word_is_decided_on_the_record_that_it_is_stored_in() {
        let (program, index) = (program(), listed());
        let kept = |agent: &store::Agent| {
            let columns = index.read();
            said(uid(), agent, true, &program, &columns)
        };
        let (said, words) = kept(&owned_by("db")).unwrap();
        assert_eq!(said.granted, Some(owner("db")));
        assert_eq!(said.kept_from, ["web"]);
        assert_eq!(
            words,
            "stays with db/agent; rollout ro-1 does not take it over to web/agent"
        );
        // Taken over in the meantime: it stays where it is now.
        let (said, words) = kept(&owned_by("web")).unwrap();
        assert_eq!(said.granted, Some(owner("web")));
        assert!(
            words.starts_with("stays with web/agent; a rollback of ro-1"),
            "{words}"
        );
        assert_eq!(kept(&store::Agent::default()), Err(Unsaid::Unowned));
    }

    #[test]
    fn a_word_is_younger_than_the_lists_it_was_said_of_and_leaves_no_trace_when_it_is_taken_back() {
        let (program, index) = (program(), listed());
        let mut agent = owned_by("db");
        let mut say = |keep| {
            let columns = index.read();
            let (said, _) = said(uid(), &agent, keep, &program, &columns).unwrap();
            let changed = said.write(&mut agent);
            (changed, agent.granted.clone(), agent.resolved_epoch)
        };
        assert_eq!(say(true), (true, Some(owner("db")), 9));
        assert_eq!(say(true), (false, Some(owner("db")), 9));
        assert_eq!(say(false), (true, None, 0));
    }

    /// A node by itself, with one agent, which db owns.
    async fn node(dir: &std::path::Path) -> std::sync::Arc<Node> {
        let node = Node::standalone(dir).await.unwrap();
        let write = put(table::AGENT, *uid().as_bytes(), 0, &owned_by("db"));
        let ledger = &node.replica(node.partition_index(uid())).unwrap().ledger;
        ledger.propose(entry(vec![write], vec![])).await.unwrap();
        node
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_record_that_changes_while_it_is_decided_on_is_decided_on_anew() {
        let dir = tempfile::tempdir().unwrap();
        let node = node(dir.path()).await;
        let partition = node.replica(node.partition_index(uid())).unwrap();
        let transition = || merge::transition(now_ms(), "owner resolved", "", "", "");
        let seen = std::sync::Mutex::new(Vec::new());
        let decide = |agent: &mut store::Agent| -> Result<Option<Decided<String>>, Error> {
            let family = agent.delivery.as_ref().unwrap().family.clone();
            let mut seen = seen.lock().unwrap();
            seen.push(family.clone());
            if seen.len() == 1 {
                // Somebody else is quicker.
                let taken_over = partition.change_with(uid(), String::new(), vec![], |agent| {
                    agent.delivery = owned_by("web").delivery;
                    Some(transition())
                });
                let runtime = tokio::runtime::Handle::current();
                let taken_over = tokio::task::block_in_place(|| runtime.block_on(taken_over));
                assert!(taken_over.unwrap());
            }
            agent.granted = Some(owner(&family));
            Ok(Some(Decided {
                transition: transition(),
                acts: vec![],
                said: family,
            }))
        };
        let said = partition.decide(uid(), String::new(), decide).await;
        assert_eq!(said.unwrap().as_deref(), Some("web"));
        assert_eq!(*seen.lock().unwrap(), ["db", "web"]);
        let (_, stored) = partition.agent(uid()).unwrap().unwrap();
        assert_eq!(stored.granted, Some(owner("web")));
        node.stop().await;
    }
}
