//! Webhooks for events that need attention.
