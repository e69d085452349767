//! The signed certificates of a rollout and of a period: their JSON documents, their keys and their HTML pages.

pub mod document;
pub mod key;
pub mod overlay;
mod page;
pub mod period;
pub mod verdict;

use fleet::certificate::Hash;

pub use page::Page;

fn sha256(parts: &[&[u8]]) -> Hash {
    let mut context = ring::digest::Context::new(&ring::digest::SHA256);
    parts.iter().for_each(|part| context.update(part));
    let mut hash = Hash::default();
    hash.copy_from_slice(context.finish().as_ref());
    hash
}
