//! How queries and replies are encoded, and how a node finds the code for a query's name.

// Not `cfg(test)`: the test is in a crate that sees every query. A feature would compile this crate and its dependents twice.
#[cfg(debug_assertions)]
pub mod testing;

use std::cell::RefCell;

use crate::ledger::Fatal;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tonic::Status;
use zstd::bulk::{Compressor, Decompressor};

use super::Query;
use crate::{Partition, chain};

/// Of a compressed request.
pub const REQUEST_BYTES_MAX: usize = 64 << 20;

/// Of a request or of one partition's reply, uncompressed.
pub const BODY_BYTES_MAX: usize = 1 << 30;

/// A query's name on the wire.
pub trait Named {
    const NAME: &'static str;
}

/// Runs the queries of one request on a partition, and encodes their replies.
pub type Parsed = Box<dyn Fn(&Partition) -> Result<Vec<u8>, Status> + Send + Sync>;

pub struct Handler {
    pub name: &'static str,
    pub parse: fn(&[u8]) -> Result<Parsed, Status>,
    #[cfg(debug_assertions)]
    pub schema: fn() -> testing::Schema,
}

impl Handler {
    pub const fn of<Q: Query + 'static>() -> Self {
        Handler {
            name: Q::NAME,
            parse: parse::<Q>,
            #[cfg(debug_assertions)]
            schema: testing::schema::<Q>,
        }
    }
}

inventory::collect!(Handler);

/// Names a query, and lets other nodes send it. A released name keeps its meaning.
#[macro_export]
macro_rules! register {
    ($query:ty, $name:literal) => {
        impl $crate::client::Named for $query {
            const NAME: &'static str = $name;
        }

        $crate::client::wire::submit!($crate::client::wire::Handler::of::<$query>());
    };
}
#[doc(hidden)]
pub use inventory::submit;

pub fn handlers() -> impl Iterator<Item = &'static Handler> {
    inventory::iter::<Handler>.into_iter()
}

pub fn handler(name: &str) -> Option<&'static Handler> {
    handlers().find(|handler| handler.name == name)
}

fn parse<Q: Query + 'static>(body: &[u8]) -> Result<Parsed, Status> {
    let queries: Vec<Q> = decode(body)?;
    Ok(Box::new(move |partition| {
        encode(&Vec::from_iter(
            queries.iter().map(|query| query.run(partition)),
        ))
    }))
}

pub fn encode<T: Serialize>(items: &[T]) -> Result<Vec<u8>, Status> {
    compress(to_message_pack(&items))
}

/// One of the queries for [`join`].
pub(super) fn encode_one(query: &dyn erased_serde::Serialize) -> Option<Vec<u8>> {
    to_message_pack(query).ok()
}

/// Hides the value's type, so that the encoder is compiled once.
fn to_message_pack(
    value: &dyn erased_serde::Serialize,
) -> Result<Vec<u8>, rmp_serde::encode::Error> {
    rmp_serde::to_vec_named(value)
}

/// As [`encode`], for queries that go to several partitions and were encoded once.
pub(super) fn join(queries: &[&[u8]]) -> Result<Vec<u8>, Status> {
    /// MessagePack's marker of an array with a length of 32 bits.
    const ARRAY: u8 = 0xdd;
    compress(Ok([
        &[ARRAY][..],
        &(queries.len() as u32).to_be_bytes(),
        &queries.concat(),
    ]
    .concat()))
}

pub fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, Status> {
    let plain = decompress(body)?;
    erased_serde::deserialize(&mut *decoder(&mut rmp_serde::Deserializer::from_read_ref(
        &plain,
    )))
    .map_err(|error| malformed(&error))
}

/// Hides the decoder's type, so that it is compiled once and not for each of the hundreds of types in queries.
fn decoder<'a, 'de>(
    decoder: &'a mut rmp_serde::Deserializer<rmp_serde::decode::ReadRefReader<'de, Vec<u8>>>,
) -> Box<dyn erased_serde::Deserializer<'de> + 'a> {
    Box::new(<dyn erased_serde::Deserializer>::erase(decoder))
}

thread_local! {
    /// Creating one takes longer than most queries.
    static CONTEXTS: RefCell<(Compressor<'static>, Decompressor<'static>)> = RefCell::default();
}

fn compress(plain: Result<Vec<u8>, rmp_serde::encode::Error>) -> Result<Vec<u8>, Status> {
    let plain = plain.map_err(|error| malformed(&error))?;
    check_size(plain.len())?;
    CONTEXTS
        .with_borrow_mut(|(context, _)| {
            context.set_compression_level(1)?;
            context.compress(&plain)
        })
        .map_err(|error| malformed(&error))
}

fn decompress(body: &[u8]) -> Result<Vec<u8>, Status> {
    let stated = zstd::zstd_safe::get_frame_content_size(body).ok().flatten();
    let bytes = stated
        .and_then(|it| usize::try_from(it).ok())
        .ok_or_else(|| {
            Status::invalid_argument("malformed query or reply: it does not state its size")
        })?;
    check_size(bytes)?;
    CONTEXTS
        .with_borrow_mut(|(_, context)| context.decompress(body, bytes))
        .map_err(|error| malformed(&error))
}

pub fn check_size(bytes: usize) -> Result<(), Status> {
    match bytes {
        0..=BODY_BYTES_MAX => Ok(()),
        _ => Err(Status::resource_exhausted(format!(
            "a partition's query or reply exceeds {} MiB: narrow the selector, or use more partitions",
            BODY_BYTES_MAX >> 20
        ))),
    }
}

fn malformed(error: &dyn std::error::Error) -> Status {
    Status::invalid_argument(format!("malformed query or reply: {}", chain(error)))
}

/// A replica's database failed.
#[derive(Debug, thiserror::Error, Serialize, Deserialize)]
#[error("{0}")]
pub struct StoreError(String);

impl From<Fatal> for StoreError {
    fn from(error: Fatal) -> Self {
        StoreError(chain(&error))
    }
}

impl From<StoreError> for Fatal {
    fn from(error: StoreError) -> Self {
        Fatal::new(error.0)
    }
}

impl From<StoreError> for Status {
    fn from(error: StoreError) -> Self {
        Status::internal(error.0)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use primitives::selector::Selector;

    use super::*;

    #[test]
    fn a_selector_matches_the_same_agents_after_a_round_trip() {
        let sent = Selector::parse(r#"host = web-*, env =~ "pro.", v >= 1.2, !canary"#).unwrap();
        let received: Vec<Selector> =
            decode(&encode(std::slice::from_ref(&sent)).unwrap()).unwrap();
        assert_eq!(received, [sent]);
        let facts = [("host", "web-1"), ("env", "prod"), ("v", "1.3")];
        let facts = BTreeMap::from(facts.map(|(key, value)| (key.to_owned(), value.to_owned())));
        assert!(received[0].matches(&facts));
    }

    #[test]
    fn a_truncated_body_is_an_error() {
        let body = encode(&[7u64; 1000]).unwrap();
        assert!(decode::<Vec<u64>>(&body[..body.len() - 1]).is_err());
    }
}
