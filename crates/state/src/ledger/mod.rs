//! A replicated set of versioned documents with a hash-chained audit log: what control and inventory groups have in
//! common. An entry names the versions it was decided on; it is stored whole or refused whole.
//!
//! It evaluates nothing. Who proposes has decided; replicas of two software versions cannot diverge here.
//!
//! A document's version is the log index that wrote it. Each write expects a version, accepts any, or inserts only if
//! absent. On a conflict, the proposer rereads and decides again, a bounded number of times. An entry can also carry
//! audit events, an idempotency key, an epoch and a new fencing epoch. Unreadable entries are refused before they enter
//! the log, where they would stop every replica.

mod apply;
pub mod compression;

pub use apply::{Documents, apply, record};

use std::sync::Arc;

use prost::bytes::Bytes;
use proto::store::{Act, Entry, Write};

/// Numbers of the tables of documents. Never reused.
pub mod table {
    /// Floor, audit head, counters. Not documents.
    pub const META: u8 = 0;
    /// Audit entries by number. Not documents.
    pub const AUDIT: u8 = 1;
    /// Outcomes by idempotency key. Not documents.
    pub const OUTCOME: u8 = 2;
    /// `store::Agent` by uid.
    pub const AGENT: u8 = 10;
    /// `store::Body` by digest.
    pub const BODY: u8 = 11;
    /// `store::Transition` by uid, time, counter.
    pub const HISTORY: u8 = 12;
    /// `store::MemberChunk` by rollout id, 0, chunk number.
    pub const MEMBERS: u8 = 13;
    /// `store::Agent` with the labels and refusals of a forgotten agent, by uid.
    pub const TOMBSTONE: u8 = 14;
    /// `store::Numbers`: where a clean stop left each conversation.
    pub const NUMBERS: u8 = 15;
    /// `store::LeakCheckpoint`: one, under [`crate::leaks::CHECKPOINT_KEY`].
    pub const LEAK_CHECKPOINT: u8 = 16;
    /// `store::LeakBucket` by [`crate::leaks::buckets::Bucket::key`].
    pub const LEAK_BUCKET: u8 = 17;
    /// `store::AgentMatches` by [`crate::leaks::matches::key`].
    pub const AGENT_MATCHES: u8 = 18;
    /// `store::RosterEntry` by [`crate::leaks::roster::key`].
    pub const ROSTER: u8 = 19;
    /// `store::Family` by name.
    pub const FAMILY: u8 = 20;
    /// `store::Revision` by family, 0, number.
    pub const REVISION: u8 = 21;
    /// `store::Plan` by name.
    pub const PLAN: u8 = 22;
    /// `store::Rollout` by id.
    pub const ROLLOUT: u8 = 23;
    /// `store::Preview` by id.
    pub const PREVIEW: u8 = 24;
    /// `store::Token` by name.
    pub const TOKEN: u8 = 25;
    /// `store::Freeze` by name.
    pub const FREEZE: u8 = 26;
    /// `store::Pin` by name.
    pub const PIN: u8 = 27;
    /// `store::Budget`: one, under [`crate::control::BUDGET_KEY`].
    pub const BUDGET: u8 = 28;
    /// `store::Source` by name.
    pub const SOURCE: u8 = 29;
    /// `store::GoneFamily` by name.
    pub const GONE: u8 = 30;
    /// `store::ClusterNode` by node id, big endian.
    pub const NODE: u8 = 31;
    /// `store::Identity`: one, under [`crate::control::IDENTITY_KEY`].
    pub const IDENTITY: u8 = 32;
    /// `store::RequestBinding` by the digest of method, object and idempotency key.
    pub const REQUEST: u8 = 33;
    /// `store::Expectation` by name.
    pub const EXPECTATION: u8 = 34;
    /// `store::HostList` by the name of its expectation.
    pub const HOST_LIST: u8 = 35;
    /// `store::SigningKey`: one.
    pub const SIGNING_KEY: u8 = 36;
    /// `store::Certificate` by rollout id.
    pub const CERTIFICATE: u8 = 37;
    /// `store::CertificateLines` by rollout id, 0, chunk number.
    pub const CERTIFICATE_LINES: u8 = 38;
    /// `store::Webhook` by name.
    pub const WEBHOOK: u8 = 39;
    /// `store::WebhookDelivery` by webhook name, 0, event id.
    pub const WEBHOOK_DELIVERY: u8 = 40;
    /// `store::NotifierProgress` by event source, `store::AnnouncedIncidents` under `incidents`, and `store::EventLog` under `log`.
    pub const NOTIFIER: u8 = 41;
    /// `store::Enrolment` by the name of its token.
    pub const ENROLMENT: u8 = 42;
    /// `store::Family` of an overlay or a secret, by `overlay/NAME` or `secret/NAME`.
    pub const OVERLAY: u8 = 43;
    /// `store::FleetPolicy` by name.
    pub const POLICY: u8 = 44;
    /// `store::FilePart` by hash.
    pub const FILE_PART: u8 = 45;
    /// The markers of [`crate::control::storage`].
    pub const STORAGE: u8 = 46;
    /// `store::IncidentExplanation` by overlay, 0, start, kind.
    pub const INCIDENT_EXPLANATION: u8 = 47;
    /// `store::SecretValue` by `secret/NAME`, 0, version.
    pub const SECRET_VALUE: u8 = 48;
    /// `store::Tenant` by name.
    pub const TENANT: u8 = 49;
    /// `store::Region` by [`crate::layout::region_key`].
    pub const REGION: u8 = 50;
    /// In a partition: `store::VolumeDay` by the day's number, big endian, and a `store::VolumeCheckpoint` under `checkpoint`.
    pub const VOLUME: u8 = 51;
    /// In a partition: `store::Agent` of a departed pod, by uid.
    pub const ARCHIVE: u8 = 52;
    /// In a partition: the `uid` and `link_since_ms` of each `ARCHIVE` record, as a `store::Agent`. The latest departure is first.
    pub const DEPARTURE: u8 = 53;
    /// `store::AcceptedTokens` by the name of their family.
    pub const ACCEPTED_TOKENS: u8 = 55;
    /// `api::Event` by its number, big endian.
    pub const EVENT: u8 = 56;
    /// `store::RepairHold`: one.
    pub const REPAIR_HOLD: u8 = 57;
    /// In any group: `store::AuditCheckpoint` under `audit`, and under `bodies` an empty document whose version is the
    /// generation of body collection.
    pub const RETENTION: u8 = 60;
}

