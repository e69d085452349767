//! A connection's bytes, plain or TLS, under watch: header, idle and write deadlines that hyper does not keep,
//! and the bytes of a WebSocket message that is still arriving.

use std::future::poll_fn;
use std::io;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::Sleep;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

/// A response this small is copied into one buffer, because `send` costs the kernel less than `writev`.
const JOIN_BYTES_MAX: usize = 256;

/// Enough for a whole idle poll.
const AHEAD_BYTES: usize = 1024;

/// Plain on the left, TLS on the right.
pub type Transport = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// What the connection, its requests and its stream know of each other.
#[derive(Debug)]
pub struct Watch {
    opened: Instant,
    /// Requests being handled.
    active: AtomicU32,
    /// When the last request ended, in ms since the connection opened.
    last: AtomicU64,
    /// A request header is arriving.
    header: AtomicBool,
    /// HTTP/2 or WebSocket: bytes may come without a request.
    framed: AtomicBool,
    /// An HTTP/1 request has arrived, and its handler has not finished.
    unanswered: AtomicBool,
    /// A write waits for the peer.
    blocked: AtomicBool,
    closing: Notify,
}

/// The watched stream.
pub struct Watched {
    inner: Transport,
    watch: Arc<Watch>,
    header_timeout: Duration,
    write_timeout: Duration,
    read_timer: Option<Pin<Box<Sleep>>>,
    write_timer: Option<Pin<Box<Sleep>>>,
    began: bool,
    /// Bytes from `inner` that the next read returns first.
    ahead: Vec<u8>,
}

/// A request being handled; ends when dropped.
#[derive(Debug)]
pub struct Active(Arc<Watch>);

// === impl Watch ===

impl Watch {
    /// For a connection that opens now and owes a request.
    pub fn new() -> Arc<Self> {
        Arc::new(Watch {
            opened: Instant::now(),
            active: AtomicU32::new(0),
            last: AtomicU64::new(0),
            header: AtomicBool::new(true),
            framed: AtomicBool::new(false),
            unanswered: AtomicBool::new(false),
            blocked: AtomicBool::new(false),
            closing: Notify::new(),
        })
    }

    /// A request's header is complete.
    pub fn header_arrived(&self) {
        self.unanswered.store(true, Ordering::Relaxed);
        self.header.store(false, Ordering::Relaxed);
    }

    /// A request's handler starts.
    pub fn begin(self: &Arc<Self>) -> Active {
        self.header_arrived();
        self.active.fetch_add(1, Ordering::Relaxed);
        Active(self.clone())
    }

    /// From now on bytes come without requests.
    pub fn framed(&self) {
        self.framed.store(true, Ordering::Relaxed);
        self.header.store(false, Ordering::Relaxed);
    }

    /// Ends the connection once its current requests are answered.
    pub fn close(&self) {
        self.closing.notify_one();
    }

    /// Completes after [`Watch::close`].
    pub async fn closing(&self) {
        self.closing.notified().await;
    }

    /// How long the connection has been without a request.
    pub fn idle(&self) -> Duration {
        if self.active.load(Ordering::Relaxed) > 0 {
            return Duration::ZERO;
        }
        self.opened
            .elapsed()
            .saturating_sub(Duration::from_millis(self.last.load(Ordering::Relaxed)))
    }

    /// When the last HTTP/1 request ended, in ms since the connection opened. `None` until its response is sent.
    pub fn quiet_since(&self) -> Option<u64> {
        let is_busy =
            self.unanswered.load(Ordering::Relaxed) || self.blocked.load(Ordering::Relaxed);
        (!is_busy).then(|| self.last.load(Ordering::Relaxed))
    }

    fn touch(&self) {
        let now = u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.last.store(now, Ordering::Relaxed);
    }

    fn between_requests(&self) -> bool {
        self.active.load(Ordering::Relaxed) == 0 && !self.framed.load(Ordering::Relaxed)
    }
}

impl Drop for Active {
    fn drop(&mut self) {
        self.0.touch();
        self.0.unanswered.store(false, Ordering::Relaxed);
        self.0.active.fetch_sub(1, Ordering::Relaxed);
    }
}

// === impl Watched ===

impl Watched {
    /// Watches `inner`. A peer that does not complete a header, or takes no bytes, for so long gets an error.
    pub fn new(
        inner: Transport,
        watch: Arc<Watch>,
        header_timeout: Duration,
        write_timeout: Duration,
    ) -> Self {
        Watched {
            inner,
            watch,
            header_timeout,
            write_timeout,
            read_timer: None,
            write_timer: None,
            began: false,
            ahead: Vec::new(),
        }
    }

