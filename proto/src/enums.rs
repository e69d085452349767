//! Prints the API's enum fields by their protobuf names. Prost keeps them as numbers.

use serde::Serializer;

use crate::api;

/// An enum of the public API.
pub trait Named: TryFrom<i32> + Default {
    /// The name in the `.proto` file.
    fn proto_name(&self) -> &'static str;
}

macro_rules! named {
    ($($name:ident),*) => {$(
        impl Named for api::$name {
            fn proto_name(&self) -> &'static str {
                self.as_str_name()
            }
        }
    )*};
}

// `named!` with every enum of the API, written by build.rs.
include!(concat!(env!("OUT_DIR"), "/named_enums.rs"));

/// A value of a newer release is printed as unspecified.
fn name_of<E: Named>(number: &i32) -> &'static str {
    E::try_from(*number).unwrap_or_default().proto_name()
}

pub fn name<E: Named, S: Serializer>(number: &i32, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(name_of::<E>(number))
}

pub fn names<E: Named, S: Serializer>(numbers: &[i32], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(numbers.iter().map(name_of::<E>))
}
