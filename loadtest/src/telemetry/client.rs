//! One collector's OTLP/HTTP client.

use std::cell::RefCell;
use std::io::{Error, Result};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use zlib_rs::{Deflate, DeflateFlush, Status};

use crate::transport::Endpoint;
use crate::transport::http1::{Body, Connection};

const TIMEOUT: Duration = Duration::from_secs(10);

/// The fastest level that builds Huffman tables. The server then has the work that a real collector's export causes.
const GZIP_LEVEL: i32 = 2;
/// zlib's notation for a gzip header and the largest window.
pub(crate) const GZIP_WINDOW_BITS: u8 = 16 + 15;
const GZIP_FRAMING_BYTES: usize = 18;

thread_local! {
    /// It is reused, because a new compressor allocates and clears large tables.
    static COMPRESSOR: RefCell<Deflate> = RefCell::new(Deflate::new(GZIP_LEVEL, true, GZIP_WINDOW_BITS));
}

/// It keeps its connection for as long as the server does.
pub(crate) struct Client {
    endpoint: Endpoint,
    headers: Vec<(String, String)>,
    gzip: bool,
    tls: Arc<rustls::ClientConfig>,
    connection: Option<Box<Connection>>,
}

impl Client {
    pub fn new(
        endpoint: Endpoint,
        mut headers: Vec<(String, String)>,
        gzip: bool,
        tls: Arc<rustls::ClientConfig>,
    ) -> Self {
        headers.extend(gzip.then(|| ("content-encoding".to_owned(), "gzip".to_owned())));
        Client {
            endpoint,
            headers,
            gzip,
            tls,
            connection: None,
        }
    }

    /// Returns the status of the response.
    pub async fn export(&mut self, request: Vec<u8>) -> Result<u16> {
        self.send(self.body(request)?).await
    }

    /// A request as it is sent.
    pub fn body(&self, request: Vec<u8>) -> Result<Bytes> {
        if !self.gzip {
            return Ok(request.into());
        }

        let mut body = vec![0; zlib_rs::compress_bound(request.len()) + GZIP_FRAMING_BYTES];
        COMPRESSOR.with_borrow_mut(|compressor| {
            compressor.reset();
            match compressor.compress(&request, &mut body, DeflateFlush::Finish) {
                Ok(Status::StreamEnd) => body.truncate(compressor.total_out() as usize),
                other => {
                    return Err(Error::other(format!(
                        "cannot compress an export: {other:?}"
                    )));
                }
            }
            Ok(body.into())
        })
    }

    /// As [`Client::export`], for a result of [`Client::body`].
    pub async fn send(&mut self, body: Bytes) -> Result<u16> {
        tokio::time::timeout(TIMEOUT, self.post(&body)).await?
    }

    async fn post(&mut self, body: &[u8]) -> Result<u16> {
        let mut connection = match self.connection.take().take_if(|it| it.is_usable()) {
            Some(kept) => kept,
            // Boxed, or every collector would keep room for a handshake.
            None => Box::pin(Connection::dial(&self.endpoint, &self.tls)).await?,
        };

        // A real collector does not state the length of a compressed body.
        let body = match self.gzip {
            true => Body::Chunked(body),
            false => Body::Whole(body),
        };
        let response = connection.post(&self.headers, None, body).await?;

        self.connection = connection.is_usable().then_some(connection);
        Ok(response.status)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn each_body_is_a_gzip_file_of_its_own() {
        let endpoint = Endpoint::parse("http://localhost", false).unwrap();
        let client = Client::new(endpoint, vec![], true, crate::transport::tls(None).unwrap());
        let noise = Vec::from_iter(
            (0..4_000u32).flat_map(|it| *blake3::hash(&it.to_le_bytes()).as_bytes()),
        );

        for request in [b"spans".repeat(2_000), vec![], noise] {
            let (body, mut inflated) = (client.body(request.clone()).unwrap(), vec![]);
            flate2::read::GzDecoder::new(&*body)
                .read_to_end(&mut inflated)
                .unwrap();
            assert_eq!(inflated, request);
        }
    }
}
