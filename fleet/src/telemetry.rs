//! The reader that a family adds to its configs for the collectors' own metrics.
