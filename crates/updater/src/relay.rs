//! Where the connection to Muster meets the current Supervisor. Either can be absent.

use std::sync::{Mutex, MutexGuard, PoisonError};

use proto::cancel;
use proto::opamp::{AgentToServer, PackagesAvailable, ServerToAgent};
use tokio::sync::{Notify, mpsc, watch};

use crate::session::Session;

/// Replies that wait for a Supervisor.
const REPLIES_MAX: usize = 16;

pub struct Relay {
    /// The package to install. A later offer, also of a config, takes its place.
    pub offer: watch::Sender<Option<PackagesAvailable>>,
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
            session: Mutex::default(),
            changed: Notify::new(),
            reply_sender,
            replies: tokio::sync::Mutex::new(replies),
        }
    }

    fn session(&self) -> MutexGuard<'_, Session> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn update(&self, change: impl FnOnce(&mut Session)) {
        change(&mut self.session());
        self.changed.notify_one();
    }

    pub async fn begun(&self) {
        while !self.session().has_begun() {
            self.changed.notified().await;
        }
    }

    /// `None` once the session is over. Cancelling it loses no message.
    pub async fn for_server(&self) -> Option<AgentToServer> {
        loop {
            let message = self.session().pop();
            if message.is_some() || self.session().is_over {
                return message;
            }
            self.changed.notified().await;
        }
    }

    pub async fn for_supervisor(&self) -> Option<ServerToAgent> {
        self.replies.lock().await.recv().await
    }

    /// Keeps a package offer or its cancellation for the updater, and passes the rest of the reply on.
    pub fn receive(&self, mut reply: ServerToAgent) {
        if reply.packages_available.is_some() || reply.remote_config.is_some() {
            self.offer.send_replace(reply.packages_available.take());
        }
        if let Some(request) = reply
            .custom_message
            .take_if(|it| it.capability == cancel::CAPABILITY)
        {
            reply.custom_capabilities = None;
            self.offer.send_if_modified(|open| {
                open.take_if(|it| request == cancel::request(&it.all_packages_hash))
                    .is_some()
            });
        }
        let acknowledgement = ServerToAgent {
            instance_uid: reply.instance_uid.clone(),
            capabilities: reply.capabilities,
            ..Default::default()
        };
        if reply != acknowledgement && self.reply_sender.try_send(reply).is_err() {
            eprintln!("dropped a message from Muster, because the Supervisor reads none");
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
}
