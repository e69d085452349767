//! Collectors' resource use and data flow, from their own metrics.
