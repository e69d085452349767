//! Changes to a partition, wherever it is stored.

use proto::edge::notice;
use proto::store;
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use tonic::Status;

use super::Partitions;
use super::agents::GetRecord;
use super::routing::by_partition;
use super::{Located, PartitionClient, wire};
use crate::ledger::{LogError, ProposeError};
use crate::runtime::Conflicts;
use crate::{Decided, Error, Partition, chain};

#[derive(Serialize, Deserialize)]
enum Command {
    Replace(Box<Replace>),
    Remove {
        uid: Uid,
        version: u64,
        agent: Box<store::Agent>,
        event: store::Act,
        key: String,
    },
    StoreMembers {
        rollout: String,
        members: Vec<store::Member>,
    },
    AmendMembers {
        rollout: String,
        chunks: u32,
        members: Vec<store::Member>,
    },
    DropMembers {
        rollouts: Vec<String>,
    },
    Wake {
        uids: Vec<Uid>,
    },
}

/// Replaces a record if it still equals `before`. A caller too old to know all of its fields cannot erase them.
#[derive(Serialize, Deserialize)]
struct Replace {
    uid: Uid,
    key: String,
    before: store::Agent,
    after: store::Agent,
    transition: store::Transition,
    acts: Vec<store::Act>,
}

/// A [`ProposeError`] as it travels.
#[derive(Serialize, Deserialize)]
pub enum Failure {
    Conflict(store::Conflict),
    StaleEpoch(store::StaleEpoch),
    NotLeader,
    TooLarge(usize),
    Unknown,
    Fatal(String),
}

impl From<ProposeError> for Failure {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Conflict(conflict) => Failure::Conflict(conflict),
            ProposeError::StaleEpoch(stale) => Failure::StaleEpoch(stale),
            ProposeError::Answer(_) => Failure::Unknown,
            ProposeError::Group { source, .. } => match source {
                LogError::NotLeader => Failure::NotLeader,
                LogError::TooLarge { bytes } => Failure::TooLarge(bytes),
                LogError::Unknown => Failure::Unknown,
                LogError::Fatal(why) => Failure::Fatal(why),
            },
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Store { source, .. } => source.into(),
            other => Failure::Fatal(chain(&other)),
        }
    }
}

impl Failure {
    fn in_group(self, group: String) -> ProposeError {
        let source = match self {
            Failure::Conflict(conflict) => return ProposeError::Conflict(conflict),
            Failure::StaleEpoch(stale) => return ProposeError::StaleEpoch(stale),
            Failure::NotLeader => LogError::NotLeader,
            Failure::TooLarge(bytes) => LogError::TooLarge { bytes },
            Failure::Unknown => LogError::Unknown,
            Failure::Fatal(why) => LogError::Fatal(why),
        };
        ProposeError::Group { group, source }
    }
}

impl Command {
    /// Returns the list's number of chunks after `AmendMembers`, and otherwise 0.
    async fn run(self, partition: &Partition) -> Result<u32, Failure> {
        match self {
            Command::Replace(replace) => Box::pin(replace.run(partition)).await?,
            Command::Remove {
                uid,
                version,
                agent,
                event,
                key,
            } => Box::pin(partition.remove(uid, (version, *agent), event, key)).await?,
            Command::StoreMembers { rollout, members } => {
                partition.drop_members(&rollout).await?;
                partition.store_members(&rollout, members).await?;
            }
            Command::AmendMembers {
                rollout,
                mut chunks,
                members,
            } => {
                partition
                    .amend_members(&rollout, &mut chunks, &members)
                    .await?;
                return Ok(chunks);
            }
            Command::DropMembers { rollouts } => {
                for rollout in rollouts {
                    partition.drop_members(&rollout).await?;
                }
            }
            Command::Wake { uids } => uids
                .into_iter()
                .for_each(|uid| partition.notify_agent(uid, notice::Kind::Pending)),
        }
        Ok(0)
    }
}

/// Runs an encoded command from another node, and encodes its outcome.
pub async fn run_command(partition: &Partition, body: &[u8]) -> Result<Vec<u8>, Status> {
    let [command]: [Command; 1] = wire::decode(body)?;
    wire::encode(&[command.run(partition).await])
}

impl Replace {
    async fn run(&self, partition: &Partition) -> Result<(), Failure> {
        let replace = |agent: &mut store::Agent| {
            Ok::<_, Failure>((*agent == self.before).then(|| {
                agent.clone_from(&self.after);
                Decided {
                    transition: self.transition.clone(),
                    acts: self.acts.clone(),
                    output: (),
                }
            }))
        };
        let replaced = partition
            .decide(self.uid, self.key.clone(), replace)
            .await?;
        replaced.ok_or_else(|| {
            Failure::Conflict(store::Conflict {
                key: self.uid.to_string().into_bytes(),
                ..store::Conflict::default()
            })
        })
    }
}

