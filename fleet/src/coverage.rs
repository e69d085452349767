//! Compares what should report with what does.
