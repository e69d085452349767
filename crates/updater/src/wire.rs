//! OpAMP's WebSocket framing, and the settings of every HTTP client.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::Result;
use reqwest::{Client, ClientBuilder, Url};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;

pub const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// A server that sends nothing for this long has failed.
const SILENCE_MAX: Duration = Duration::from_secs(60);

pub fn limits() -> WebSocketConfig {
    WebSocketConfig::default().max_message_size(Some(MESSAGE_BYTES_MAX))
}

pub fn encode(message: &impl prost::Message) -> Message {
    let mut bytes = vec![0_u8];
    bytes.extend(message.encode_to_vec());
    Message::Binary(bytes.into())
}

/// `None` for a control frame.
pub fn decode<T: prost::Message + Default>(frame: Message) -> Result<Option<T>> {
    let Message::Binary(bytes) = frame else {
        return Ok(None);
    };
    let header = usize::from(bytes.first() == Some(&0));
    Ok(Some(T::decode(&bytes[header..])?))
}

/// A client for `url` that follows no redirect. Like the Supervisor, it uses the proxy variables except on loopback.
pub fn client(url: &Url) -> ClientBuilder {
    let mut builder = Client::builder()
        .user_agent(concat!("muster-updater/", env!("CARGO_PKG_VERSION")))
        .http1_only()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(SILENCE_MAX)
        .read_timeout(SILENCE_MAX);
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    if host == "localhost" || host.parse::<IpAddr>().is_ok_and(|it| it.is_loopback()) {
        builder = builder.no_proxy();
    }
    if url.scheme() == "http" {
        // A host without CA certificates would fail to load them.
        builder = builder.tls_certs_only([]);
    }
    builder
}
