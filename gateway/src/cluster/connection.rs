//! The states of a gateway's stream to one node. Pure: the caller supplies the time, the jitter and the messages.
//!
//! ```text
//! BackingOff --connect--> Connecting --opened--> Handshaking --first routes--> Established
//!     ^------------------------'--- disconnect ------'-----------------------------'
//! ```

use std::time::Duration;

use proto::cluster_id::Foreign;
use proto::edge::downward::What;
use proto::kept_configs::UnknownConfig;

/// A node sends its routes at least once a second.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(4);

/// The backoff doubles after each failed attempt. Jitter adds up to 100%.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// A stream reconnects at this age, plus up to 25% jitter, so that both ends present their certificates again. It must
/// be well below the age at which a node closes the stream.
const RENEWAL_AGE: Duration = Duration::from_secs(3600);

/// The most messages that may precede a node's first routes.
const EARLY_MESSAGES_MAX: usize = 64;

/// Why a stream ended, or could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum Disconnect {
    #[error("periodic reconnect")]
    Renewal,
    #[error("the node is directly reachable again")]
    DirectRoute,
    #[error("the node has not responded for {SILENCE_TIMEOUT:?}")]
    Silence,
    #[error("the node closed the stream")]
    Closed,
    #[error("{}", .0.message())]
    Failed(#[from] tonic::Status),
    #[error("the node did not identify its cluster")]
    Unidentified,
    #[error("this gateway fell behind on notices")]
    NoticeBacklog,
    #[error("node {0} does not forward requests")]
    NotRelayed(u64),
    #[error("the peer certificate was not issued for node {0}")]
    WrongCertificate(u64),
    #[error(
        "node {0} was removed from the cluster permanently: stop it; if the cluster was restored since, restart this gateway"
    )]
    NodeRemoved(u64),
    #[error(transparent)]
    OtherCluster(Foreign),
    #[error(transparent)]
    UnknownConfig(#[from] UnknownConfig),
}

impl Disconnect {
    /// The gateway chose to end a working stream.
    pub fn is_planned(&self) -> bool {
        matches!(self, Disconnect::Renewal | Disconnect::DirectRoute)
    }
}

#[derive(Debug, Default)]
enum State {
    #[default]
    BackingOff,
    Connecting,
    /// Holds messages until the node's routes have identified its cluster.
    Handshaking(Vec<What>),
    Established,
}

/// Times are durations since any fixed moment, and jitter is between 0 and 1.
#[derive(Debug, Default)]
pub struct Connection {
    state: State,
    is_relayed: bool,
    last_activity: Duration,
    renew_at: Duration,
    backoff: Duration,
    needs_relay: bool,
}

impl Connection {
    pub fn is_established(&self) -> bool {
        matches!(self.state, State::Established)
    }

    /// The last attempt was direct and failed, so the next one should go through another node.
    pub fn needs_relay(&self) -> bool {
        self.needs_relay
    }

    pub fn connect(&mut self, now: Duration, is_relayed: bool, jitter: f64) {
        (self.state, self.last_activity) = (State::Connecting, now);
        self.is_relayed = is_relayed;
        self.renew_at = now + RENEWAL_AGE.mul_f64(1.0 + jitter / 4.0);
    }

    /// The node has accepted the call.
    pub fn opened(&mut self, now: Duration) {
        (self.state, self.last_activity) = (State::Handshaking(vec![]), now);
    }

    /// How long to wait for the node before the stream ends with [`Disconnect::Silence`].
    pub fn timeout(&self, now: Duration) -> Duration {
        (self.last_activity + SILENCE_TIMEOUT).saturating_sub(now)
    }

    /// Returns the messages to handle now. The caller has verified the sender of any routes.
    pub fn receive(&mut self, now: Duration, message: What) -> Result<Vec<What>, Disconnect> {
        self.last_activity = now;
        match &mut self.state {
            State::BackingOff | State::Connecting => Err(Disconnect::Closed),
            State::Established if now >= self.renew_at => Err(Disconnect::Renewal),
            State::Established => Ok(vec![message]),
            State::Handshaking(early) if matches!(message, What::Routes(_)) => {
                let messages = [message].into_iter().chain(early.drain(..)).collect();
                (self.state, self.backoff) = (State::Established, Duration::ZERO);
                Ok(messages)
            }
            State::Handshaking(early) if early.len() < EARLY_MESSAGES_MAX => {
                early.push(message);
                Ok(vec![])
            }
            State::Handshaking(_) => Err(Disconnect::Unidentified),
        }
    }

