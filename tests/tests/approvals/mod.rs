//! Approvals, freezes and pins.

mod boundaries;
mod governance;
