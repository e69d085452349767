//! One connection of a pool. It reads and writes HTTP/1.1 on the calling agent's task, because hyper's client, with its
//! extra task and header maps, makes a poll cost the load generator more CPU than the server.

use std::io::{Error, ErrorKind, Result, Write};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use futures::FutureExt;
use httparse::Status;
use proto::uid::Uid;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{ANSWER_BYTES_MAX, Route, Stream};

const HEADERS_MAX: usize = 64;
const READ_BYTES: usize = 2048;

pub(super) struct Connection {
    stream: Box<dyn Stream>,
    /// The request line and the headers that never change.
    head: String,
    request: Vec<u8>,
    received: BytesMut,
    keep_alive: bool,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Response {
    pub status: u16,
    pub retry_after: Option<Duration>,
    pub gzip: bool,
    pub body: Bytes,
}

enum Framing {
    Length(usize),
    Chunked,
    UntilClose,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection").finish_non_exhaustive()
    }
}

impl Connection {
    pub async fn dial(route: &Route) -> Result<Box<Self>> {
        let endpoint = route.endpoint();
        let head = format!(
            "POST {} HTTP/1.1\r\nhost: {}\r\ncontent-type: application/x-protobuf\r\naccept-encoding: gzip\r\n",
            endpoint.path,
            endpoint.authority()
        );
        Ok(Box::new(Connection::new(
            endpoint.dial(&route.tls).await?,
            head,
        )))
    }

    fn new(stream: Box<dyn Stream>, head: String) -> Self {
        Connection {
            stream,
            head,
            request: Vec::new(),
            received: BytesMut::new(),
            keep_alive: true,
        }
    }

    /// Whether it can take another request: the server has neither closed it nor sent anything unasked.
    pub fn is_usable(&mut self) -> bool {
        let mut byte = [0];
        let read = tokio::task::unconstrained(self.stream.read(&mut byte));
        self.keep_alive && self.received.is_empty() && read.now_or_never().is_none()
    }

    /// After an error the connection must be dropped.
    pub async fn post(
        &mut self,
        headers: &[(String, String)],
        uid: Uid,
        body: &[u8],
    ) -> Result<Response> {
        self.request.clear();
        self.request.extend_from_slice(self.head.as_bytes());
        for (name, value) in headers {
            if value.bytes().any(|byte| byte.is_ascii_control()) {
                return Err(invalid("a header contains a control character"));
            }
            for part in [name.as_str(), ": ", value.as_str(), "\r\n"] {
                self.request.extend_from_slice(part.as_bytes());
            }
        }
        write!(
            &mut self.request,
            "opamp-instance-uid: {uid}\r\ncontent-length: {}\r\n\r\n",
            body.len()
        )?;
        self.request.extend_from_slice(body);
        self.stream.write_all(&self.request).await?;
        self.stream.flush().await?;
        let (mut response, framing) = loop {
            match self.parse_head()? {
                Some(head) => break head,
                None => self.read_more().await?,
            }
        };
        response.body = match framing {
            Framing::Length(length) => self.take(length).await?,
            Framing::Chunked => self.take_chunks().await?,
            Framing::UntilClose => {
                while self.read().await? > 0 {}
                self.keep_alive = false;
                self.received.split().freeze()
            }
        };
        Ok(response)
    }

    fn parse_head(&mut self) -> Result<Option<(Response, Framing)>> {
        if self.received.is_empty() {
            return Ok(None);
        }
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Response::new(&mut headers);
        let Status::Complete(length) = head.parse(&self.received).map_err(Error::other)? else {
            return Ok(None);
        };
        let text = |name: &str| {
            let header = head
                .headers
                .iter()
                .find(|header| header.name.eq_ignore_ascii_case(name))?;
            str::from_utf8(header.value).ok()
        };
        let is =
            |name, value: &str| text(name).is_some_and(|text| text.eq_ignore_ascii_case(value));
        let response = Response {
            status: head.code.unwrap_or_default(),
            retry_after: text("retry-after")
                .and_then(|seconds| seconds.parse().ok())
                .map(Duration::from_secs),
            gzip: is("content-encoding", "gzip"),
            body: Bytes::new(),
        };
        let framing = match text("content-length") {
            _ if matches!(response.status, 204 | 304) => Framing::Length(0),
            _ if is("transfer-encoding", "chunked") => Framing::Chunked,
            Some(length) => Framing::Length(length.parse().map_err(Error::other)?),
            None => Framing::UntilClose,
        };
        self.keep_alive = head.version == Some(1) && !is("connection", "close");
        self.received.advance(length);
        Ok(Some((response, framing)))
    }

