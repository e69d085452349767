//! Diffs, previews, imports and lists say what is true.
