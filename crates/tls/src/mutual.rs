//! TLS between the processes of one cluster: both ends show who they are.

use std::collections::{HashMap, VecDeque};
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use raft_ids::NodeId;
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, ServerConfig};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tower::Service;

use crate::expiry::{self, Validity};
use crate::files::{Files, Reloaded, TlsError, certificates, roots};
use crate::name::Name;

/// A peer that has not shown who it is within this is none.
const HANDSHAKE: Duration = Duration::from_secs(5);

/// Who does not accept and show who it is within this is not there. Less than the second after which callers give up by
/// themselves: an error from here says that nothing was connected, and so nothing happened.
const CONNECT: Duration = Duration::from_millis(900);

/// Connections that have not shown yet who they are. Anybody can make them, and each takes a descriptor and some of the
/// processor's time: who comes beyond waits in the backlog.
const HANDSHAKES: usize = 128;

/// Connections that have shown who they are and wait to be served.
const WAITING: usize = 64;

/// Who is refused comes again every second or so: that is said once in so long of each host.
const SAID: Duration = Duration::from_secs(60);

/// Of so many hosts. Beyond them it is not said: anybody can come from many.
const SAID_MAX: usize = 256;

/// Files are looked at so often, where nobody says otherwise.
const WATCH: Duration = Duration::from_secs(10);

/// Own certificate and key, and the cluster's authority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MutualFiles {
    /// Own certificate and key.
    pub own: Files,
    /// Certificates of the authority; several while one replaces another.
    pub authority: PathBuf,
}

/// One process's part in it.
pub struct Mutual {
    cluster: String,
    configs: Arc<Reloaded<Configs>>,
}

/// Hosts whose refusal was said, and when.
#[derive(Default)]
struct Said(Mutex<HashMap<IpAddr, Instant>>);

struct Configs {
    own: Peer,
    /// Extended key usages that the certificate rules out.
    lacks_client_auth: bool,
    lacks_server_auth: bool,
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
}

/// The certificate that the other end of a connection has shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer(Option<CertificateDer<'static>>);

impl Mutual {
    /// Reads the files; at start they must be good. Needs a runtime, on which it looks at them from then on.
    pub fn load(cluster: &str, files: MutualFiles) -> Result<Mutual, TlsError> {
        Mutual::load_and_watch(cluster, files, WATCH)
    }

    /// As [`Mutual::load`]; it looks at the files so often.
    pub fn load_and_watch(
        cluster: &str,
        files: MutualFiles,
        every: Duration,
    ) -> Result<Mutual, TlsError> {
        let watched = [&files.own.certificate, &files.own.key, &files.authority];
        let watched = watched.map(Clone::clone).to_vec();
        let configs = Arc::new(Reloaded::load(watched, move || Configs::read(&files))?);
        tokio::spawn(supervise::task(
            "peer-certificates",
            configs.clone().watch(every),
        ));
        Ok(Mutual {
            cluster: cluster.to_owned(),
            configs,
        })
    }

    /// Does this process show that it is this? Nobody hears it under another name.
    pub fn shows(&self, name: Name) -> bool {
        self.configs.current().own.is(name, &self.cluster)
    }

    /// The names and key usages that this process's certificate lacks for a node or gateway.
    pub fn missing(&self, holder: Name) -> Vec<String> {
        let (configs, cluster) = (self.configs.current(), &self.cluster);
        let is_node = holder != Name::Gateway;
        let checks = [
            (
                !self.shows(holder),
                format!("the DNS name {}", holder.dns(cluster)),
            ),
            (
                configs.lacks_client_auth,
                "the extended key usage clientAuth".to_owned(),
            ),
            (
                is_node && configs.lacks_server_auth,
                "the extended key usage serverAuth".to_owned(),
            ),
        ];
        checks
            .into_iter()
            .filter_map(|(lacks, what)| lacks.then_some(what))
            .collect()
    }

    /// A connector for gRPC, to whoever shows this name.
    pub fn connector(&self, name: Name) -> Result<Connector, TlsError> {
        // A node may show its predecessor's certificate, so its ID is checked after the handshake.
        let dns = match name {
            Name::Node(_) => Name::AnyNode.dns(&self.cluster),
            name => name.dns(&self.cluster),
        };
        let server_name = ServerName::try_from(dns.clone());
        let server_name = server_name.map_err(|error| TlsError {
            file: dns,
            reason: error.to_string(),
        })?;
        Ok(Connector {
            server_name,
            name,
            cluster: self.cluster.as_str().into(),
            configs: self.configs.clone(),
            pinned: None,
        })
    }

