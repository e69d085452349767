//! The byte format of a backup.
//!
//! The file starts with `MUSTBACK`, the format (`u32`, little-endian), an `encrypted` flag (`u8`), a salt and a key check.
//! Frames follow, each `kind: u8, length: u32, payload`: the header, each group with its data, and an end marker. The
//! last 32 bytes are the BLAKE3 hash of everything before them.
//!
//! An encrypted backup is an age file around those bytes. Earlier releases set `encrypted` instead and encrypted every
//! frame after the header; such files are still read.

use std::io::{BufReader, Chain, Cursor, ErrorKind, Read, Write};

use age::stream::{StreamReader, StreamWriter};
use prost::Message;
use proto::api::backup_part::Part;
use proto::api::{BackupEnd, BackupGroup, BackupHeader};

use super::Error;
use super::key::{CHECK, Key, SALT, Seal};

pub(super) const FORMAT: u32 = 1;

const MAGIC: &[u8; 8] = b"MUSTBACK";
const AGE_MAGIC: &[u8; 8] = b"age-encr";

const HEADER: u8 = 1;
const GROUP: u8 = 2;
const DATA: u8 = 3;
const END: u8 = 4;

/// The largest amount of snapshot data in one frame, in bytes.
pub const DATA_MAX: usize = 1 << 20;

/// Leaves room for the authentication tag of the earlier per-frame encryption.
const PAYLOAD_MAX: usize = DATA_MAX + 64;

const HASH: usize = 32;

pub struct Writer<W> {
    sink: Sink<W>,
    hash: blake3::Hasher,
    bytes: u64,
}

enum Sink<W> {
    Plain(W),
    Age(Box<StreamWriter<W>>),
}

/// A reader whose first bytes were read to detect encryption, and then put back.
type Peeked<R> = Chain<Cursor<[u8; MAGIC.len()]>, R>;

enum Source<R> {
    Plain(Peeked<R>),
    Age(Box<StreamReader<BufReader<Peeked<R>>>>),
}

impl<R: Read> Read for Source<R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        match self {
            Source::Plain(source) => source.read(buffer),
            Source::Age(source) => source.read(buffer),
        }
    }
}

/// The parts that it returns are unverified until [`Reader::finish`] succeeds.
pub struct Reader<R> {
    source: Source<R>,
    hash: blake3::Hasher,
    seal: Option<Seal>,
    header: BackupHeader,
}

impl<W: Write> Writer<W> {
    /// Writes the preamble and the header. With a key, the whole file is encrypted.
    pub fn new(sink: W, header: &BackupHeader, key: Option<&Key>) -> Result<Self, Error> {
        let mut writer = Writer {
            sink: match key {
                Some(key) => Sink::Age(Box::new(key.encrypt(sink)?)),
                None => Sink::Plain(sink),
            },
            hash: blake3::Hasher::new(),
            bytes: 0,
        };
        let mut preamble = MAGIC.to_vec();
        preamble.extend(FORMAT.to_le_bytes());
        preamble.extend([0; 1 + SALT + CHECK]);
        let header = header.encode_to_vec();
        preamble.extend(head(HEADER, header.len())?);
        preamble.extend(header);
        writer.write(&preamble)?;
        Ok(writer)
    }

    /// Appends a group or its data. The header and the end marker are refused here.
    pub fn part(&mut self, part: &Part) -> Result<(), Error> {
        match part {
            Part::Header(_) | Part::End(_) => {
                Err(Error::Damaged("its parts are out of order".into()))
            }
            Part::Group(group) => self.frame(GROUP, &group.encode_to_vec()),
            Part::Data(data) => data
                .chunks(DATA_MAX)
                .try_for_each(|data| self.frame(DATA, data)),
        }
    }

    /// Writes the end marker and the hash. Returns the sink, flushed but not synced, and the length before encryption.
    pub fn end(mut self, end: &BackupEnd) -> Result<(W, u64), Error> {
        self.frame(END, &end.encode_to_vec())?;
        let hash = *self.hash.finalize().as_bytes();
        self.write(&hash)?;
        let mut sink = match self.sink {
            Sink::Plain(sink) => sink,
            Sink::Age(sink) => sink.finish().map_err(Error::Write)?,
        };
        sink.flush().map_err(Error::Write)?;
        Ok((sink, self.bytes))
    }

    /// Bytes written so far, before encryption.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    fn frame(&mut self, kind: u8, payload: &[u8]) -> Result<(), Error> {
        self.write(&head(kind, payload.len())?)?;
        self.write(payload)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
        let written = match &mut self.sink {
            Sink::Plain(sink) => sink.write_all(bytes),
            Sink::Age(sink) => sink.write_all(bytes),
        };
        written.map_err(Error::Write)
    }
}

