//! An HTTP/1.1 connection for a pool or for exports. It reads and writes on the calling agent's task, because hyper's
//! client, with its extra task and header maps, makes a request cost the load generator more CPU than the server.

use std::io::{Error, ErrorKind, Result, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use futures::FutureExt;
use httparse::Status;
use proto::uid::Uid;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{ANSWER_BYTES_MAX, Endpoint, Stream};

const HEADERS_MAX: usize = 64;
/// Room for a typical request line with its headers.
const HEAD_BYTES: usize = 512;
const READ_BYTES: usize = 2048;

pub(crate) struct Connection {
    stream: Box<dyn Stream>,
    /// The request line and the headers that never change.
    head: String,
    received: BytesMut,
    keep_alive: bool,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Response {
    pub status: u16,
    pub retry_after: Option<Duration>,
    pub gzip: bool,
    pub body: Bytes,
}

pub(crate) enum Body<'a> {
    Whole(&'a [u8]),
    /// Sent as one chunk, which must not be empty.
    Chunked(&'a [u8]),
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
    pub async fn dial(endpoint: &Endpoint, tls: &Arc<rustls::ClientConfig>) -> Result<Box<Self>> {
        let head = format!(
            "POST {} HTTP/1.1\r\nhost: {}\r\ncontent-type: application/x-protobuf\r\naccept-encoding: gzip\r\n",
            endpoint.path,
            endpoint.authority()
        );
        Ok(Box::new(Connection::new(endpoint.dial(tls).await?, head)))
    }

    fn new(stream: Box<dyn Stream>, head: String) -> Self {
        Connection {
            stream,
            head,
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

    /// An OpAMP message comes with its agent's `uid`. After an error the connection must be dropped.
    pub async fn post(
        &mut self,
        headers: &[(String, String)],
        uid: Option<Uid>,
        body: Body<'_>,
    ) -> Result<Response> {
        let request = self.request(headers, uid, body)?;
        self.stream.write_all(&request).await?;
        self.stream.flush().await?;
        drop(request);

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

    fn request(
        &self,
        headers: &[(String, String)],
        uid: Option<Uid>,
        body: Body<'_>,
    ) -> Result<Vec<u8>> {
        let (Body::Whole(bytes) | Body::Chunked(bytes)) = body;
        let mut request = Vec::with_capacity(HEAD_BYTES + bytes.len());

        request.extend_from_slice(self.head.as_bytes());
        for (name, value) in headers {
            if name
                .bytes()
                .chain(value.bytes())
                .any(|byte| byte.is_ascii_control())
            {
                return Err(invalid("a header contains a control character"));
            }
            for part in [name.as_str(), ": ", value.as_str(), "\r\n"] {
                request.extend_from_slice(part.as_bytes());
            }
        }
        if let Some(uid) = uid {
            write!(request, "opamp-instance-uid: {uid}\r\n")?;
        }

        match body {
            Body::Whole(_) => {
                write!(request, "content-length: {}\r\n\r\n", bytes.len())?;
                request.extend_from_slice(bytes);
            }
            Body::Chunked(_) => {
                write!(
                    request,
                    "transfer-encoding: chunked\r\n\r\n{:x}\r\n",
                    bytes.len()
                )?;
                request.extend_from_slice(bytes);
                request.extend_from_slice(b"\r\n0\r\n\r\n");
            }
        }
        Ok(request)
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
        let (read, _open) = tokio::join!(connection.post(&[], None, Body::Whole(b"poll")), serving);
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
