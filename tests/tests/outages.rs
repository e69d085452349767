//! Gates tell a bad revision from an outage.
