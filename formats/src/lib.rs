//! Files that both the server and the client read or write.

pub mod backup;
pub mod certificate;
pub mod import;
