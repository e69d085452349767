//! Files that both the server and the client read or write.

pub mod backup;
pub mod certificate;
pub mod config_file;
pub mod import;
pub mod patch;
pub mod pod_logs;
pub mod recipe;
pub mod render;
pub mod reporting;
pub mod yaml_file;
