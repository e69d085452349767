//! The command `bare-server`.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use muster_loadtest::bench::bare::BareServer;
use proto::opamp::{AgentConfigMap, AgentConfigObject};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio::signal::unix::{SignalKind, signal};
use tokio_rustls::TlsAcceptor;

use crate::cli::BareArgs;

pub async fn run(args: BareArgs) -> anyhow::Result<()> {
    let listen = args.listen;
    if !listen.ip().is_loopback() && !args.allow_remote {
        anyhow::bail!(
            "{listen} can be reached from other machines; say --allow-remote if that is meant"
        );
    }

    let files = args.offer.iter().map(|it| config_file(it));
    let config = AgentConfigMap {
        config_map: files.collect::<anyhow::Result<_>>()?,
    };
    let tls = args.tls_cert.zip(args.tls_key);
    let tls = tls.map(|(certificate, key)| acceptor(&certificate, &key));

    let mut wave_opens = signal(SignalKind::user_defined1())?;
    let mut server = BareServer::bind(listen)
        .await
        .with_context(|| format!("could not listen on {listen}"))?;
    server.tls = tls
        .transpose()
        .context("cannot use the certificate and key")?;
    eprintln!("pid {}", std::process::id());
    println!("listening on {}", server.address);

    let responses = server.responses.clone();
    let offering = async {
        wave_opens.recv().await;
        match config.config_map.is_empty() {
            true => Ok(()),
            false => responses.offer(config).map(drop),
        }
    };
    tokio::select! {
        () = server.run() => {}
        Err(error) = offering => return Err(error.into()),
        _ = tokio::signal::ctrl_c() => {}
    }
    Ok(())
}

fn config_file(path: &Path) -> anyhow::Result<(String, AgentConfigObject)> {
    let body = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let object = AgentConfigObject {
        body: body.into(),
        content_type: "text/yaml".to_owned(),
        ..AgentConfigObject::default()
    };
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    Ok((name.into_owned(), object))
}

fn acceptor(certificate: &Path, key: &Path) -> anyhow::Result<TlsAcceptor> {
    let chain = CertificateDer::pem_file_iter(certificate)?.collect::<Result<_, _>>()?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_file(key)?)?;
    Ok(Arc::new(config).into())
}