impl<R: Read> Reader<R> {
    /// Reads the preamble and the header. Fails if the file is not a backup of this format, or the key is wrong.
    pub fn open(mut file: R, key: Option<&Key>) -> Result<Self, Error> {
        let first = magic(&mut file)?;
        let file = Cursor::new(first).chain(file);
        let (mut source, key) = match first == *AGE_MAGIC {
            true => {
                let decrypted = key.ok_or(Error::NeedsKey)?.decrypt(file)?;
                (Source::Age(Box::new(decrypted)), None)
            }
            false => (Source::Plain(file), key),
        };
        if magic(&mut source)? != *MAGIC {
            return Err(Error::NotABackup);
        }
        let mut preamble = [0; MAGIC.len() + 4 + 1 + SALT + CHECK];
        let (start, rest) = preamble.split_at_mut(MAGIC.len());
        start.copy_from_slice(MAGIC);
        fill(&mut source, rest)?;
        let (format, rest) = take::<4>(rest)?;
        let found = u32::from_le_bytes(format);
        if found != FORMAT {
            return Err(Error::Format { found });
        }
        let ([encrypted], rest) = take::<1>(rest)?;
        let (salt, rest) = take::<SALT>(rest)?;
        let (check, _) = take::<CHECK>(rest)?;
        let secret = match (encrypted, key) {
            (0, None) => None,
            (0, Some(_)) => return Err(Error::NotEncrypted),
            (_, None) => return Err(Error::NeedsKey),
            (_, Some(key)) => {
                let secret = key.secret().filter(|secret| secret.check(&salt) == check);
                Some(secret.ok_or(Error::WrongKey)?)
            }
        };
        let mut hash = blake3::Hasher::new();
        hash.update(&preamble);
        let (kind, head, payload) = frame(&mut source)?;
        hash.update(&head);
        hash.update(&payload);
        if kind != HEADER {
            return Err(Error::Damaged("it has no header".into()));
        }
        let preamble = [&preamble[..], &head, &payload].concat();
        Ok(Reader {
            source,
            hash,
            seal: secret.map(|secret| secret.seal(&preamble)).transpose()?,
            header: decode(&payload)?,
        })
    }

    pub fn header(&self) -> &BackupHeader {
        &self.header
    }

    /// After it returns `Part::End`, call [`Reader::finish`].
    pub fn read_part(&mut self) -> Result<Part, Error> {
        let (kind, head, mut payload) = frame(&mut self.source)?;
        self.hash.update(&head);
        self.hash.update(&payload);
        if let Some(seal) = &mut self.seal {
            payload = seal.open(kind, payload)?;
        }
        match kind {
            GROUP => Ok(Part::Group(decode::<BackupGroup>(&payload)?)),
            DATA => Ok(Part::Data(payload)),
            END => Ok(Part::End(decode::<BackupEnd>(&payload)?)),
            kind => Err(Error::Damaged(format!("it has an unknown part {kind}"))),
        }
    }

    /// Checks the hash at the end of the file, and that nothing follows it.
    pub fn finish(&mut self) -> Result<(), Error> {
        let mut written = [0; HASH];
        fill(&mut self.source, &mut written)?;
        if written != *self.hash.finalize().as_bytes() {
            return Err(Error::Damaged("its hash does not match".into()));
        }
        match self.source.read(&mut [0]) {
            Ok(0) => Ok(()),
            Ok(_) => Err(Error::Damaged("it has trailing data".into())),
            Err(error) => Err(unreadable(error)),
        }
    }
}

/// Encodes a frame's kind and payload length.
fn head(kind: u8, length: usize) -> Result<[u8; 5], Error> {
    let length = u32::try_from(length)
        .ok()
        .filter(|length| *length as usize <= PAYLOAD_MAX);
    let length = length.ok_or_else(|| Error::Damaged("a part is too large".into()))?;
    let [a, b, c, d] = length.to_le_bytes();
    Ok([kind, a, b, c, d])
}

/// Reads one frame. Returns its kind, its raw five-byte prefix for hashing, and its payload.
fn frame(source: &mut impl Read) -> Result<(u8, [u8; 5], Vec<u8>), Error> {
    let mut head = [0; 5];
    fill(source, &mut head)?;
    let [kind, a, b, c, d] = head;
    let length = u32::from_le_bytes([a, b, c, d]) as usize;
    if length > PAYLOAD_MAX {
        return Err(Error::Damaged(format!("it has a part of {length} bytes")));
    }
    let mut payload = vec![0; length];
    fill(source, &mut payload)?;
    Ok((kind, head, payload))
}

fn magic(source: &mut impl Read) -> Result<[u8; MAGIC.len()], Error> {
    let mut magic = [0; MAGIC.len()];
    match fill(source, &mut magic) {
        Err(Error::Truncated) => Err(Error::NotABackup),
        read => read.map(|()| magic),
    }
}