    /// As [`Mutual::connector`], for who learns only later whom it has reached: every connection has to show the certificate
    /// of the first one, of which [`Pinned`] tells.
    pub fn pinned_connector(&self, name: Name) -> Result<(Connector, Pinned), TlsError> {
        let pinned = Pinned {
            cluster: self.cluster.as_str().into(),
            first: Arc::default(),
        };
        let connector = Connector {
            pinned: Some(pinned.clone()),
            ..self.connector(name)?
        };
        Ok((connector, pinned))
    }

    /// Those of the connections whose other end has shown a certificate of the cluster's authority.
    pub fn accept<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
        &self,
        incoming: impl Stream<Item = io::Result<(S, SocketAddr)>> + Send + 'static,
    ) -> ReceiverStream<io::Result<server::TlsStream<S>>> {
        let (send, accepted) = tokio::sync::mpsc::channel(WAITING);
        let (configs, said) = (self.configs.clone(), Arc::new(Said::default()));
        tokio::spawn(supervise::task("peer-handshakes", async move {
            let mut incoming = pin!(incoming);
            let mut open: VecDeque<AbortHandle> = VecDeque::new();
            loop {
                let next = tokio::select! {
                    () = send.closed() => return,
                    next = incoming.next() => next,
                };
                let (stream, peer) = match next {
                    Some(Ok(accepted)) => accepted,
                    Some(Err(error)) => {
                        tracing::warn!(%error, "cannot accept");
                        continue;
                    }
                    None => return,
                };
                let (send, said) = (send.clone(), said.clone());
                let acceptor = TlsAcceptor::from(configs.current().server.clone());
                // Who says nothing gives way: otherwise a few strangers could keep everybody else out.
                open.retain(|handshake| !handshake.is_finished());
                if open.len() >= HANDSHAKES
                    && let Some(oldest) = open.pop_front()
                {
                    oldest.abort();
                }
                let handshake = tokio::spawn(async move {
                    match tokio::time::timeout(HANDSHAKE, acceptor.accept(stream)).await {
                        Ok(Ok(stream)) => {
                            let _stopping = send.send(Ok(stream)).await;
                        }
                        Ok(Err(error)) if said.is_news(peer.ip(), Instant::now()) => {
                            tracing::warn!(%peer, %error, "a connection was refused: it shows no certificate of this cluster")
                        }
                        Ok(Err(error)) => tracing::debug!(%peer, %error, "refused again"),
                        Err(_) => tracing::debug!(%peer, "a connection has not shown who it is"),
                    }
                });
                open.push_back(handshake.abort_handle());
            }
        }));
        ReceiverStream::new(accepted)
    }
}

impl Said {
    fn is_news(&self, host: IpAddr, now: Instant) -> bool {
        let mut said = self.0.lock();
        said.retain(|_, at| now.saturating_duration_since(*at) < SAID);
        let is_news = said.len() < SAID_MAX && !said.contains_key(&host);
        if is_news {
            said.insert(host, now);
        }
        is_news
    }
}

impl Configs {
    fn read(files: &MutualFiles) -> Result<Self, TlsError> {
        let (chain, key) = files.own.read()?;
        let own = Peer::of(Some(&chain));
        let validity = Validity::of_leaf(&chain);
        let authority = Validity::of_bundle(&certificates(&files.authority)?);
        let roots = Arc::new(roots(&files.authority)?);
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let lacks = |usage| {
            let leaf = chain
                .first()
                .and_then(|leaf| webpki::EndEntityCert::try_from(leaf).ok());
            leaf.is_some_and(|leaf| {
                let (algorithms, now) = (
                    provider.signature_verification_algorithms.all,
                    UnixTime::now(),
                );
                let verified = leaf.verify_for_usage(
                    algorithms,
                    &roots.roots,
                    &chain[1..],
                    now,
                    usage,
                    None,
                    None,
                );
                matches!(verified, Err(webpki::Error::RequiredEkuNotFoundContext(_)))
            })
        };
        let lacks_client_auth = lacks(webpki::KeyUsage::client_auth());
        let lacks_server_auth = lacks(webpki::KeyUsage::server_auth());
        let wrong = |error: rustls::Error| TlsError::of(&files.own.certificate, error);
        let mut client = ClientConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(wrong)?
            .with_root_certificates(roots.clone())
            .with_client_auth_cert(chain.clone(), key.clone_key())
            .map_err(wrong)?;
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider.clone()).build();
        let verifier = verifier.map_err(|error| TlsError::of(&files.authority, error))?;
        let mut server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(wrong)?
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain, key)
            .map_err(wrong)?;
        client.alpn_protocols = vec![b"h2".to_vec()];
        server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        expiry::record(expiry::PEER_CERT, validity);
        expiry::record("peer-ca", authority);
        Ok(Configs {
            own,
            lacks_client_auth,
            lacks_server_auth,
            client: Arc::new(client),
            server: Arc::new(server),
        })
    }
}

