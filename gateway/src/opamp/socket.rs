//! A WebSocket that owns no buffer between messages.
//!
//! tungstenite keeps its buffers at the size of the largest message that it has seen, and copies each message that it
//! writes. It therefore exists only while a message arrives, and replies are written to the stream directly.

use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::{FutureExt, SinkExt, Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Control, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use crate::opamp::meter::Metered;
use crate::opamp::reply::Reply;

/// The size of a read into the stack: the start of a message, or bytes to discard.
const STACK_READ_BYTES: usize = 4 * 1024;
/// Queued replies are written once they exceed this size.
const QUEUE_BYTES_MAX: usize = 4 * 1024;
/// The most that is read after our Close frame, so that the peer sees the frame instead of a reset.
const DISCARD_BYTES_MAX: usize = 128 * 1024 * 1024;

pub struct Socket<S> {
    state: State<S>,
    /// Frames for the next flush.
    queued: Vec<u8>,
    /// A Close frame was sent or received. The library must then keep its state.
    is_closing: bool,
}

enum State<S> {
    Idle(Metered<S>),
    Reading(Box<WebSocketStream<Metered<S>>>),
    /// Only while the stream moves between the other two.
    Moving,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Socket<S> {
    pub fn new(stream: Metered<S>) -> Self {
        Socket {
            state: State::Idle(stream),
            queued: Vec::new(),
            is_closing: false,
        }
    }

    pub fn stream(&mut self) -> &mut Metered<S> {
        match &mut self.state {
            State::Idle(stream) => stream,
            State::Reading(reader) => reader.get_mut(),
            State::Moving => unreachable!("the stream is put back before a method returns"),
        }
    }

    /// Writes a reply by the next [`Socket::flush`] at the latest.
    pub async fn queue(&mut self, reply: &Reply) -> Result<(), Error> {
        self.queue_header(OpCode::Data(Data::Binary), 1 + reply.size())?;
        for (at, piece) in reply.as_message().enumerate() {
            if at == 0 || self.queued.len() + piece.len() <= QUEUE_BYTES_MAX {
                self.queued.extend_from_slice(piece);
            } else {
                self.write_queued().await?;
                self.stream().write_all(piece).await?;
            }
        }
        Ok(())
    }

    pub async fn ping(&mut self) -> Result<(), Error> {
        self.queue_header(OpCode::Control(Control::Ping), 0)?;
        self.flush().await
    }

    pub async fn flush(&mut self) -> Result<(), Error> {
        self.write_queued().await?;
        Ok(self.stream().flush().await?)
    }

    /// Begins the closing handshake.
    pub async fn close(&mut self, frame: CloseFrame) -> Result<(), Error> {
        self.write_queued().await?;
        self.begin_closing();
        self.reader(Vec::new()).close(Some(frame)).await
    }

    /// Drops an unfinished message, and reads until the peer closes.
    pub async fn discard(&mut self) {
        self.drop_reader();
        let (stream, mut left) = (self.stream(), DISCARD_BYTES_MAX);
        stream.let_go();
        let mut read = |cx: &mut Context<'_>| {
            let mut scratch = [MaybeUninit::uninit(); STACK_READ_BYTES];
            let mut scratch = ReadBuf::uninit(&mut scratch);
            ready!(stream.poll_message(cx, &mut scratch))?;
            Poll::Ready(io::Result::Ok(scratch.filled().len()))
        };
        while let Ok(bytes @ 1..) = std::future::poll_fn(&mut read).await
            && let Some(rest) = left.checked_sub(bytes)
        {
            left = rest;
        }
    }

    fn queue_header(&mut self, opcode: OpCode, payload: usize) -> Result<(), Error> {
        let header = FrameHeader {
            opcode,
            ..FrameHeader::default()
        };
        header.format(payload as u64, &mut self.queued)
    }

    async fn write_queued(&mut self) -> Result<(), Error> {
        // The library may have written half of a Pong frame.
        if let State::Reading(reader) = &mut self.state {
            reader.flush().await?;
        }
        let queued = std::mem::take(&mut self.queued);
        Ok(self.stream().write_all(&queued).await?)
    }

    fn begin_closing(&mut self) {
        self.is_closing = true;
        self.stream().read_across_messages();
    }

    /// `first` is what an idle socket has read of the next message.
    fn reader(&mut self, first: Vec<u8>) -> &mut WebSocketStream<Metered<S>> {
        self.state = match std::mem::replace(&mut self.state, State::Moving) {
            State::Idle(stream) => {
                let config = WebSocketConfig::default()
                    .read_buffer_size(stream.limits().ws_read_buffer_bytes)
                    .max_message_size(Some(stream.limits().receive_bytes))
                    .max_frame_size(Some(stream.limits().receive_bytes));
                let reader =
                    WebSocketStream::from_partially_read(stream, first, Role::Server, Some(config));
                let reader = reader.now_or_never().expect("there is no handshake");
                State::Reading(Box::new(reader))
            }
            other => other,
        };
        match &mut self.state {
            State::Reading(reader) => reader,
            _ => unreachable!("an idle socket has just got a reader"),
        }
    }

    fn drop_reader(&mut self) {
        self.state = match std::mem::replace(&mut self.state, State::Moving) {
            State::Reading(reader) => State::Idle(reader.into_inner()),
            other => other,
        };
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream for Socket<S> {
    type Item = Result<Message, Error>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        loop {
            let mut first = Vec::new();
            if let State::Idle(stream) = &mut this.state {
                let mut buffer = [MaybeUninit::uninit(); STACK_READ_BYTES];
                let mut buffer = ReadBuf::uninit(&mut buffer);
                ready!(stream.poll_message(cx, &mut buffer))?;
                if buffer.filled().is_empty() {
                    return Poll::Ready(None);
                }
                first = buffer.filled().to_vec();
            }
            let is_closing = this.is_closing;
            let reader = this.reader(first);
            if let Poll::Ready(message) = reader.poll_next_unpin(cx) {
                if let Some(Ok(Message::Close(_))) = message {
                    this.begin_closing();
                }
                return Poll::Ready(message);
            }
            if is_closing || !reader.get_ref().is_between_messages() {
                return Poll::Pending;
            }
            ready!(reader.poll_flush_unpin(cx))?;
            this.drop_reader();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use prometheus_client::metrics::gauge::Gauge;
    use tokio::io::{AsyncReadExt, DuplexStream};

    use super::*;
    use crate::budget::Budget;

    fn pair() -> (Socket<DuplexStream>, DuplexStream) {
        let (ours, theirs) = tokio::io::duplex(4 << 20);
        let budget = Budget::new(4 << 20, Gauge::default());
        let stream = Metered::new(ours, budget, Arc::default());
        (Socket::new(stream), theirs)
    }

    /// A frame from a client, masked with zeros. `first` holds the FIN bit and the opcode.
    fn frame(first: u8, payload: usize) -> Vec<u8> {
        let mut frame = vec![first];
        match u8::try_from(payload) {
            Ok(short @ ..126) => frame.push(0x80 | short),
            _ => frame.extend([0xff].into_iter().chain((payload as u64).to_be_bytes())),
        }
        frame.resize(frame.len() + 4 + payload, 0);
        frame
    }

    async fn receive(socket: &mut Socket<DuplexStream>) -> Message {
        let message = socket.next().await.unwrap().unwrap();
        socket.stream().message();
        message
    }

    #[tokio::test]
    async fn no_buffer_is_left_after_a_large_message_and_its_reply() {
        let (mut socket, mut peer) = pair();
        peer.write_all(&frame(0x82, 1 << 20)).await.unwrap();
        assert_eq!(receive(&mut socket).await.len(), 1 << 20);
        let reply = Reply::bad_request(&[], "x".repeat(1 << 20));
        socket.queue(&reply).await.unwrap();
        socket.flush().await.unwrap();

        assert!(socket.next().now_or_never().is_none());
        assert!(matches!(socket.state, State::Idle(_)));
        assert_eq!(socket.queued.capacity(), 0);
    }

    #[tokio::test]
    async fn a_peer_cannot_keep_a_large_buffer_by_beginning_the_next_message() {
        let fragments = [frame(0x02, 1 << 20), frame(0x89, 3), frame(0x80, 1)];
        for large in [frame(0x82, (1 << 20) + 1), fragments.concat()] {
            let (mut socket, mut peer) = pair();
            peer.write_all(&[large, vec![0x82]].concat()).await.unwrap();
            while !receive(&mut socket).await.is_binary() {}
            assert!(socket.stream().is_between_messages());
        }
    }

    #[tokio::test]
    async fn messages_that_arrive_in_one_read_are_all_delivered_and_a_ping_is_answered() {
        let (mut socket, mut peer) = pair();
        let frames = [frame(0x82, 5), frame(0x89, 2), frame(0x82, 7)];
        peer.write_all(&frames.concat()).await.unwrap();
        for length in [5, 2, 7] {
            assert_eq!(receive(&mut socket).await.len(), length);
        }
        assert!(socket.next().now_or_never().is_none());
        socket.ping().await.unwrap();
        let mut written = [0xff; 6];
        peer.read_exact(&mut written).await.unwrap();
        assert_eq!(written, [0x8a, 2, 0, 0, 0x89, 0]);
    }
}
