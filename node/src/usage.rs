//! Collectors' own metrics on a node.
