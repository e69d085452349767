//! Queues and delivers webhooks.
