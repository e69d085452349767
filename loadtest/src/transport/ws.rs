//! WebSocket: a standing connection; each message is a binary frame of a zero byte and the encoded message.

use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message as _;
use proto::opamp::ServerToAgent;
use tokio_tungstenite::tungstenite;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Control, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, WebSocketConfig};

use super::socket::{Received, Socket};
use super::{Route, retry_after};
use crate::agent::Event;
use crate::driver::{Driver, Io};

/// What the closing handshake may take.
const CLOSE: std::time::Duration = std::time::Duration::from_secs(1);

/// What a dial gives: a socket, or why there is none.
type Dial = BoxFuture<'static, Result<Box<Socket>, Event>>;

enum Link {
    Down,
    Dialing(Dial),
    Up(Box<Socket>),
}

enum Next {
    Event(Event),
    /// What the protocol requires in response to a control frame.
    Answer(Frame),
}

/// Runs the agent until it is stopped or switched off.
pub(crate) async fn run(mut driver: Box<Driver>, mut route: Route) {
    let mut link = Link::Down;
    let mut event = Event::Start;
    loop {
        let mut failed = false;
        for io in driver.step(event) {
            match io {
                Io::Send(bytes) => failed |= link.send(&bytes).await.is_err(),
                Io::Reconnect(settings) => {
                    match settings.map(|settings| route.by(&settings)) {
                        Some(Ok(other)) => route = other,
                        Some(Err(error)) => tracing::warn!(%error, "offered endpoint not taken"),
                        None => {}
                    }
                    failed = false;
                    link = Link::Dialing(Box::pin(dial(route.clone())));
                }
                Io::Disconnect => link = Link::Down,
                Io::Close => return link.close().await,
            }
        }
        if failed {
            link = Link::Down;
            event = Event::NetworkError;
            continue;
        }
        event = loop {
            let reading = !driver.suspended;
            let answer = tokio::select! {
                next = driver.next() => match next {
                    Some(event) => break event,
                    None => return,
                },
                next = link.next(), if reading => match next {
                    Next::Event(event) => break event,
                    Next::Answer(frame) => frame,
                },
            };
            // It is written out here, because a timer must not cancel half of a frame.
            let is_closing = answer.header().opcode == OpCode::Control(Control::Close);
            if link.write(answer).await.is_err() || is_closing {
                break Event::NetworkError;
            }
        };
        if matches!(
            event,
            Event::NetworkError | Event::Undecodable | Event::HttpError { .. }
        ) {
            link = Link::Down;
            route.turn += 1;
        }
    }
}

// === impl Link ===

impl Link {
    async fn send(&mut self, message: &[u8]) -> std::io::Result<()> {
        let payload = [&[0], message].concat();
        self.write(Frame::message(payload, OpCode::Data(Data::Binary), true))
            .await
    }

    async fn write(&mut self, frame: Frame) -> std::io::Result<()> {
        match self {
            Link::Up(socket) => socket.send(frame).await,
            Link::Down | Link::Dialing(_) => Ok(()),
        }
    }

    /// What the connection brings next. Cancel safe; never ends while there is no connection.
    async fn next(&mut self) -> Next {
        let event = match self {
            Link::Down => std::future::pending().await,
            Link::Dialing(dial) => match dial.await {
                Ok(socket) => {
                    *self = Link::Up(socket);
                    Event::Connected
                }
                Err(event) => {
                    *self = Link::Down;
                    event
                }
            },
            Link::Up(socket) => match socket.next().await {
                Ok(Received::Binary(frame)) => decoded(frame),
                Ok(Received::Text) => Event::Undecodable,
                Ok(Received::Ping(payload)) => return Next::Answer(Frame::pong(payload)),
                Ok(Received::Close) => return Next::Answer(goodbye()),
                Err(_) => Event::NetworkError,
            },
        };
        Next::Event(event)
    }

    async fn close(self) {
        if let Link::Up(mut socket) = self {
            // Until the peer closes, too: a socket that is dropped with answers unread resets the connection, and the
            // peer may never read what was said last.
            let handshake = async {
                if socket.send(goodbye()).await.is_ok() {
                    while socket.next().await.is_ok() {}
                }
            };
            let _ended_or_late = tokio::time::timeout(CLOSE, handshake).await;
        }
    }
}

fn goodbye() -> Frame {
    Frame::close(Some(CloseFrame {
        code: CloseCode::Normal,
        reason: "".into(),
    }))
}

fn decoded(frame: Bytes) -> Event {
    match frame.first() {
        Some(0) => match ServerToAgent::decode(frame.slice(1..)) {
            Ok(reply) => Event::Reply(Box::new(reply)),
            Err(_) => Event::Undecodable,
        },
        _ => Event::Undecodable,
    }
}

async fn dial(route: Route) -> Result<Box<Socket>, Event> {
    let endpoint = route.endpoint();
    let scheme = if endpoint.tls { "wss" } else { "ws" };
    let url = format!("{scheme}://{}{}", endpoint.authority(), endpoint.path);
    let mut request = url.into_client_request().map_err(|_| Event::NetworkError)?;
    for (key, value) in route.headers.iter() {
        if let (Ok(key), Ok(value)) = (key.parse::<::http::HeaderName>(), value.parse()) {
            request.headers_mut().insert(key, value);
        }
    }
    let stream = endpoint
        .dial(&route.tls)
        .await
        .map_err(|_| Event::NetworkError)?;
    let config = WebSocketConfig::default().read_buffer_size(0);
    match tokio_tungstenite::client_async_with_config(request, stream, Some(config)).await {
        // A server says nothing before the agent's first message, so no frame is left behind.
        Ok((socket, _)) => Ok(Box::new(Socket::new(socket.into_inner()))),
        Err(tungstenite::Error::Http(response)) => {
            let (status, retry_after) =
                (response.status().as_u16(), retry_after(response.headers()));
            Err(Event::HttpError {
                status,
                retry_after,
            })
        }
        Err(_) => Err(Event::NetworkError),
    }
}
