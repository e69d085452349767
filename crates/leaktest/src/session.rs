//! A collector that runs a rig, with the connections that feed it and the sink that it exports to.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::time::Duration;

use http::StatusCode;
use otelconfig::judge::leak_test::Signal;
use serde_json::Value;

use crate::collector::{Collector, Process};
use crate::loopback::{Sender, Sink};
use crate::rig::{Entry, Rig};

/// For all leak tests of one config, or for one sample. They take a fraction of a second on an idle host.
pub const TIME_MAX: Duration = Duration::from_secs(20);

/// In the receiver's response if the collector could not reach the sink.
pub const EXPORT_FAILED: &str = "failed to make an HTTP request";

/// Another process can take a port before the collector binds it.
const STARTS_MAX: usize = 3;

pub struct Session<'a> {
    pub sink: Sink,
    senders: BTreeMap<Entry<'a>, Sender>,
    _process: Process,
}

impl<'a> Session<'a> {
    /// The inner error quotes a collector that did not start.
    pub async fn start(collector: &Collector, rig: &'a Rig) -> io::Result<Result<Self, String>> {
        let sink = Sink::start().await?;
        let mut starts = 0;
        let (process, addresses) = loop {
            starts += 1;
            let addresses = free_addresses(rig.entries())?;
            match collector
                .start(&rig.render(&addresses, sink.address))
                .await?
            {
                Ok(process) => break (process, addresses),
                Err(log) if log.contains("already in use") && starts < STARTS_MAX => {}
                Err(log) => return Ok(Err(log)),
            }
        };
        let mut senders = BTreeMap::new();
        for (entry, address) in addresses {
            senders.insert(entry, Sender::connect(address).await?);
        }
        Ok(Ok(Session {
            sink,
            senders,
            _process: process,
        }))
    }

    /// Returns once every pipeline has finished with the request, with the receiver's status and message.
    pub async fn send(
        &mut self,
        entry: Entry<'a>,
        signal: Signal,
        request: &Value,
    ) -> io::Result<(StatusCode, String)> {
        let sender = self.senders.get_mut(&entry);
        sender
            .ok_or(io::ErrorKind::NotFound)?
            .send(signal, request)
            .await
    }
}

fn free_addresses(entries: BTreeSet<Entry<'_>>) -> io::Result<BTreeMap<Entry<'_>, SocketAddr>> {
    // All are held until the last is chosen, so that no port is chosen twice.
    let (mut held, mut addresses) = (vec![], BTreeMap::new());
    for entry in entries {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        addresses.insert(entry, listener.local_addr()?);
        held.push(listener);
    }
    Ok(addresses)
}