    /// Leaves the runtime that has watched the socket so far, for the current one.
    pub fn move_here(&mut self) -> io::Result<()> {
        let tcp = match &mut self.inner {
            Either::Left(tcp) => tcp,
            Either::Right(tls) => tls.get_mut().0,
        };
        *tcp = TcpStream::from_std(tcp.as_fd().try_clone_to_owned()?.into())?;
        (self.read_timer, self.write_timer) = (None, None);
        Ok(())
    }

    /// Waits for bytes without holding a buffer. Returns false at the end of the stream. Cancel safe.
    pub async fn read_ahead(&mut self) -> io::Result<bool> {
        poll_fn(|cx| self.poll_ahead(cx)).await
    }

    fn poll_ahead(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<bool>> {
        if self.ahead.is_empty() {
            let mut bytes = [0; AHEAD_BYTES];
            let mut buf = ReadBuf::new(&mut bytes);
            ready!(Pin::new(&mut *self).poll_read(cx, &mut buf))?;
            self.ahead = buf.filled().to_vec();
        }
        Poll::Ready(Ok(!self.ahead.is_empty()))
    }

    /// Whether the bytes that were read ahead can be the start of HTTP/2's preface.
    pub fn may_be_http2(&self) -> bool {
        self.ahead.iter().zip(b"PRI").all(|(a, b)| a == b)
    }

    /// Puts back bytes that were read and not used.
    pub fn unread(&mut self, bytes: &[u8]) {
        self.ahead = [bytes, self.ahead.as_slice()].concat();
    }

    fn wrote<T>(&mut self, cx: &mut Context<'_>, poll: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        self.watch
            .blocked
            .store(poll.is_pending(), Ordering::Relaxed);
        if poll.is_ready() {
            self.write_timer = None;
            return poll;
        }
        expire(
            &mut self.write_timer,
            self.write_timeout,
            cx,
            "timed out writing to the peer",
        )
    }
}

impl AsyncRead for Watched {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !this.ahead.is_empty() {
            let length = this.ahead.len().min(buf.remaining());
            buf.put_slice(&this.ahead[..length]);
            this.ahead = this.ahead[length..].to_vec();
            return Poll::Ready(Ok(()));
        }
        let before = buf.filled().len();
        let poll = Pin::new(&mut this.inner).poll_read(cx, buf);
        let waits_for_header = this.watch.header.load(Ordering::Relaxed);
        if poll.is_pending() && waits_for_header {
            return expire(
                &mut this.read_timer,
                this.header_timeout,
                cx,
                "the request header did not arrive",
            );
        }
        if !waits_for_header {
            this.read_timer = None;
        }
        let arrived = &buf.filled()[before..];
        if poll.is_ready() && !arrived.is_empty() {
            if !this.began {
                this.began = true;
                if arrived.starts_with(b"PRI") {
                    this.watch.framed();
                }
            } else if !waits_for_header && this.watch.between_requests() {
                this.watch.header.store(true, Ordering::Relaxed);
            }
        }
        poll
    }
}

impl AsyncWrite for Watched {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let poll = Pin::new(&mut this.inner).poll_write(cx, buf);
        this.wrote(cx, poll)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let inner = Pin::new(&mut this.inner);
        let poll = match bufs {
            [head, body] if head.len() + body.len() <= JOIN_BYTES_MAX => {
                let (mut joined, end) = ([0; JOIN_BYTES_MAX], head.len() + body.len());
                joined[..head.len()].copy_from_slice(head);
                joined[head.len()..end].copy_from_slice(body);
                inner.poll_write(cx, &joined[..end])
            }
            _ => inner.poll_write_vectored(cx, bufs),
        };
        this.wrote(cx, poll)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let poll = Pin::new(&mut this.inner).poll_flush(cx);
        this.wrote(cx, poll)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let poll = Pin::new(&mut this.inner).poll_shutdown(cx);
        this.wrote(cx, poll)
    }
}

/// Arms the timer at the first wait and fails when it has run out.
fn expire<T>(
    timer: &mut Option<Pin<Box<Sleep>>>,
    after: Duration,
    cx: &mut Context<'_>,
    what: &'static str,
) -> Poll<io::Result<T>> {
    let timer = timer.get_or_insert_with(|| Box::pin(tokio::time::sleep(after)));
    ready!(timer.as_mut().poll(cx));
    Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, what)))
}
