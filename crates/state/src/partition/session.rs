//! An agent's session on its leader: read before a report is evaluated, and updated afterwards.

use proto::edge::{Answer, Report, Session, Transport};
use proto::sequence::{Digest, is_fresh};
use proto::uid::Uid;

use super::evaluate::Evaluation;
use super::presence::Core;
use super::timing::GRANT_LIFE;

/// What presence knows about an agent when its report arrives.
#[derive(Default)]
pub struct SessionState {
    /// Sequence number and digest.
    pub last_message: Option<(u64, Digest)>,
    /// Time since full state was requested, if the request is still open.
    pub full_asked_ms_ago: Option<u64>,
    /// A message is missing, and full state has not been requested yet.
    pub has_gap: bool,
    /// Two agents use this uid.
    pub duplicate: bool,
    /// Number of changes that the write budget dropped.
    pub skipped: Option<u64>,
}

impl SessionState {
    /// Also updates `core`. `has_gap` comes from the gateway, because a previous leader may have seen the gap.
    pub fn of(core: &mut Core, uid: Uid, report: &Report, has_gap: bool, now_ms: u64) -> Self {
        let message = report.message.as_deref();
        let duplicate = message.is_some_and(|m| {
            core.detect_duplicate(uid, m.sequence_num, report.connection, is_fresh(m), now_ms)
        });
        let skipped = message.and_then(|_| core.take_skipped(uid, now_ms));
        SessionState {
            last_message: core.last(uid),
            full_asked_ms_ago: core.full_asked_ms_ago(uid, now_ms),
            has_gap: has_gap || core.has_gap(uid),
            duplicate,
            skipped,
        }
    }
}

/// Advances the session once the report's entry is committed.
pub fn handled(core: &mut Core, uid: Uid, report: &Report, evaluation: &Evaluation, now_ms: u64) {
    core.postpone_full(uid, evaluation.asks_full_later);
    if evaluation.got_full_state {
        core.close_full_request(uid);
    }
    if let Some(message) = &report.message {
        core.handled(
            uid,
            message.sequence_num,
            report.digest.as_ref().try_into().unwrap_or_default(),
            (&report.gateway, report.connection),
            now_ms,
        );
    }
    if evaluation.asks_full {
        core.asked_full(uid, now_ms);
    }
}

/// Whether `number` leaves no gap after the last sequence number that the leader or the gateway knows, if any.
pub fn is_contiguous(core: &Core, uid: Uid, at_gateway: Option<u64>, number: Option<u64>) -> bool {
    let last = core.last(uid).map(|(number, _)| number).max(at_gateway);
    last.zip(number)
        .is_none_or(|(last, number)| last + 1 >= number)
}

/// The response to the gateway.
pub fn answer(report: &Report, evaluation: Evaluation) -> Answer {
    let many = evaluation.replies.len() > 1 && report.transport() != Transport::Websocket;
    let (number, digest) = match (&report.message, &report.session) {
        (Some(message), _) => (message.sequence_num, report.digest.clone()),
        (None, Some(session)) => (session.number, session.digest.clone()),
        (None, None) => (0, Default::default()),
    };
    let session = Session {
        number,
        digest,
        pending: evaluation.pending || many,
        capabilities: evaluation.capabilities,
        lost: evaluation.asks_full_later,
    };
    let grant_ms = if evaluation.offers {
        u32::try_from(GRANT_LIFE.as_millis()).unwrap_or(0)
    } else {
        0
    };
    Answer {
        replies: evaluation.replies,
        session: Some(session),
        grant_ms,
        new_instance_uid: evaluation
            .new_uid
            .map(|uid| uid.as_bytes().to_vec().into())
            .unwrap_or_default(),
        disconnect: evaluation.disconnect && report.transport() == Transport::Websocket,
    }
}
