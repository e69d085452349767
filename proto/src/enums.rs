//! Prints the API's enum fields, by their protobuf names or in words. Prost keeps them as numbers.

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

/// For example, `rolled back` for `ROLLOUT_STATE_ROLLED_BACK`.
pub fn words<E: Named>(value: E) -> String {
    let prefix = E::default().proto_name().trim_end_matches("UNSPECIFIED");
    let name = value.proto_name().trim_start_matches(prefix);
    name.replace('_', " ").to_lowercase()
}

/// A value of a newer release is printed as unspecified.
fn name_of<E: Named>(number: &i32) -> &'static str {
    E::try_from(*number).unwrap_or_default().proto_name()
}

pub(crate) fn name<E: Named, S: Serializer>(
    number: &i32,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(name_of::<E>(number))
}

pub(crate) fn names<E: Named, S: Serializer>(
    numbers: &[i32],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(numbers.iter().map(name_of::<E>))
}