/// A table and key.
pub type Key = (u8, Vec<u8>);

/// A group's stored documents at one applied position. A failed read stops the process.
pub trait Archive: Send + Sync {
    /// A document's version and value.
    fn get(&self, table: u8, key: &[u8]) -> Option<(u64, Bytes)>;
    /// The keys of a table, with their versions.
    fn versions(&self, table: u8) -> Box<dyn Iterator<Item = (Vec<u8>, u64)> + '_>;
    /// The same position, without holding on to what other groups have overwritten since. `None` if the group has moved on.
    fn renewed(&self) -> Option<Arc<dyn Archive>> {
        None
    }
}

/// Memory beside the documents, e.g. an index. It sees every change after it is stored.
pub trait Mirror: Send + 'static {
    /// Tables it wants to see.
    const TABLES: &'static [u8];
    /// Whether it reads documents on demand, through [`Mirror::set_archive`].
    const READS_ARCHIVE: bool = false;
    /// The stored documents as of the next [`Mirror::publish`]. A log without a disk never calls this.
    fn set_archive(&mut self, _archive: Arc<dyn Archive>) {}
    /// Forget everything; the documents follow.
    fn reset(&mut self);
    /// A document was stored.
    fn put(&mut self, table: u8, key: &[u8], version: u64, value: &[u8]);
    /// A document was removed.
    fn delete(&mut self, table: u8, key: &[u8]);
    /// Show readers all changes since the last call, at once.
    fn publish(&mut self);
    /// The published version of a document, if it is known without reading the database.
    fn version(&self, _table: u8, _key: &[u8]) -> Option<u64> {
        None
    }
}

// === builders of entries ===

/// The key of one change of a call: a caller's key stands for one action on one object. Empty stays empty.
pub fn once(action: &str, object: &str, key: &str) -> String {
    if key.is_empty() {
        return String::new();
    }
    format!("{action} {object} {key}")
}

/// An entry of these writes and acts, not fenced.
pub fn entry(writes: Vec<Write>, acts: Vec<Act>) -> Entry {
    Entry {
        format: 1,
        writes,
        acts,
        ..Entry::default()
    }
}

/// Stores a document if its version is still `expect`; 0 = it must not exist.
pub fn put(table: u8, key: impl Into<Vec<u8>>, expect: u64, value: &impl prost::Message) -> Write {
    Write {
        table: table.into(),
        key: key.into(),
        expect,
        value: value.encode_to_vec(),
        ..Write::default()
    }
}

/// Stores a document whatever stands there.
pub fn put_any(table: u8, key: impl Into<Vec<u8>>, value: &impl prost::Message) -> Write {
    Write {
        any_version: true,
        ..put(table, key, 0, value)
    }
}

/// Stores nothing, but refuses the entry unless the document still has this version.
pub fn unchanged(table: u8, key: impl Into<Vec<u8>>, expect: u64) -> Write {
    Write {
        table: table.into(),
        key: key.into(),
        expect,
        only_compare: true,
        ..Write::default()
    }
}

/// Removes a document if its version is still `expect`.
pub fn delete(table: u8, key: impl Into<Vec<u8>>, expect: u64) -> Write {
    Write {
        table: table.into(),
        key: key.into(),
        expect,
        delete: true,
        ..Write::default()
    }
}

/// Removes a document if it is there.
pub fn delete_any(table: u8, key: impl Into<Vec<u8>>) -> Write {
    Write {
        any_version: true,
        ..delete(table, key, 0)
    }
}

/// Who did what and when, for the audit chain.
pub fn act(actor: &str, action: &str, object: String, detail: String, at_ms: u64) -> Act {
    Act {
        actor: actor.to_owned(),
        action: action.to_owned(),
        object,
        detail,
        at_ms,
    }
}
