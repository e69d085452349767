//! Muster behind load balancers, and with identity providers and object stores as they really behave.
