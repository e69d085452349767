//! Serves one connection with hyper.
//!
//! hyper keeps its buffers for as long as it has a connection. An idle HTTP/1 connection is therefore parked: hyper gives
//! the stream back, and gets it again with the next request.

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::NeverError;
use http::{Request, Response};
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::Service;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use tokio::io::AsyncWriteExt;

use super::Connection;
use crate::limits::Limits;
use crate::stream::{Watch, Watched};
use crate::woken::when_woken;

/// HTTP/2 peers are pinged so often; HTTP/2 has no other way to notice a dead one.
const H2_PING: Duration = Duration::from_secs(30);
/// A busy connection, such as a proxy's, is never idle for this long.
const PARK_AFTER: Duration = Duration::from_secs(1);
/// The least that hyper accepts.
const BUFFER_BYTES_MIN: usize = 8192;

pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Passes one connection's requests to `handle`.
pub struct Handler<H> {
    pub connection: Arc<Connection>,
    pub handle: H,
}

impl<H, F, B> Service<Request<Incoming>> for Handler<H>
where
    H: Fn(Arc<Connection>, Request<Incoming>) -> F,
    F: Future<Output = Response<B>>,
{
    type Response = Response<B>;
    type Error = Infallible;
    type Future = NeverError<F>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        // hyper reads once more before it polls the handler, which would arm the header timer for every request.
        self.connection.watch.header_arrived();
        (self.handle)(self.connection.clone(), request).never_error()
    }
}

/// Serves until the connection is closed or upgraded. Once `ending` completes, only current requests are finished.
///
/// Returns a parked connection if it has begun or ceased to carry only exports.
pub async fn serve<H, F, B>(
    mut stream: Watched,
    mut handler: Handler<H>,
    mut ending: Pin<&mut impl Future<Output = ()>>,
) -> Result<Option<(Watched, Handler<H>)>, BoxError>
where
    H: Fn(Arc<Connection>, Request<Incoming>) -> F + Send + Sync + 'static,
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    let shared = handler.connection.shared.clone();
    let (mut is_first, only_exports) = (true, handler.connection.only_exports());
    loop {
        let has_request = tokio::select! {
            biased;
            read = stream.read_ahead() => read?,
            () = ending.as_mut() => false,
        };
        if !has_request {
            let _closed = shared.kill.run_until_cancelled(stream.shutdown()).await;
            return Ok(None);
        }
        // Both futures are boxed, so that their state takes no memory while the connection is parked.
        if shared.runtimes.is_none() || (is_first && stream.may_be_http2()) {
            return Box::pin(until_closed(stream, handler, ending))
                .await
                .map(|()| None);
        }
        let Some(parked) = Box::pin(until_idle(stream, handler, ending.as_mut())).await? else {
            return Ok(None);
        };
        if parked.1.connection.only_exports() != only_exports {
            return Ok(Some(parked));
        }
        (stream, handler) = parked;
        is_first = false;
    }
}

/// Serves HTTP/1 or HTTP/2.
async fn until_closed<H, F, B>(
    stream: Watched,
    handler: Handler<H>,
    ending: Pin<&mut impl Future<Output = ()>>,
) -> Result<(), BoxError>
where
    H: Fn(Arc<Connection>, Request<Incoming>) -> F + Send + Sync + 'static,
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    let shared = handler.connection.shared.clone();
    let builder = http_builder(&shared.limits);
    let mut served = pin!(builder.serve_connection_with_upgrades(TokioIo::new(stream), handler));
    tokio::select! {
        biased;
        ended = when_woken(served.as_mut()) => return ended,
        () = ending => {}
    }
    served.as_mut().graceful_shutdown();
    shared
        .kill
        .run_until_cancelled(served)
        .await
        .unwrap_or(Ok(()))
}

/// Serves HTTP/1. Returns the stream and the handler once the connection is idle, or `None` if it has ended.
async fn until_idle<H, F, B>(
    stream: Watched,
    handler: Handler<H>,
    ending: Pin<&mut impl Future<Output = ()>>,
) -> hyper::Result<Option<(Watched, Handler<H>)>>
where
    H: Fn(Arc<Connection>, Request<Incoming>) -> F + Send + Sync + 'static,
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    let connection = handler.connection.clone();
    let shared = connection.shared();
    let mut served = http1::Builder::new()
        .header_read_timeout(None)
        .max_buf_size(shared.limits.header_bytes.max(BUFFER_BYTES_MIN))
        .serve_connection(TokioIo::new(stream), handler)
        .with_upgrades();
    let quiet = pin!(quiet(&connection.watch));

    // The next export is seconds away. Freed at once, its buffers are still in the cache for another connection's.
    let before = connection.watch.quiet_since();
    let has_exported = poll_fn(|_| {
        let is_answered = connection
            .watch
            .quiet_since()
            .is_some_and(|it| Some(it) != before);
        match is_answered && connection.only_exports() {
            true => Poll::Ready(()),
            false => Poll::Pending,
        }
    });

    let is_idle = tokio::select! {
        biased;
        ended = when_woken(&mut served) => return ended.map(|()| None),
        () = ending => false,
        () = has_exported => true,
        () = when_woken(quiet) => true,
    };
    if !is_idle {
        Pin::new(&mut served).graceful_shutdown();
        let ended = shared.kill.run_until_cancelled(&mut served).await;
        return ended.unwrap_or(Ok(())).map(|()| None);
    }
    Ok(served.into_parts().map(|parts| {
        let mut stream = parts.io.into_inner();
        stream.unread(&parts.read_buf);
        (stream, parts.service)
    }))
}

/// Completes after [`PARK_AFTER`] without a request or unsent bytes. By then hyper has discarded an unread body, or has closed.
async fn quiet(watch: &Watch) {
    loop {
        let before = watch.quiet_since();
        tokio::time::sleep(PARK_AFTER).await;
        if before.is_some() && before == watch.quiet_since() {
            return;
        }
    }
}

fn http_builder(limits: &Limits) -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .header_read_timeout(None)
        .max_buf_size(limits.header_bytes.max(BUFFER_BYTES_MIN));
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(limits.h2_streams)
        .max_header_list_size(u32::try_from(limits.header_bytes).unwrap_or(u32::MAX))
        .keep_alive_interval(H2_PING)
        .keep_alive_timeout(limits.write_timeout);
    builder
}

#[cfg(test)]
mod tests {
    use http_body_util::Full;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::listen::Shared;
    use crate::metrics::Metrics;
    use crate::stream::Transport;

    #[tokio::test]
    async fn hyper_gives_an_idle_connection_back() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        client.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
        let (stream, peer) = listener.accept().await.unwrap();
        let shared = Arc::new(Shared::new(Arc::default(), Metrics::default()));
        let connection = Connection::admit(&shared, peer, shared.place().await);
        let limit = Duration::from_secs(10);
        let stream = Watched::new(
            Transport::Left(stream),
            connection.watch.clone(),
            limit,
            limit,
        );
        let handle = |connection: Arc<Connection>, _: Request<Incoming>| async move {
            let _active = connection.watch.begin();
            Response::new(Full::<Bytes>::default())
        };
        let ending = pin!(tokio::time::sleep(limit));
        let parked = until_idle(stream, Handler { connection, handle }, ending).await;
        assert!(parked.unwrap().is_some());
    }
}
