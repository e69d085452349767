//! The 16-byte instance uid of an agent, and its text.

use std::fmt;
use std::str::FromStr;

/// Identity of an agent: 16 bytes, not all zero. Text form is the canonical UUID with hyphens.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Uid([u8; 16]);

/// Why bytes or text are no uid.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum UidError {
    /// OpAMP wants 16 bytes; legacy clients send text of 26.
    #[error("instance_uid has {0} bytes, 16 are needed")]
    Length(usize),
    /// All zero means nobody.
    #[error("instance_uid is all zero")]
    Zero,
    /// Not hexadecimal digits in the UUID form.
    #[error("`{0}` is not a uid: 32 hexadecimal digits are needed, with or without hyphens")]
    Text(String),
}

// === impl Uid ===

impl Uid {
    /// From the bytes on the wire.
    pub fn from_wire(bytes: &[u8]) -> Result<Self, UidError> {
        let bytes: [u8; 16] = bytes
            .try_into()
            .map_err(|_| UidError::Length(bytes.len()))?;
        if bytes == [0; 16] {
            Err(UidError::Zero)
        } else {
            Ok(Uid(bytes))
        }
    }

    /// The bytes as they go on the wire.
    pub fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// The text form, without allocating.
    #[inline]
    pub fn text(&self) -> [u8; 36] {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        const OFFSETS: [usize; 16] = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34];
        let mut text = [b'-'; 36];
        for (byte, at) in self.0.into_iter().zip(OFFSETS) {
            text[at] = DIGITS[usize::from(byte >> 4)];
            text[at + 1] = DIGITS[usize::from(byte & 15)];
        }
        text
    }

    /// The time in a UUID of version 7, which a Supervisor makes when it first starts.
    pub fn created_ms(&self) -> Option<u64> {
        let bytes = *self.as_bytes();
        (bytes[6] >> 4 == 7).then_some((u128::from_be_bytes(bytes) >> 80) as u64)
    }

    /// Hash slot, 0 to 1023: the last two bytes, which are random in every UUID version that agents use.
    pub fn slot(&self) -> u16 {
        u16::from_be_bytes([self.0[14], self.0[15]]) & 1023
    }
}

// The order of the bytes, in two instructions. The derived one calls `memcmp` at every step through a map.
impl Ord for Uid {
    #[inline]
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        u128::from_be_bytes(self.0).cmp(&u128::from_be_bytes(other.0))
    }
}

impl PartialOrd for Uid {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Uid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(str::from_utf8(&self.text()).map_err(|_| fmt::Error)?)
    }
}

impl fmt::Debug for Uid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Uid {
    type Err = UidError;

    fn from_str(text: &str) -> Result<Self, UidError> {
        let mut digits = text.as_bytes().to_vec();
        digits.retain(|it| *it != b'-');

        let mut bytes = [0; 16];
        hex::decode_to_slice(digits, &mut bytes).map_err(|_| UidError::Text(text.to_owned()))?;
        Uid::from_wire(&bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_bytes_name_the_same_uid() {
        let uid = Uid::from_wire(&[0xab; 16]).unwrap();
        assert_eq!(uid.to_string(), "abababab-abab-abab-abab-abababababab");
        assert_eq!(uid.to_string().parse::<Uid>().unwrap(), uid);
    }

    #[test]
    fn other_lengths_and_zero_are_no_uid() {
        for length in [0, 15, 17, 26] {
            assert_eq!(
                Uid::from_wire(&vec![1; length]),
                Err(UidError::Length(length))
            );
        }
        assert_eq!(Uid::from_wire(&[0; 16]), Err(UidError::Zero));
    }
}
