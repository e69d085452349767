//! What should report, and what is missing.