impl PartitionClient<'_> {
    async fn send(&self, command: Command) -> Result<u32, ProposeError> {
        let outcome = match self.local() {
            Some(replica) => Box::pin(command.run(&replica)).await,
            // It has no agents, so its part of a member list is empty.
            None if self.partitions.layout().is_abandoned(self.index) => Ok(0),
            None => Box::pin(self.send_remotely(command)).await,
        };
        outcome.map_err(|failure| failure.in_group(self.name()))
    }

    async fn send_remotely(&self, command: Command) -> Result<u32, Failure> {
        let body = wire::encode(&[command])
            .map_err(|status| Failure::Fatal(status.message().to_owned()))?;
        if body.len() >= wire::REQUEST_BYTES_MAX {
            return Err(Failure::TooLarge(body.len()));
        }
        let reply = self.partitions.transport.change(self.index, body.into());
        let reply = reply.await?;
        let [outcome]: [Result<u32, Failure>; 1] =
            reply.decode("change").ok_or(Failure::Unknown)?;
        outcome
    }

    /// An agent's stored record, with its version.
    pub async fn record(&self, uid: Uid) -> Result<Option<(u64, store::Agent)>, Error> {
        let unread = |source| Error::Read { uid, source };
        let stored = self
            .fetch(&GetRecord(uid))
            .await
            .map_err(|error| unread(error.into()))?;
        stored.map_err(|error| unread(error.into()))
    }

    /// Changes an agent's record, once for a key that is not empty. `decide` runs at the caller, and again if the record
    /// changes meanwhile. None from it: leave the record.
    pub async fn decide<T: Send, E: From<Error> + Send>(
        &self,
        uid: Uid,
        key: String,
        decide: impl Fn(&mut store::Agent) -> Result<Option<Decided<T>>, E> + Send + Sync,
    ) -> Result<Option<T>, E> {
        if let Some(replica) = self.local() {
            return Box::pin(replica.decide(uid, key, decide)).await;
        }
        let mut conflicts = Conflicts::none();
        loop {
            let Some((_, before)) = Box::pin(self.record(uid)).await? else {
                return Ok(None);
            };
            let mut after = before.clone();
            let Some(Decided {
                transition,
                acts,
                output,
            }) = decide(&mut after)?
            else {
                return Ok(None);
            };
            let replace = Box::new(Replace {
                uid,
                key: key.clone(),
                before,
                after,
                transition,
                acts,
            });
            match self.send(Command::Replace(replace)).await {
                Ok(_) => return Ok(Some(output)),
                Err(ProposeError::Conflict(_)) if conflicts.retry().await => {}
                Err(source) => return Err(Error::Store { uid, source }.into()),
            }
        }
    }

    /// As [`PartitionClient::decide`], for a change that cannot be refused. Returns whether the record changed.
    pub async fn change(
        &self,
        uid: Uid,
        acts: Vec<store::Act>,
        change: impl Fn(&mut store::Agent) -> Option<store::Transition> + Send + Sync,
    ) -> Result<bool, Error> {
        let decide = |agent: &mut store::Agent| {
            Ok::<_, Error>(change(agent).map(|transition| Decided {
                transition,
                acts: acts.clone(),
                output: (),
            }))
        };
        Ok(Box::pin(self.decide(uid, String::new(), decide))
            .await?
            .is_some())
    }

    /// Forgets an agent if its record still has this version.
    pub async fn remove(
        &self,
        uid: Uid,
        record: (u64, store::Agent),
        event: store::Act,
        key: String,
    ) -> Result<(), ProposeError> {
        let (version, agent) = (record.0, Box::new(record.1));
        self.send(Command::Remove {
            uid,
            version,
            agent,
            event,
            key,
        })
        .await
        .map(drop)
    }

    /// Replaces its part of a rollout's member list.
    pub async fn store_members(
        self,
        rollout: &str,
        members: Vec<store::Member>,
    ) -> Result<(), ProposeError> {
        let rollout = rollout.to_owned();
        self.send(Command::StoreMembers { rollout, members })
            .await
            .map(drop)
    }

    /// Appends changes to its part of a member list, which has so many chunks.
    pub async fn amend_members(
        self,
        rollout: &str,
        chunks: &mut u32,
        members: Vec<store::Member>,
    ) -> Result<(), ProposeError> {
        if !members.is_empty() {
            let rollout = rollout.to_owned();
            *chunks = self
                .send(Command::AmendMembers {
                    rollout,
                    chunks: *chunks,
                    members,
                })
                .await?;
        }
        Ok(())
    }

    pub async fn drop_members(self, rollouts: Vec<String>) -> Result<(), ProposeError> {
        self.send(Command::DropMembers { rollouts }).await.map(drop)
    }

    /// Has the agents' gateways ask what is pending for them.
    pub async fn wake(self, uids: Vec<Uid>) {
        if let Err(error) = self.send(Command::Wake { uids }).await {
            // A new leader names the pending agents itself.
            tracing::debug!(error = %chain(&error), "gateways were not notified");
        }
    }
}

impl Partitions {
    /// As [`PartitionClient::wake`], in any partitions.
    pub async fn wake(&self, agents: &[Located]) {
        let mut waking = Vec::new();
        let partitions = by_partition(&mut agents.iter().map(|(partition, _)| *partition));
        for (partition, positions) in partitions {
            waking.push(
                self.client(partition)
                    .wake(positions.into_iter().map(|at| agents[at].1).collect()),
            );
        }
        futures::future::join_all(waking).await;
    }
}
