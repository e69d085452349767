//! A client's WebSocket that owns no buffer between messages.
//!
//! tungstenite's own socket keeps its buffers at the size of the largest message. With a masked config in each
//! direction, that would be most of a simulated agent's memory. Only its handshake and its frames are used.

use std::future::poll_fn;
use std::io::{Cursor, Error, ErrorKind, Result};
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Poll, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Control, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::frame::{Frame, FrameHeader};

use super::{ANSWER_BYTES_MAX, Stream};

/// One TLS record.
const READ_BYTES: usize = 16 << 10;

pub(super) struct Socket {
    stream: Box<dyn Stream>,
    /// The start of the next frame.
    received: Vec<u8>,
    /// The earlier frames of a fragmented message.
    fragments: Vec<u8>,
}

#[derive(Debug, PartialEq)]
pub(super) enum Received {
    Binary(Bytes),
    Text,
    /// The caller must answer it with the same bytes.
    Ping(Bytes),
    Close,
}

impl Socket {
    /// For a stream that has just completed its handshake.
    pub fn new(stream: Box<dyn Stream>) -> Self {
        Socket {
            stream,
            received: Vec::new(),
            fragments: Vec::new(),
        }
    }

    pub async fn send(&mut self, mut frame: Frame) -> Result<()> {
        frame.header_mut().mask = Some(rand::random());
        let mut bytes = Vec::with_capacity(frame.len());
        frame.format(&mut bytes).map_err(Error::other)?;

        self.stream.write_all(&bytes).await?;
        self.stream.flush().await
    }

    /// Cancel safe. The end of the stream is an error.
    pub async fn next(&mut self) -> Result<Received> {
        loop {
            let Some((header, payload)) = self.take_frame()? else {
                self.read().await?;
                continue;
            };

            match header.opcode {
                OpCode::Control(Control::Ping) => return Ok(Received::Ping(payload)),
                OpCode::Control(Control::Close) => return Ok(Received::Close),
                OpCode::Control(_) => {}
                OpCode::Data(Data::Text) => return Ok(Received::Text),
                OpCode::Data(_) if header.is_final && self.fragments.is_empty() => {
                    return Ok(Received::Binary(payload));
                }
                OpCode::Data(_) => {
                    self.fragments.extend_from_slice(&payload);
                    if header.is_final {
                        return Ok(Received::Binary(std::mem::take(&mut self.fragments).into()));
                    }
                }
            }
        }
    }

    /// `None` until a whole frame has arrived.
    fn take_frame(&mut self) -> Result<Option<(FrameHeader, Bytes)>> {
        let mut cursor = Cursor::new(&self.received);
        let Some((header, length)) = FrameHeader::parse(&mut cursor).map_err(Error::other)? else {
            return Ok(None);
        };
        if length > (ANSWER_BYTES_MAX - self.fragments.len()) as u64 {
            return Err(Error::new(
                ErrorKind::InvalidData,
                "the message is too large",
            ));
        }

        let start = cursor.position() as usize;
        let end = start + length as usize;
        if self.received.len() < end {
            self.received.reserve(end - self.received.len());
            return Ok(None);
        }

        let rest = self.received.split_off(end);
        let mut payload = Bytes::from(std::mem::replace(&mut self.received, rest));
        payload.advance(start);
        Ok(Some((header, payload)))
    }

    async fn read(&mut self) -> Result<()> {
        poll_fn(|context| {
            let mut buffer = [MaybeUninit::uninit(); READ_BYTES];
            let mut buffer = ReadBuf::uninit(&mut buffer);
            ready!(Pin::new(&mut self.stream).poll_read(context, &mut buffer))?;

            self.received.extend_from_slice(buffer.filled());
            Poll::Ready(match buffer.filled() {
                [] => Err(ErrorKind::UnexpectedEof.into()),
                _ => Ok(()),
            })
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use futures::{SinkExt, StreamExt};
    use tokio_tungstenite::WebSocketStream;
    use tokio_tungstenite::tungstenite::Message;
    use tokio_tungstenite::tungstenite::protocol::Role;

    use super::*;

    #[tokio::test]
    async fn large_and_fragmented_messages_pass_and_leave_no_buffer() {
        let (ours, theirs) = tokio::io::duplex(1 << 20);
        let mut socket = Socket::new(Box::new(ours));
        let mut server = WebSocketStream::from_raw_socket(theirs, Role::Server, None).await;
        let (large, binary) = (Bytes::from(vec![7; 140_000]), OpCode::Data(Data::Binary));

        socket
            .send(Frame::message(large.clone(), binary, true))
            .await
            .unwrap();
        assert_eq!(
            server.next().await.unwrap().unwrap(),
            Message::Binary(large.clone())
        );

        for frame in [
            Frame::message(large.clone(), binary, true),
            Frame::message("one, ", binary, false),
            Frame::ping("there?"),
            Frame::message("two", OpCode::Data(Data::Continue), true),
        ] {
            server.send(Message::Frame(frame)).await.unwrap();
        }
        for expected in [
            Received::Binary(large),
            Received::Ping("there?".into()),
            Received::Binary("one, two".into()),
        ] {
            assert_eq!(socket.next().await.unwrap(), expected);
        }
        assert_eq!(socket.received.capacity() + socket.fragments.capacity(), 0);

        drop(server);
        assert!(socket.next().await.is_err());
    }
}
