//! Tests through the public interface.

mod exceptions;
mod sharing;
