//! Protobuf messages and uids inside serde data, as the queries between nodes carry them. Both travel as bytes.

use std::fmt;

use prost::Message;
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::store;
use crate::uid::Uid;

/// Sends a message in its protobuf encoding. API messages need it because their own `Serialize` is the JSON output.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Encoded<T>(pub T);

impl<T: Message> Serialize for Encoded<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serialize(&self.0, serializer)
    }
}

impl<'de, T: Message + Default> Deserialize<'de> for Encoded<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserialize(deserializer).map(Encoded)
    }
}

/// As [`Encoded`], for `#[serde(with = "proto::wire")]`.
pub fn serialize<T: Message, S: Serializer>(message: &T, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(&message.encode_to_vec())
}

/// The reverse of [`serialize`].
pub fn deserialize<'de, T: Message + Default, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    T::decode(deserializer.deserialize_bytes(Bytes)?.as_slice()).map_err(D::Error::custom)
}

struct Bytes;

impl Visitor<'_> for Bytes {
    type Value = Vec<u8>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
        Ok(bytes.to_vec())
    }
}

impl Serialize for Uid {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.as_bytes())
    }
}

impl<'de> Deserialize<'de> for Uid {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Uid::from_wire(&deserializer.deserialize_bytes(Bytes)?).map_err(D::Error::custom)
    }
}

macro_rules! messages {
    ($($name:ident),*) => {$(
        impl Serialize for store::$name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serialize(self, serializer)
            }
        }

        impl<'de> Deserialize<'de> for store::$name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserialize(deserializer)
            }
        }
    )*};
}

messages!(
    Act,
    ActRecord,
    Agent,
    ComponentList,
    Conflict,
    Delivery,
    Member,
    Owner,
    Pin,
    Plan,
    Revision,
    Rollout,
    SampledAgent,
    StaleEpoch,
    Transition
);

macro_rules! enums {
    ($($name:ident),*) => {$(
        impl Serialize for store::$name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_i32((*self).into())
            }
        }

        impl<'de> Deserialize<'de> for store::$name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Ok(Self::try_from(i32::deserialize(deserializer)?).unwrap_or_default())
            }
        }
    )*};
}

enums!(Link, Match);
