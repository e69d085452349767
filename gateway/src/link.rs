//! What the gateway asks of others: partition leaders (`Link`) and whoever knows the tokens (`Access`).
//!
//! Both are given from outside. The gateway holds no address of a node and no token.

use std::future::Future;
use std::time::Duration;

use futures::Stream;
use proto::edge;
use proto::uid::Uid;

/// The way to the partition leaders.
pub trait Link: Send + Sync + 'static {
    /// Hands a report to the leader of the agent's partition; answered after commit.
    ///
    /// Without a leader the link holds the report for up to 8 s before it says `Unavailable`.
    /// `Answer.grant_ms` counts from the call of this function: a link that held the report back before
    /// it last sent it adds the time of holding to the grant.
    fn report(
        &self,
        report: &edge::Report,
    ) -> impl Future<Output = Result<edge::Answer, LinkError>> + Send;

    /// Tells all voters which agents spoke. Called every 100 ms, also with an empty batch. Loss is tolerated.
    fn presence(&self, batch: Vec<edge::Presence>) -> impl Future<Output = ()> + Send;

    /// Passes collectors' own metrics and logs to the replicas of their partitions, without waiting. Returns the number of samples
    /// that reached no replica.
    fn samples(&self, batch: edge::Samples) -> usize {
        batch.samples.len() + batch.logs.len()
    }

    /// Tells all voters that agents were turned away since it was called last, which may be silent for that. Their gateway
    /// does not know which ones: it has not read what they said.
    fn turned_away(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Reports this gateway's WebSockets. Returns the load of its region's gateways as of the previous call, if known.
    fn compare_load(
        &self,
        websockets: u64,
    ) -> impl Future<Output = Option<edge::RegionLoad>> + Send {
        let _ = websockets;
        std::future::ready(None)
    }

    /// Tells voters that have heard nothing of this gateway yet where all its conversations stand, if there are such
    /// voters: a node that has just begun, or has just got a replica. Called after [`Link::presence`], which tells who is
    /// back.
    fn introduce(
        &self,
        all: impl Fn() -> Vec<edge::Presence> + Send,
    ) -> impl Future<Output = ()> + Send {
        let _ = all;
        std::future::ready(())
    }

    /// An agent's WebSocket connection ended. `clean`: the agent said that it leaves, or closed with 1000.
    fn closed(&self, uid: Uid, connection: u64, clean: bool) -> impl Future<Output = ()> + Send;

    /// What leaders tell this gateway. The stream lives as long as the link and is taken once.
    fn notices(&self) -> impl Stream<Item = Vec<edge::Notice>> + Send;

    /// Was the leader of this agent's partition heard within the last 10 s?
    ///
    /// Asked at every check-in, so it answers from memory. While it says no, nothing is answered from a session.
    fn in_contact(&self, uid: Uid) -> bool {
        let _ = uid;
        true
    }
}

/// Why a report has no answer.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
pub enum LinkError {
    /// No leader, also not after holding the report.
    #[error("the agent's partition has no leader at the moment")]
    Unavailable {
        /// Wait so long; the gateway keeps it within 1 to 5 s.
        retry_after: Duration,
    },
    /// The leader sheds load.
    #[error("the agent's partition is overloaded")]
    Overloaded,
    /// The message is malformed in a way that only the leader sees; the text goes to the agent.
    #[error("the message was rejected: {0}")]
    Rejected(String),
}

/// Who may speak. Decided elsewhere, asked here: answers come from memory.
pub trait Access: Send + Sync + 'static {
    /// The name of the agent token or credential, or empty where none is needed.
    fn agent(&self, bearer: Option<&str>) -> Result<String, Denied>;

    /// The operator behind a token.
    fn operator(&self, bearer: Option<&str>) -> Result<Operator, Denied>;

    /// A slower second opinion on a token that [`Access::operator`] refused, which may fetch an issuer's keys and says
    /// why it refuses. None: there is nothing to add.
    fn reconsider(
        &self,
        bearer: Option<&str>,
    ) -> impl Future<Output = Option<Result<Operator, tonic::Status>>> + Send {
        let _ = bearer;
        std::future::ready(None)
    }

    /// Are tokens asked for at all?
    fn tokens_required(&self) -> bool;

    /// Is it known by now who may speak? Before that nobody is told that he may not.
    fn is_known(&self) -> bool {
        true
    }

    /// Reports for the audit log that a request had no valid token. Must not block.
    fn denied(&self, listener: &'static str, peer: std::net::IpAddr) {
        let _ = (listener, peer);
    }

    /// As [`Access::denied`], for a valid token of the wrong kind.
    fn misused(&self, listener: &'static str, peer: std::net::IpAddr, cause: &'static str) {
        let _ = cause;
        self.denied(listener, peer);
    }
}

/// An operator who was let in; a request extension for the services behind the operator listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operator {
    /// Name of the token, or `local/<user>` where none is needed.
    pub name: String,
    /// What the operator may do, unless it has `grants`.
    pub role: Role,
    /// The roles of a signed-in caller or of a token of a newer kind, such as `viewer,editor@payments`.
    pub grants: Option<String>,
}

impl Operator {
    /// With these roles, which only the node interprets.
    pub fn granted(name: String, grants: String) -> Self {
        Operator {
            name,
            role: Role::Viewer,
            grants: Some(grants),
        }
    }

    /// The holder of a stored token, if its kind may call the API.
    pub fn of_token(name: &str, kind: &str, role: &str) -> Result<Self, Denied> {
        use proto::token::{ENROLMENT, OPERATOR, SCOPED_OPERATOR};
        match kind {
            OPERATOR => Ok(Operator {
                name: name.to_owned(),
                role: Role::named(role),
                grants: None,
            }),
            SCOPED_OPERATOR | ENROLMENT => Ok(Operator::granted(name.to_owned(), role.to_owned())),
            _ => Err(Denied),
        }
    }

    /// Whether it has a role that is not limited to a team.
    pub fn reads_fleet(&self) -> bool {
        let is_unlimited = |grant: &str| !grant.is_empty() && !grant.contains('@');
        let grants = self.grants.as_ref();
        grants.is_none_or(|grants| grants.split(',').any(is_unlimited))
    }
}

/// What an operator may do; each includes those before it.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::EnumString, strum::IntoStaticStr,
)]
#[strum(serialize_all = "lowercase")]
pub enum Role {
    /// Reads.
    Viewer,
    /// Writes families and revisions.
    Editor,
    /// Approves and moves rollouts.
    Approver,
    /// Everything, tokens included.
    Admin,
}

/// The token is missing, unknown or revoked. Says no more to the outside.
#[derive(Clone, Copy, Debug, thiserror::Error, PartialEq, Eq)]
#[error("a valid token is needed")]
pub struct Denied;

impl Role {
    /// As tokens and calls name it.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The role of this name; an unknown one may only read.
    pub fn named(name: &str) -> Role {
        name.parse().unwrap_or(Role::Viewer)
    }
}
