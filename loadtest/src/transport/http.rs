//! Plain HTTP: one kept-alive connection per agent or one of a pool, one request in flight.

use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full, Limited};
use prost::Message;
use proto::opamp::ServerToAgent;
use proto::uid::Uid;
use std::io::Read;

use super::http1::{Body, Connection, Response};
use super::{ANSWER_BYTES_MAX, BoxError, Route, Sender, retry_after};
use crate::agent::Event;
use crate::driver::{Driver, Io};

/// A connection, or the intention to make one.
struct Link {
    route: Route,
    sender: Option<Sender>,
}

/// Runs the agent until it is stopped or switched off.
pub(crate) async fn run(mut driver: Box<Driver>, mut route: Route) {
    let mut idle = Some(Link::new(route.clone()));
    let mut in_flight: Option<BoxFuture<'static, (Link, Event)>> = None;
    let mut event = Event::Start;
    loop {
        for io in driver.step(event) {
            match io {
                Io::Send(bytes) => {
                    let link = idle.take().unwrap_or_else(|| Link::new(route.clone()));
                    in_flight = Some(Box::pin(link.exchange(driver.uid(), bytes)));
                }
                Io::Reconnect(settings) => {
                    match settings.map(|settings| route.by(&settings)) {
                        Some(Ok(other)) => route = other,
                        Some(Err(error)) => tracing::warn!(%error, "offered endpoint not taken"),
                        None => {}
                    }
                    in_flight = None;
                    idle = Some(Link::new(route.clone()));
                }
                Io::Disconnect => (in_flight, idle) = (None, None),
                Io::Close => return,
            }
        }
        let reading = !driver.suspended;
        event = tokio::select! {
            next = driver.next() => match next {
                Some(event) => event,
                None => return,
            },
            (link, event) = answer(&mut in_flight), if reading && in_flight.is_some() => {
                in_flight = None;
                idle = Some(link);
                event
            }
        };
    }
}

async fn answer(in_flight: &mut Option<BoxFuture<'static, (Link, Event)>>) -> (Link, Event) {
    match in_flight {
        Some(exchange) => exchange.await,
        None => std::future::pending().await,
    }
}

// === impl Link ===

impl Link {
    fn new(route: Route) -> Self {
        Link {
            route,
            sender: None,
        }
    }

    /// Sends one message and says what came of it. The connection is kept unless it broke.
    async fn exchange(mut self, uid: Uid, bytes: Bytes) -> (Self, Event) {
        let event = match self.attempt_in_turn(uid, bytes).await {
            Ok(event) => event,
            Err(error) => {
                tracing::debug!(%uid, %error, "exchange failed");
                self.sender = None;
                self.route.turn += 1;
                Event::NetworkError
            }
        };
        (self, event)
    }

    async fn attempt_in_turn(&mut self, uid: Uid, bytes: Bytes) -> Result<Event, BoxError> {
        let route = &self.route;
        let Some(pools) = &route.pools else {
            return event_of(Box::pin(self.attempt(uid, bytes)).await?);
        };
        let pool = &pools[route.turn % pools.len()];
        let (_place, mut idle) = pool.take().await;
        let mut connection = match idle.take_if(|connection| connection.is_usable()) {
            Some(connection) => connection,
            // Boxed, or every request would allocate room for a handshake.
            None => Box::pin(Connection::dial(route.endpoint(), &route.tls)).await?,
        };
        let response = connection
            .post(&route.headers, Some(uid), Body::Whole(&bytes))
            .await?;
        pool.put_back(connection);
        event_of(response)
    }

    async fn attempt(&mut self, uid: Uid, bytes: Bytes) -> Result<Response, BoxError> {
        let request = self.request(uid, bytes)?;
        let (kept, route) = (self.sender.take(), &self.route);
        let mut sender = route.endpoint().connect(kept, &route.tls).await?;
        let response = sender.send_request(request).await?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, ANSWER_BYTES_MAX)
            .collect()
            .await?
            .to_bytes();
        self.sender = Some(sender);
        let coding = head.headers.get(::http::header::CONTENT_ENCODING);
        Ok(Response {
            status: head.status.as_u16(),
            retry_after: retry_after(&head.headers),
            gzip: coding.is_some_and(|coding| coding == "gzip"),
            body,
        })
    }

    fn request(
        &self,
        uid: Uid,
        bytes: Bytes,
    ) -> Result<::http::Request<Full<Bytes>>, ::http::Error> {
        let endpoint = self.route.endpoint();
        let mut request = ::http::Request::post(&endpoint.path)
            .header("host", endpoint.authority())
            .header("content-type", "application/x-protobuf")
            .header("accept-encoding", "gzip")
            .header("opamp-instance-uid", uid.to_string());
        for (key, value) in self.route.headers.iter() {
            request = request.header(key, value);
        }
        request.body(Full::new(bytes))
    }
}

fn event_of(response: Response) -> Result<Event, BoxError> {
    if response.status != 200 {
        return Ok(Event::HttpError {
            status: response.status,
            retry_after: response.retry_after,
        });
    }
    let body = match response.gzip {
        true => inflate(&response.body)?,
        false => response.body,
    };
    Ok(match ServerToAgent::decode(body) {
        Ok(reply) => Event::Reply(Box::new(reply)),
        Err(_) => Event::Undecodable,
    })
}

fn inflate(body: &[u8]) -> std::io::Result<Bytes> {
    let mut inflated = Vec::new();
    let limit = ANSWER_BYTES_MAX as u64;
    flate2::read::GzDecoder::new(body)
        .take(limit)
        .read_to_end(&mut inflated)?;
    Ok(inflated.into())
}
