//! Serde support for fields with shared or static text: `#[serde(with = "state::wire")]`.

use std::collections::BTreeSet;
use std::sync::Arc;

use fleet::drift::DriftKind;
use fleet::offer::AgentState;
use parking_lot::Mutex;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Distinct static names that a process accepts. They are the names of states, conditions and kinds of drift.
const NAMES_MAX: usize = 1024;
const NAME_BYTES_MAX: usize = 64;

/// A type that is sent as an owned equivalent.
pub trait Wire: Sized {
    type Owned: Serialize + DeserializeOwned;

    fn to_wire(&self) -> Self::Owned;

    /// None: a limit is exceeded.
    fn from_wire(owned: Self::Owned) -> Option<Self>;
}

pub fn serialize<T: Wire, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    value.to_wire().serialize(serializer)
}

pub fn deserialize<'de, T: Wire, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::from_wire(T::Owned::deserialize(deserializer)?)
        .ok_or_else(|| D::Error::custom("too many or too long names"))
}

impl Wire for Arc<str> {
    type Owned = String;

    fn to_wire(&self) -> String {
        self.to_string()
    }

    fn from_wire(owned: String) -> Option<Self> {
        Some(owned.into())
    }
}

/// Interned rather than looked up in a list, so that a name from a newer release is kept.
impl Wire for &'static str {
    type Owned = String;

    fn to_wire(&self) -> String {
        (*self).to_owned()
    }

    fn from_wire(owned: String) -> Option<Self> {
        static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
        let mut names = NAMES.lock();
        if !names.contains(owned.as_str())
            && names.len() < NAMES_MAX
            && owned.len() <= NAME_BYTES_MAX
        {
            names.insert(owned.clone().leak());
        }
        names.get(owned.as_str()).copied()
    }
}

impl Wire for AgentState {
    type Owned = String;

    fn to_wire(&self) -> String {
        self.name().to_owned()
    }

    fn from_wire(owned: String) -> Option<Self> {
        Wire::from_wire(owned).map(AgentState::named)
    }
}

impl Wire for DriftKind {
    type Owned = String;

    fn to_wire(&self) -> String {
        self.name().to_owned()
    }

    fn from_wire(owned: String) -> Option<Self> {
        Wire::from_wire(owned).map(DriftKind::named)
    }
}

impl<T: Wire> Wire for Option<T> {
    type Owned = Option<T::Owned>;

    fn to_wire(&self) -> Self::Owned {
        self.as_ref().map(T::to_wire)
    }

    fn from_wire(owned: Self::Owned) -> Option<Self> {
        owned.map_or(Some(None), |owned| T::from_wire(owned).map(Some))
    }
}

impl<T: Wire> Wire for (T, T) {
    type Owned = (T::Owned, T::Owned);

    fn to_wire(&self) -> Self::Owned {
        (self.0.to_wire(), self.1.to_wire())
    }

    fn from_wire(owned: Self::Owned) -> Option<Self> {
        T::from_wire(owned.0).zip(T::from_wire(owned.1))
    }
}

impl<T: Wire> Wire for (T, bool) {
    type Owned = (T::Owned, bool);

    fn to_wire(&self) -> Self::Owned {
        (self.0.to_wire(), self.1)
    }

    fn from_wire(owned: Self::Owned) -> Option<Self> {
        Some((T::from_wire(owned.0)?, owned.1))
    }
}

impl<T: Wire> Wire for Box<T> {
    type Owned = T::Owned;

    fn to_wire(&self) -> Self::Owned {
        T::to_wire(self)
    }

    fn from_wire(owned: Self::Owned) -> Option<Self> {
        T::from_wire(owned).map(Box::new)
    }
}

macro_rules! sequences {
    ($($sequence:ty),*) => {$(
        impl<T: Wire> Wire for $sequence {
            type Owned = Vec<T::Owned>;

            fn to_wire(&self) -> Self::Owned {
                self.iter().map(T::to_wire).collect()
            }

            #[allow(clippy::useless_conversion, clippy::unnecessary_fallible_conversions, reason = "only arrays can fail")]
            fn from_wire(owned: Self::Owned) -> Option<Self> {
                let items: Vec<T> = owned.into_iter().map(T::from_wire).collect::<Option<_>>()?;
                items.try_into().ok()
            }
        }
    )*};
}

sequences!(Vec<T>, Box<[T]>, Arc<[T]>, [T; 2]);
