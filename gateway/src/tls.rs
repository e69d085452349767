//! TLS of a listener, with a certificate that is replaced without restart.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use tls::{Files, Reloaded};
use tokio_rustls::TlsAcceptor;

use crate::config::StartError;

/// The certificate in use and where it came from.
pub struct Tls(Arc<Reloaded<ServerConfig>>);

/// The protocol for a client that offers both.
#[derive(Clone, Copy)]
pub enum Preferred {
    /// An idle connection takes less than half the memory of one with HTTP/2.
    Http1,
    Http2,
}

// === impl Tls ===

impl Tls {
    /// Reads the files; at start they must be good.
    pub fn load(
        files: Files,
        client_ca: Option<PathBuf>,
        preferred: Preferred,
    ) -> Result<Self, StartError> {
        let mut watched = vec![files.certificate.clone(), files.key.clone()];
        watched.extend(client_ca.clone());
        let (certificate, key) = (&files.certificate, &files.key);
        let (certificate, key) = (certificate.display().to_string(), key.display().to_string());
        let loaded = Reloaded::load(watched, move || {
            let mut config = tls::server(&files, client_ca.as_deref())?;
            let first: &[u8] = match preferred {
                Preferred::Http1 => b"http/1.1",
                Preferred::Http2 => b"h2",
            };
            config.alpn_protocols.sort_by_key(|it| it != first);
            Ok(config)
        });
        let loaded = loaded.map_err(|error| StartError::Certificate {
            certificate,
            key,
            reason: error.to_string(),
        })?;
        Ok(Tls(Arc::new(loaded)))
    }

    /// For the next connection.
    pub fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(self.0.current())
    }

    /// Looks at the files every so often, for ever. A bad new file leaves the old certificate in use.
    pub async fn watch(self: Arc<Self>, every: Duration) {
        self.0.clone().watch(every).await;
    }
}