// === Connector ===

/// Connects to whoever shows one name.
#[derive(Clone)]
pub struct Connector {
    server_name: ServerName<'static>,
    name: Name,
    cluster: Arc<str>,
    configs: Arc<Reloaded<Configs>>,
    pinned: Option<Pinned>,
}

/// The one certificate that a connector has met.
#[derive(Clone)]
pub struct Pinned {
    cluster: Arc<str>,
    first: Arc<OnceLock<Peer>>,
}

impl Pinned {
    /// Does it say this of its holder? Not before the first connection.
    pub fn is(&self, name: Name) -> bool {
        self.first
            .get()
            .is_some_and(|peer| peer.is(name, &self.cluster))
    }

    /// See [`Peer::node_id`].
    pub fn node_id(&self) -> Option<u64> {
        self.first.get()?.node_id(&self.cluster)
    }

    fn check(&self, shown: &Peer) -> io::Result<()> {
        match self.first.get_or_init(|| shown.clone()) == shown {
            true => Ok(()),
            false => Err(io::Error::other("it shows another certificate than before")),
        }
    }
}

impl Service<http::Uri> for Connector {
    type Response = TokioIo<client::TlsStream<TcpStream>>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, to: http::Uri) -> Self::Future {
        let connector = TlsConnector::from(self.configs.current().client.clone());
        let this = self.clone();
        Box::pin(async move {
            let address = to
                .authority()
                .map(http::uri::Authority::as_str)
                .unwrap_or_default();
            let connecting = async {
                let stream = TcpStream::connect(address).await?;
                stream.set_nodelay(true)?;
                connector.connect(this.server_name, stream).await
            };
            let connected = tokio::time::timeout(CONNECT, connecting).await;
            let stream = connected.map_err(io::Error::from)??;

            let shown = Peer::of(stream.get_ref().1.peer_certificates());
            if !shown.is(this.name, &this.cluster) {
                let name = this.name.dns(&this.cluster);
                return Err(io::Error::other(format!(
                    "certificate not valid for name {name}"
                )));
            }
            if let Some(pinned) = this.pinned {
                pinned.check(&shown)?;
            }
            Ok(TokioIo::new(stream))
        })
    }
}

// === Peer ===

impl Peer {
    /// What the other end has shown, the first of its certificates; none: the connection is not encrypted.
    pub fn of(certificates: Option<&[CertificateDer<'static>]>) -> Peer {
        Peer(
            certificates
                .and_then(|all| all.first())
                .map(|first| first.clone().into_owned()),
        )
    }

    /// The node ID that its certificate names.
    pub fn node_id(&self, cluster: &str) -> Option<u64> {
        let parsed = webpki::EndEntityCert::try_from(self.0.as_ref()?).ok()?;
        parsed.valid_dns_names().find_map(|name| {
            let id = name
                .strip_prefix("node-")?
                .split('.')
                .next()?
                .parse()
                .ok()?;
            (id > 0 && self.names(Name::Node(id), cluster)).then_some(id)
        })
    }

    /// Whether its certificate is valid for this holder. That of a node is also valid for the node's successors.
    pub fn is(&self, name: Name, cluster: &str) -> bool {
        let is_successor = |id| {
            let first = self.node_id(cluster);
            first.is_some_and(|first| NodeId(id).descends_from(NodeId(first)))
        };
        self.names(name, cluster) || matches!(name, Name::Node(id) if is_successor(id))
    }

    fn names(&self, name: Name, cluster: &str) -> bool {
        let Some(certificate) = &self.0 else {
            return false;
        };
        let Ok(parsed) = webpki::EndEntityCert::try_from(certificate) else {
            return false;
        };
        let dns = name.dns(cluster);
        let Ok(name) = ServerName::try_from(dns.as_str()) else {
            return false;
        };
        parsed.verify_is_valid_for_subject_name(&name).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_said_once_a_minute_of_each_host_and_of_no_more_than_a_few() {
        let (said, now) = (Said::default(), Instant::now());
        let host = |n: u16| {
            let [high, low] = n.to_be_bytes();
            IpAddr::from([10, 0, high, low])
        };
        assert!(said.is_news(host(1), now));
        assert!(!said.is_news(host(1), now + SAID / 2));
        assert!(said.is_news(host(2), now + SAID / 2));
        assert!(said.is_news(host(1), now + SAID));
        let later = now + 10 * SAID;
        let news = (0..1_000).filter(|n| said.is_news(host(*n), later));
        assert_eq!(news.count(), SAID_MAX);
    }
}