    /// Returns the time until the next attempt.
    pub fn disconnect(&mut self, why: &Disconnect, jitter: f64) -> Duration {
        self.needs_relay = !self.is_established() && !self.is_relayed;
        self.state = State::BackingOff;
        self.backoff = match why.is_planned() {
            true => Duration::ZERO,
            false => (2 * self.backoff).clamp(BACKOFF_MIN, BACKOFF_MAX),
        };
        self.backoff.mul_f64(1.0 + jitter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn routes() -> What {
        What::Routes(Default::default())
    }

    fn tokens() -> What {
        What::Tokens(Default::default())
    }

    fn open(connection: &mut Connection, is_relayed: bool) {
        connection.connect(seconds(0), is_relayed, 1.0);
        connection.opened(seconds(0));
    }

    fn establish(connection: &mut Connection, is_relayed: bool) {
        open(connection, is_relayed);
        connection.receive(seconds(0), routes()).unwrap();
    }

    #[test]
    fn nothing_is_handled_until_the_node_has_identified_its_cluster() {
        let mut connection = Connection::default();
        open(&mut connection, false);
        for _ in 0..EARLY_MESSAGES_MAX {
            assert_eq!(connection.receive(seconds(0), tokens()).unwrap(), []);
        }
        let why = connection.receive(seconds(0), tokens()).unwrap_err();
        assert!(matches!(why, Disconnect::Unidentified) && !connection.is_established());
        connection.disconnect(&why, 0.0);
        open(&mut connection, false);
        connection.receive(seconds(0), tokens()).unwrap();
        assert_eq!(
            connection.receive(seconds(0), routes()).unwrap(),
            [routes(), tokens()]
        );
        assert!(connection.is_established());
    }

    #[test]
    fn four_seconds_of_silence_end_every_state() {
        let mut connection = Connection::default();
        connection.connect(seconds(10), false, 0.0);
        assert_eq!(connection.timeout(seconds(11)), seconds(3));
        connection.opened(seconds(13));
        assert_eq!(connection.timeout(seconds(15)), seconds(2));
        connection.receive(seconds(16), routes()).unwrap();
        assert_eq!(
            [19, 20, 60].map(|at| connection.timeout(seconds(at)).as_secs()),
            [1, 0, 0]
        );
    }

    #[test]
    fn a_stream_is_renewed_within_75_minutes_without_a_pause() {
        let mut connection = Connection::default();
        establish(&mut connection, false);
        let mut ends = (1..10_000)
            .filter_map(|at| Some((at, connection.receive(seconds(at), routes()).err()?)));
        let (at, why) = ends.next().unwrap();
        assert!(
            matches!((at, &why), (4500, Disconnect::Renewal)),
            "{at} {why}"
        );
        assert_eq!(connection.disconnect(&why, 1.0), Duration::ZERO);
        assert!(!connection.needs_relay());
    }

    #[test]
    fn the_backoff_doubles_up_to_its_limit_and_only_a_handshake_resets_it() {
        let mut connection = Connection::default();
        let pauses = [(); 8].map(|()| {
            open(&mut connection, false);
            connection.disconnect(&Disconnect::Closed, 0.0).as_millis()
        });
        assert_eq!(pauses, [50, 100, 200, 400, 800, 1600, 2000, 2000]);
        establish(&mut connection, false);
        assert_eq!(
            connection.disconnect(&Disconnect::Silence, 1.0).as_millis(),
            100
        );
    }

    #[test]
    fn failed_attempts_alternate_with_a_relay_until_the_direct_route_is_back() {
        let mut connection = Connection::default();
        establish(&mut connection, false);
        connection.disconnect(&Disconnect::Silence, 0.0);
        for is_relayed in [false, true, false] {
            assert_eq!(connection.needs_relay(), is_relayed);
            connection.connect(seconds(0), is_relayed, 0.0);
            connection.disconnect(&Disconnect::Silence, 0.0);
        }
        assert!(connection.needs_relay());
        establish(&mut connection, true);
        assert_eq!(
            connection.disconnect(&Disconnect::DirectRoute, 1.0),
            Duration::ZERO
        );
        assert!(!connection.needs_relay());
    }
}
