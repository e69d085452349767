//! A fleet that leaks is exposed, and a healthy one is protected.

mod company;

mod exposed;
mod healthy;