fn fill(source: &mut impl Read, buffer: &mut [u8]) -> Result<(), Error> {
    source.read_exact(buffer).map_err(unreadable)
}

fn unreadable(error: std::io::Error) -> Error {
    match error.kind() {
        ErrorKind::UnexpectedEof => Error::Truncated,
        // age reports a truncated chunk and a modified chunk as the same error.
        ErrorKind::InvalidData => Error::Damaged("it was truncated or altered".into()),
        _ => Error::Read(error),
    }
}

fn take<const N: usize>(bytes: &[u8]) -> Result<([u8; N], &[u8]), Error> {
    let (taken, rest) = bytes.split_first_chunk::<N>().ok_or(Error::Truncated)?;
    Ok((*taken, rest))
}

fn decode<T: Message + Default>(payload: &[u8]) -> Result<T, Error> {
    T::decode(payload).map_err(|_| Error::Damaged("a part cannot be read".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header() -> BackupHeader {
        BackupHeader {
            cluster: vec![7; 16],
            name: "prod".into(),
            incarnation: 2,
            at_ms: 1_700_000_000_000,
            version: "0.1.0".into(),
            groups: 1,
            ..BackupHeader::default()
        }
    }

    fn parts() -> Vec<Part> {
        let group = BackupGroup {
            group: 0,
            name: "control".into(),
            applied: 40,
        };
        vec![
            Part::Group(group),
            Part::Data(b"state".to_vec()),
            Part::Data(b"of it".to_vec()),
        ]
    }

    fn written(key: Option<&Key>) -> Vec<u8> {
        let mut writer = Writer::new(Vec::new(), &header(), key).unwrap();
        parts().iter().for_each(|part| writer.part(part).unwrap());
        let (bytes, length) = writer.end(&BackupEnd { groups: 1 }).unwrap();
        assert_eq!(length, CLEAR.len() as u64 / 2);
        bytes
    }

    fn read(bytes: &[u8], key: Option<&Key>) -> Result<Vec<Part>, Error> {
        let mut reader = Reader::open(bytes, key)?;
        assert_eq!(*reader.header(), header());
        let mut parts = Vec::new();
        loop {
            match reader.read_part()? {
                Part::End(_) => return reader.finish().map(|()| parts),
                part => parts.push(part),
            }
        }
    }

    #[expect(deprecated, reason = "X25519 is what `age-keygen` makes by default")]
    fn recipient() -> Key {
        let identity = age::x25519::Identity::generate();
        Key::for_recipients(&[identity.to_public().to_string()]).unwrap()
    }

    /// A plain backup and one with the earlier per-frame encryption, each with its key.
    fn framed() -> [(Vec<u8>, Option<Key>); 2] {
        let earlier = hex::decode(ENCRYPTED).unwrap();
        [(written(None), None), (earlier, Some(Key::new([9; 32])))]
    }

    #[test]
    fn what_was_written_is_read_with_and_without_a_key() {
        for key in [None, Some(Key::new([9; 32])), Some(recipient())] {
            assert_eq!(read(&written(key.as_ref()), key.as_ref()).unwrap(), parts());
        }
    }

    #[test]
    fn a_backup_that_is_truncated_anywhere_is_refused() {
        for (bytes, key) in framed() {
            for cut in MAGIC.len()..bytes.len() {
                let error = read(&bytes[..cut], key.as_ref()).unwrap_err();
                assert!(matches!(error, Error::Truncated), "cut at {cut}: {error}");
            }
            assert!(matches!(
                read(&bytes[..5], key.as_ref()),
                Err(Error::NotABackup)
            ));
        }
    }

    #[test]
    fn a_flipped_bit_anywhere_is_found() {
        for (bytes, key) in framed() {
            // Skip the header: a change there would trip the assertion in `read`.
            let header = header().encode_to_vec().len() + 5;
            let begins = MAGIC.len() + 4 + 1 + SALT + CHECK;
            let outside = |at: &usize| *at < begins || *at >= begins + header;
            for at in (0..bytes.len()).filter(outside) {
                let mut damaged = bytes.clone();
                damaged[at] ^= 0x10;
                assert!(read(&damaged, key.as_ref()).is_err(), "byte {at}");
            }
            assert!(read(&[bytes.as_slice(), b"x"].concat(), key.as_ref()).is_err());
        }
    }

    #[test]
    fn an_age_file_that_is_cut_changed_or_extended_is_refused() {
        let key = recipient();
        let bytes = written(Some(&key));
        for at in 0..bytes.len() {
            assert!(read(&bytes[..at], Some(&key)).is_err(), "cut at {at}");
            let mut damaged = bytes.clone();
            damaged[at] ^= 0x10;
            assert!(read(&damaged, Some(&key)).is_err(), "byte {at}");
        }
        assert!(read(&[bytes.as_slice(), b"x"].concat(), Some(&key)).is_err());
    }

    #[test]
    fn the_clear_header_of_an_encrypted_backup_cannot_be_exchanged() {
        let key = Key::new([9; 32]);
        let mut bytes = hex::decode(ENCRYPTED).unwrap();
        let at = bytes.windows(4).position(|w| w == b"prod").unwrap();
        bytes[at] = b'q';
        let end = bytes.len() - HASH;
        let hash = *blake3::hash(&bytes[..end]).as_bytes();
        bytes[end..].copy_from_slice(&hash);
        let mut reader = Reader::open(bytes.as_slice(), Some(&key)).unwrap();
        assert_eq!(reader.header().name, "qrod");
        assert!(matches!(reader.read_part(), Err(Error::Damaged(_))));
    }

    #[test]
    fn wrong_missing_and_unneeded_keys_get_different_errors() {
        let (key, other) = (Key::new([9; 32]), Key::new([8; 32]));
        for encrypted in [written(Some(&key)), hex::decode(ENCRYPTED).unwrap()] {
            for other in [&other, &recipient()] {
                let read = read(&encrypted, Some(other));
                assert!(matches!(read, Err(Error::WrongKey)), "{read:?}");
            }
            assert!(matches!(read(&encrypted, None), Err(Error::NeedsKey)));
        }
        assert!(matches!(
            read(&written(None), Some(&key)),
            Err(Error::NotEncrypted)
        ));
    }

    #[test]
    fn an_encrypted_backup_shows_nothing_of_its_state() {
        let key = Key::new([9; 32]);
        let bytes = written(Some(&key));
        assert!(!bytes.windows(5).any(|window| window == b"state"));
        assert_ne!(bytes, written(Some(&key)));
    }

    #[test]
    fn another_format_and_another_file_are_refused_by_name() {
        let mut bytes = written(None);
        bytes[MAGIC.len()] = 2;
        let error = read(&bytes, None).unwrap_err().to_string();
        assert!(
            error.starts_with("the backup has format 2, this version reads 1"),
            "{error}"
        );
        assert!(matches!(
            read(b"PK\x03\x04 an archive", None),
            Err(Error::NotABackup)
        ));
        assert!(matches!(read(b"", None), Err(Error::NotABackup)));
    }

    /// A released unencrypted backup, with every salt byte 5. Never edit these bytes.
    const CLEAR: &str = "\
        4d5553544241434b01000000000505050505050505050505050505050505050505050505050505050505050505000000\
        00000000000000000000000000012a0000000a1007070707070707070707070707070707120470726f6418022080d095\
        ffbc312a05302e312e303001020b0000001207636f6e74726f6c18280305000000737461746503050000006f66206974\
        04020000000801d094f9291125b1ba26431c93662fe77f9f1579d1be310b999638ef3e15638b83";

    /// The same backup with per-frame encryption, under the key `[9; 32]`.
    const ENCRYPTED: &str = "\
        4d5553544241434b0100000001050505050505050505050505050505050505050505050505050505050505050569e160\
        8819fca0428008f9b1350d621b012a0000000a1007070707070707070707070707070707120470726f6418022080d095\
        ffbc312a05302e312e303001021b0000009dc9769abc8905fc1e7106097c1041ed503c7833ceee72c78c720203150000\
        00d669683849c0b8c442a943875b1b80f4dab93194ed0315000000a6e9cbedce3bda6dbfec9da43ab9fba05f719fb7fb\
        041200000020966f980b9f3a5351ba3dfd266e3003151947fbf553985731647b5938e5b632d211d4e16c9bdcb78617bf\
        c21a6f26fcaf1a";

    /// The byte range of the salt.
    const SALT_RANGE: std::ops::Range<usize> = 13..13 + SALT;

    #[test]
    fn the_bytes_of_format_1_are_frozen() {
        let frozen = hex::decode(CLEAR).unwrap();
        assert_eq!(read(&frozen, None).unwrap(), parts());
        let mut bytes = written(None);
        bytes[SALT_RANGE].fill(5);
        let end = bytes.len() - HASH;
        let hash = *blake3::hash(&bytes[..end]).as_bytes();
        bytes[end..].copy_from_slice(&hash);
        assert_eq!(hex::encode(bytes), CLEAR);
    }

    #[test]
    fn the_bytes_of_an_encrypted_backup_of_format_1_are_frozen() {
        let key = Key::new([9; 32]);
        let frozen = hex::decode(ENCRYPTED).unwrap();
        assert_eq!(read(&frozen, Some(&key)).unwrap(), parts());
    }
}
