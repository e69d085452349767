//! Percentages as integers, so that they compare and hash exactly.

/// 100%, in thousandths of a percent.
pub const WHOLE: u32 = 100_000;
