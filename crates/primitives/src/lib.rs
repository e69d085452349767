//! Selectors, digests and other small types that the other crates share. It has no clock, randomness or I/O.

pub mod advice;
pub mod digest;
pub mod duration;
pub mod memo;
pub mod selector;
pub mod share;
pub mod table;
pub mod wording;