    async fn take_chunks(&mut self) -> Result<Bytes> {
        let mut body = Vec::new();
        loop {
            let size = httparse::parse_chunk_size(&self.received)
                .map_err(|_| invalid("bad chunk size"))?;
            let Status::Complete((prefix, size)) = size else {
                self.read_more().await?;
                continue;
            };
            if size > (ANSWER_BYTES_MAX - body.len()) as u64 {
                return Err(invalid("the response is too large"));
            }
            self.received.advance(prefix);
            body.extend_from_slice(&self.take(size as usize).await?);
            // After the last chunk, anything else is a trailer, which is left unread.
            self.keep_alive &= self.take(2).await? == "\r\n";
            if size == 0 {
                return Ok(body.into());
            }
        }
    }

    async fn take(&mut self, length: usize) -> Result<Bytes> {
        while self.received.len() < length {
            self.read_more().await?;
        }
        Ok(self.received.split_to(length).freeze())
    }

    async fn read_more(&mut self) -> Result<()> {
        match self.read().await? {
            0 => Err(ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    async fn read(&mut self) -> Result<usize> {
        if self.received.len() > ANSWER_BYTES_MAX {
            return Err(invalid("the response is too large"));
        }
        self.received.reserve(READ_BYTES);
        self.stream.read_buf(&mut self.received).await
    }
}

fn invalid(what: &str) -> Error {
    Error::new(ErrorKind::InvalidData, what)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::Identity;

    /// Sends `response` a byte at a time. Returns what was read, and whether the connection is still usable.
    async fn receive(response: &str, then_close: bool) -> (Result<Response>, bool) {
        let (reader, mut server) = tokio::io::duplex(1);
        let mut connection = Connection::new(
            Box::new(tokio::io::join(reader, tokio::io::sink())),
            String::new(),
        );
        let serving = async move {
            server.write_all(response.as_bytes()).await.unwrap();
            (!then_close).then_some(server)
        };
        let (read, _open) = tokio::join!(
            connection.post(&[], Identity::drawn(1, 1, "").uid, b"poll"),
            serving
        );
        (read, connection.is_usable())
    }

    #[tokio::test]
    async fn every_framing_gives_the_body_and_a_closed_connection_is_not_reused() {
        for (rest, then_close, usable) in [
            ("Content-Length: 5\r\n\r\nhello", false, true),
            ("Content-Length: 5\r\n\r\nhello", true, false),
            (
                "Connection: close\r\nContent-Length: 5\r\n\r\nhello",
                false,
                false,
            ),
            (
                "Transfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3;x\r\nllo\r\n0\r\n\r\n",
                false,
                true,
            ),
            ("\r\nhello", true, false),
        ] {
            let (read, is_usable) = receive(
                &format!("HTTP/1.1 503 Busy\r\nRetry-After: 7\r\n{rest}"),
                then_close,
            )
            .await;
            let expected = Response {
                status: 503,
                retry_after: Some(Duration::from_secs(7)),
                gzip: false,
                body: "hello".into(),
            };
            assert_eq!((read.unwrap(), is_usable), (expected, usable), "{rest:?}");
        }
    }

    #[tokio::test]
    async fn a_truncated_or_oversized_response_is_an_error() {
        for rest in [
            "Content-Length: 5\r\n\r\nhel",
            "Transfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\n",
        ] {
            assert!(
                receive(&format!("HTTP/1.1 200 OK\r\n{rest}"), true)
                    .await
                    .0
                    .is_err(),
                "{rest:?}"
            );
        }
    }
}
