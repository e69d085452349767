//! Config files as content-addressed parts, which roles and revisions share in memory and on disk.
//!
//! A generated file has the same components in every role, but each role's own pipelines. Whole files would therefore rarely
//! be equal, so a file is cut around its large top-level sections.

use std::borrow::Cow;
use std::collections::BTreeMap;

use otelconfig::family::delivery_hash;
use primitives::digest::Digest;
use primitives::memo::Memo;
use prost::bytes::Bytes;
use proto::store::{ConfigFile, FilePart, Revision, Role};

use super::config_map;

/// A smaller file stays in its revision.
const FILE_BYTES_MIN: usize = 256;
/// A section of this size is a part of its own.
const SECTION_BYTES_MIN: usize = 4 << 10;

/// The large parts that were used lately, so that each has one allocation.
static TEXTS: Memo<Bytes> = Memo::new(8 << 20);

/// Delivery hashes, by the hashes of their parts.
static DELIVERIES: Memo<Digest> = Memo::new(32_768);

pub fn of(text: &str, content_type: &str) -> ConfigFile {
    let part = |text: &str| {
        let hash = address(text.as_bytes());
        FilePart {
            hash: hash.as_bytes().to_vec(),
            text: shared(hash, text.as_bytes()),
        }
    };
    let (body, parts) = match text.len() {
        ..FILE_BYTES_MIN => (text.to_owned(), vec![]),
        _ => (String::new(), cut(text).into_iter().map(part).collect()),
    };
    ConfigFile {
        body,
        parts,
        content_type: content_type.to_owned(),
    }
}

pub fn text(file: &ConfigFile) -> Cow<'_, str> {
    if file.parts.is_empty() {
        return Cow::Borrowed(&file.body);
    }
    let bytes = Vec::from_iter(file.parts.iter().map(|it| &it.text[..])).concat();
    Cow::Owned(
        String::from_utf8(bytes).expect("parts are cut from text, and verified when they are read"),
    )
}

/// The delivery hash of a config as it is written. It is cached, so the files are not assembled and hashed again.
pub fn delivery(config: &BTreeMap<String, ConfigFile>) -> Digest {
    let of_file = |(name, file): (&String, &ConfigFile)| {
        let texts = [name, &file.content_type, &file.body].map(|it| it.as_bytes());
        let all = texts
            .into_iter()
            .chain(file.parts.iter().map(|it| &it.hash[..]));
        *Digest::of("muster.file.v1", &Vec::from_iter(all)).as_bytes()
    };
    let key = Digest::of(
        "muster.files.v1",
        &[&Vec::from_iter(config.iter().flat_map(of_file))],
    );
    DELIVERIES.get_or(key, 1, || delivery_hash(&config_map(config)))
}

/// Gives a stored revision of either format its form in memory. `None` if a part is missing or damaged.
pub(super) fn fill(revision: &mut Revision, read: impl Fn(&[u8]) -> Option<Bytes>) -> Option<()> {
    for file in all(revision) {
        for part in &mut file.parts {
            let hash = Digest::from_slice(&part.hash)?;
            part.text = match TEXTS.get(&hash) {
                Some(text) => text,
                None => shared(hash, &read(&part.hash).filter(|it| address(it) == hash)?),
            };
        }
        if file.parts.is_empty() {
            *file = of(&file.body, &file.content_type);
        }
    }
    Some(())
}

pub(super) fn all(revision: &mut Revision) -> impl Iterator<Item = &mut ConfigFile> {
    let roles = revision.roles.iter_mut();
    roles.flat_map(|role| {
        let extras = role.extras.values_mut().map(|it| &mut it.files);
        let maps = [&mut role.config, &mut role.baseline].into_iter();
        maps.chain(extras).flat_map(BTreeMap::values_mut)
    })
}

/// Every file of a role, whichever agents get it.
pub(super) fn of_role(role: &Role) -> impl Iterator<Item = &ConfigFile> {
    let extras = role.extras.values().map(|it| &it.files);
    let maps = [&role.config, &role.baseline].into_iter();
    maps.chain(extras).flat_map(BTreeMap::values)
}

fn address(text: &[u8]) -> Digest {
    Digest::of("muster.part.v1", &[text])
}

fn shared(hash: Digest, text: &[u8]) -> Bytes {
    let copy = || Bytes::copy_from_slice(text);
    match text.len() {
        ..SECTION_BYTES_MIN => copy(),
        bytes => TEXTS.get_or(hash, bytes, copy),
    }
}

/// Each large top-level section, and the text between them. Equal files must have equal parts, so this rule is part of the format.
fn cut(text: &str) -> Vec<&str> {
    let lines = memchr::memchr_iter(b'\n', text.as_bytes()).map(|at| at + 1);
    let keys = lines.filter(|at| {
        text.as_bytes()
            .get(*at)
            .is_some_and(u8::is_ascii_alphabetic)
    });
    let (mut parts, mut taken, mut start) = (Vec::new(), 0, 0);
    for end in keys.chain([text.len()]) {
        if end - start >= SECTION_BYTES_MIN {
            parts.extend([&text[taken..start], &text[start..end]]);
            taken = end;
        }
        start = end;
    }
    parts.push(&text[taken..]);
    parts.retain(|it| !it.is_empty());
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_cut_around_its_large_sections() {
        let large = format!("processors:\r\n{}", "  - é\r\n".repeat(600));
        let parts = [
            "\u{feff}# note\na: 1\n",
            &large,
            &large,
            "b: 1\nservice: {}",
        ];
        assert_eq!(cut(&parts.concat()), parts);
    }

    #[test]
    fn every_text_keeps_its_bytes_and_its_delivery_hash() {
        for unit in ["", "\n", "é", "a:\n", "a:\r\n  b\r\n", "\0"] {
            for times in [1, 255, 256, 4096, 9000] {
                let written = unit.repeat(times);
                let config = BTreeMap::from([("a".to_owned(), of(&written, "text/yaml"))]);
                assert_eq!(text(&config["a"]), written);
                assert_eq!(delivery(&config), delivery_hash(&config_map(&config)));
            }
        }
    }
}
