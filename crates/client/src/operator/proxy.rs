//! Connects to the server through the HTTP proxy that the environment names.

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use tonic::transport::{Channel, Endpoint, Error};

use crate::operator::address::{causes, is_loopback};
use crate::output::notice;

/// Only an https server is reached through a proxy, which therefore never sees a token.
pub async fn connect(endpoint: &Endpoint) -> Result<Channel, Error> {
    match endpoint.uri().scheme_str() == Some("https") && !is_loopback(endpoint.uri()) {
        true => through(endpoint, &Matcher::from_env()).await,
        false => endpoint.connect().await,
    }
}

/// Falls back to a direct connection, which is all that earlier releases tried.
async fn through(endpoint: &Endpoint, proxies: &Matcher) -> Result<Channel, Error> {
    if let Some(proxy) = proxies.intercept(endpoint.uri()) {
        let mut tunnel = Tunnel::new(proxy.uri().clone(), HttpConnector::new());
        if let Some(credentials) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        match endpoint.connect_with_connector(tunnel).await {
            Ok(channel) => return Ok(channel),
            Err(error) => notice(format!(
                "warning: connecting directly, because the proxy {} failed: {}",
                proxy.uri(),
                causes(&error)
            )),
        }
    }
    endpoint.connect().await
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;

    /// Returns its address, and then the request and the first line that came through the tunnel.
    fn proxy(status: u16) -> (String, std::thread::JoinHandle<Vec<String>>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let serve = move || {
            let (stream, _) = listener.accept().unwrap();
            let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let mut seen: Vec<_> = lines.by_ref().take_while(|it| !it.is_empty()).collect();
            (&stream)
                .write_all(format!("HTTP/1.1 {status} \r\n\r\n").as_bytes())
                .unwrap();
            seen.extend(lines.next());
            seen
        };
        (address, std::thread::spawn(serve))
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_proxy_is_asked_for_a_tunnel_and_a_refusal_falls_back() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let target = server.local_addr().unwrap();
        let endpoint = Endpoint::from_shared(format!("http://{target}")).unwrap();
        for (status, tunnels) in [(200, true), (403, false)] {
            let (address, served) = proxy(status);
            let proxies = Matcher::builder()
                .all(format!("http://ci:x@{address}"))
                .build();
            let _channel = through(&endpoint, &proxies).await.unwrap();
            let seen = served.join().unwrap();
            assert_eq!(seen[0], format!("CONNECT {target} HTTP/1.1"));
            assert!(
                seen.iter()
                    .any(|it| it.starts_with("Proxy-Authorization: Basic")),
                "{seen:?}"
            );
            assert_eq!(
                seen.last().unwrap() == "PRI * HTTP/2.0",
                tunnels,
                "{seen:?}"
            );
        }
    }
}
