//! Where the connection to Muster meets the current Supervisor. Either can be absent.

use parking_lot::Mutex;
use proto::cancel;
use proto::opamp::{AgentRemoteConfig, AgentToServer, PackagesAvailable, ServerToAgent};
use tokio::sync::{Notify, mpsc, watch};

use crate::session::Session;

/// Replies that wait for a Supervisor.
const REPLIES_MAX: usize = 16;

#[derive(Clone, Default, PartialEq)]
pub struct Offer {
    pub packages: PackagesAvailable,
    /// A server from before 0.6.0 sends it later, so the package starts on the running config.
    pub config: Option<AgentRemoteConfig>,
}

pub struct Relay {
    /// The package to install. A later offer, also of a config, takes its place.
    pub offer: watch::Sender<Option<Offer>>,
    /// Notified when the uplink has connected.
    pub connected: Notify,
    /// A config that came during a swap. The Supervisor gets it afterwards, so that undoing the swap cannot lose it.
    held: Mutex<Option<AgentRemoteConfig>>,
    session: Mutex<Session>,
    changed: Notify,
    reply_sender: mpsc::Sender<ServerToAgent>,
    replies: tokio::sync::Mutex<mpsc::Receiver<ServerToAgent>>,
}

impl Relay {
    pub fn new() -> Self {
        let (reply_sender, replies) = mpsc::channel(REPLIES_MAX);
        Relay {
            offer: watch::Sender::new(None),
            connected: Notify::new(),
            held: Mutex::default(),
            session: Mutex::default(),
            changed: Notify::new(),
            reply_sender,
            replies: tokio::sync::Mutex::new(replies),
        }
    }

    pub fn update(&self, change: impl FnOnce(&mut Session)) {
        change(&mut self.session.lock());
        self.changed.notify_one();
    }

    pub fn begin_swap(&self) {
        self.update(|session| session.is_swapping = true);
    }

    pub fn end_swap(&self) {
        self.update(|session| session.is_swapping = false);
        let held = self.held.lock().take();
        if let Some(config) = held {
            self.send_config(config);
        }
    }

    pub fn send_config(&self, config: AgentRemoteConfig) {
        let instance_uid = self.session.lock().instance_uid();
        self.send_to_supervisor(ServerToAgent {
            instance_uid,
            remote_config: Some(config),
            ..Default::default()
        });
    }

    fn send_to_supervisor(&self, reply: ServerToAgent) {
        if self.reply_sender.try_send(reply).is_err() {
            eprintln!("dropped a message from Muster, because the Supervisor reads none");
        }
    }

    pub async fn begun(&self) {
        while !self.session.lock().has_begun() {
            self.changed.notified().await;
        }
    }

    /// `None` once the session is over. Cancelling it loses no message.
    pub async fn for_server(&self) -> Option<AgentToServer> {
        loop {
            let message = self.session.lock().pop();
            if message.is_some() || self.session.lock().is_over {
                return message;
            }
            self.changed.notified().await;
        }
    }

    pub async fn for_supervisor(&self) -> Option<ServerToAgent> {
        self.replies.lock().await.recv().await
    }

    /// Keeps a package offer, its config or its cancellation for the updater, and passes the rest of the reply on.
    pub fn receive(&self, mut reply: ServerToAgent) {
        if let Some(packages) = reply.packages_available.take() {
            let config = reply.remote_config.take();
            self.offer.send_replace(Some(Offer { packages, config }));
            *self.held.lock() = None;
        } else if reply.remote_config.is_some() {
            self.offer.send_replace(None);
            if self.session.lock().is_swapping {
                *self.held.lock() = reply.remote_config.take();
            }
        }

        if let Some(request) = reply
            .custom_message
            .take_if(|it| it.capability == cancel::CAPABILITY)
        {
            reply.custom_capabilities = None;
            self.offer.send_if_modified(|open| {
                open.take_if(|it| request == cancel::request(&it.packages.all_packages_hash))
                    .is_some()
            });
        }

        let acknowledgement = ServerToAgent {
            instance_uid: reply.instance_uid.clone(),
            capabilities: reply.capabilities,
            ..Default::default()
        };
        if reply != acknowledgement {
            self.send_to_supervisor(reply);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cancellation_ends_only_the_offer_that_it_names() {
        let relay = Relay::new();
        relay.receive(ServerToAgent {
            packages_available: Some(PackagesAvailable {
                all_packages_hash: vec![2],
                ..Default::default()
            }),
            ..Default::default()
        });
        for (hash, stays) in [(1, true), (2, false)] {
            relay.receive(ServerToAgent {
                custom_message: Some(cancel::request(&[hash])),
                ..Default::default()
            });
            assert_eq!(relay.offer.borrow().is_some(), stays);
        }
        assert!(relay.replies.try_lock().unwrap().is_empty());
    }

    #[test]
    fn the_supervisor_gets_no_config_of_a_pair_and_none_during_a_swap() {
        let relay = Relay::new();
        let config = |hash: u8| {
            Some(AgentRemoteConfig {
                config_hash: vec![hash],
                ..Default::default()
            })
        };
        let passed_on = || {
            let reply = relay.replies.try_lock().unwrap().try_recv();
            reply.ok().and_then(|it| it.remote_config)
        };

        relay.receive(ServerToAgent {
            packages_available: Some(PackagesAvailable::default()),
            remote_config: config(1),
            ..Default::default()
        });
        assert_eq!(relay.offer.borrow().as_ref().unwrap().config, config(1));

        relay.begin_swap();
        relay.receive(ServerToAgent {
            remote_config: config(2),
            ..Default::default()
        });
        assert!(relay.offer.borrow().is_none());
        assert_eq!(passed_on(), None);

        relay.end_swap();
        assert_eq!(passed_on(), config(2));
    }
}
