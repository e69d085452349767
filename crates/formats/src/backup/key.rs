//! The keys of encrypted backups.
//!
//! A backup is encrypted as a whole with [age](https://age-encryption.org), to a passphrase or to recipients. Earlier
//! releases encrypted each frame with ChaCha20-Poly1305, under a key derived from the secret and the file's clear
//! beginning. [`Seal`] still reads those.

use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::path::Path;
use std::sync::Arc;

use age::stream::{StreamReader, StreamWriter};
use age::{DecryptError, Decryptor, Encryptor, IdentityFile, pq, scrypt, x25519};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

use super::Error;

/// Length of the salt in bytes.
pub(super) const SALT: usize = 32;

/// Length in bytes of the key check, which distinguishes a wrong key from a damaged file.
pub(super) const CHECK: usize = 16;

/// scrypt's cost as a power of two: 32 MiB. A random 256-bit passphrase needs no stretching.
const WORK_FACTOR: u8 = 15;
/// The highest cost that a file may ask for: 1 GiB. The `age` tool writes 18.
const WORK_FACTOR_MAX: u8 = 20;

type Recipient = Box<dyn age::Recipient + Send + Sync>;
type Identity = Box<dyn age::Identity + Send + Sync>;

/// Encrypts or decrypts a backup. Its `Debug` output hides the secret.
#[derive(Clone)]
pub struct Key(Arc<Kind>);

enum Kind {
    Secret(Secret),
    Age {
        recipients: Vec<Recipient>,
        identities: Vec<Identity>,
    },
}

/// 32 random bytes. In hex they are the age passphrase.
pub(super) struct Secret([u8; 32]);

/// Decrypts the frames of one file in the earlier format, in order.
pub(super) struct Seal {
    key: LessSafeKey,
    /// Number of frames decrypted so far, which is the next nonce.
    frames: u64,
}

impl Key {
    pub fn new(bytes: [u8; 32]) -> Self {
        Key(Arc::new(Kind::Secret(Secret(bytes))))
    }

    /// Reads a key file: 32 raw bytes, or 64 hex digits with an optional newline.
    pub fn read(path: &Path) -> Result<Self, Error> {
        let bytes = read_file(path)?;
        Self::parse(&bytes).ok_or_else(|| Error::InvalidKey {
            path: path.to_owned(),
        })
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        if let Ok(raw) = bytes.try_into() {
            return Some(Key::new(raw));
        }
        let mut key = [0; 32];
        hex::decode_to_slice(bytes.trim_ascii(), &mut key).ok()?;
        Some(Key::new(key))
    }

    /// Encrypts to these age public keys, and to a throwaway key with which the writer verifies its own file.
    /// Post-quantum and classic keys cannot be mixed.
    #[expect(deprecated, reason = "X25519 is what `age-keygen` makes by default")]
    pub fn for_recipients(texts: &[String]) -> Result<Self, Error> {
        let mut recipients: Vec<Recipient> = Vec::new();
        let mut post_quantum = 0;
        for (number, text) in (1..).zip(texts) {
            if let Ok(recipient) = text.parse::<x25519::Recipient>() {
                recipients.push(Box::new(recipient));
            } else if let Ok(recipient) = text.parse::<pq::Recipient>() {
                recipients.push(Box::new(recipient));
                post_quantum += 1;
            } else {
                // The error gives the position, because the text may be a secret key that was pasted by mistake.
                return Err(Error::AgeKey(format!(
                    "recipient {number} is not an age public key: use the `age1…` line that `age-keygen -y` prints"
                )));
            }
        }
        let own: (Recipient, Identity) = if post_quantum == 0 {
            let own = x25519::Identity::generate();
            (Box::new(own.to_public()), Box::new(own))
        } else if post_quantum == texts.len() {
            let own = pq::Identity::generate();
            (Box::new(own.to_public()), Box::new(own))
        } else {
            return Err(Error::AgeKey(
                "post-quantum and classic recipients cannot share a backup: use one kind".into(),
            ));
        };
        recipients.push(own.0);
        Ok(Key(Arc::new(Kind::Age {
            recipients,
            identities: vec![own.1],
        })))
    }

    /// Reads the secret keys in an age identity file. The result can only decrypt.
    pub fn read_identities(path: &Path) -> Result<Self, Error> {
        let file = IdentityFile::from_buffer(read_file(path)?.as_slice()).ok();
        let identities = file.and_then(|file| file.into_identities().ok());
        let identities = identities.filter(|all| !all.is_empty()).ok_or_else(|| {
            Error::AgeKey(format!(
                "{} is not an age identity file: use an unencrypted file from `age-keygen`",
                path.display()
            ))
        })?;
        Ok(Key(Arc::new(Kind::Age {
            recipients: Vec::new(),
            identities,
        })))
    }

    pub(super) fn encrypt<W: Write>(&self, sink: W) -> Result<StreamWriter<W>, Error> {
        let encryptor = match &*self.0 {
            Kind::Secret(secret) => {
                let mut recipient = scrypt::Recipient::new(hex::encode(secret.0).into());
                recipient.set_work_factor(WORK_FACTOR);
                Encryptor::with_recipients(std::iter::once(&recipient as _))
            }
            Kind::Age { recipients, .. } => {
                Encryptor::with_recipients(recipients.iter().map(|one| &**one as _))
            }
        };
        let encryptor = encryptor.map_err(|error| Error::AgeKey(error.to_string()))?;
        encryptor.wrap_output(sink).map_err(Error::Write)
    }

    pub(super) fn decrypt<R: std::io::Read>(
        &self,
        source: R,
    ) -> Result<StreamReader<BufReader<R>>, Error> {
        let decrypted = self.decrypt_buffered(BufReader::new(source));
        decrypted.map_err(|error| match error {
            DecryptError::NoMatchingKeys | DecryptError::DecryptionFailed => Error::WrongKey,
            DecryptError::Io(error) if error.kind() == ErrorKind::UnexpectedEof => Error::Truncated,
            DecryptError::Io(error) => Error::Read(error),
            DecryptError::ExcessiveWork { .. } => Error::AgeKey(
                "the backup's passphrase needs over 1 GiB to check: decrypt it with `age -d` first"
                    .into(),
            ),
            _ => Error::Damaged("its age header is invalid".into()),
        })
    }

    fn decrypt_buffered<R: BufRead>(&self, source: R) -> Result<StreamReader<R>, DecryptError> {
        let decryptor = Decryptor::new_buffered(source)?;
        match &*self.0 {
            Kind::Secret(secret) => {
                let mut identity = scrypt::Identity::new(hex::encode(secret.0).into());
                identity.set_max_work_factor(WORK_FACTOR_MAX);
                decryptor.decrypt(std::iter::once(&identity as _))
            }
            Kind::Age { identities, .. } => {
                decryptor.decrypt(identities.iter().map(|one| &**one as _))
            }
        }
    }

    /// The earlier per-frame encryption supports only this kind of key.
    pub(super) fn secret(&self) -> Option<&Secret> {
        match &*self.0 {
            Kind::Secret(secret) => Some(secret),
            Kind::Age { .. } => None,
        }
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, Error> {
    std::fs::read(path).map_err(|source| Error::Open {
        path: path.to_owned(),
        source,
    })
}

impl Secret {
    /// A value stored in the file to detect a wrong key. It does not reveal the secret.
    pub(super) fn check(&self, salt: &[u8; SALT]) -> [u8; CHECK] {
        let mut check = [0; CHECK];
        let derived = self.derive("muster.backup.v1 check", salt);
        check.copy_from_slice(&derived[..CHECK]);
        check
    }

    /// Derives the frame key from the file's preamble and header, so that changing either makes decryption fail.
    pub(super) fn seal(&self, preamble: &[u8]) -> Result<Seal, Error> {
        let derived = self.derive("muster.backup.v1 frames", preamble);
        let key = UnboundKey::new(&CHACHA20_POLY1305, &derived);
        let key = key.map_err(|_| Error::Damaged("no key can be made for it".into()))?;
        Ok(Seal {
            key: LessSafeKey::new(key),
            frames: 0,
        })
    }

    fn derive(&self, purpose: &str, of: &[u8]) -> [u8; 32] {
        let mut hash = blake3::Hasher::new_keyed(&self.0);
        hash.update(&(purpose.len() as u64).to_le_bytes());
        hash.update(purpose.as_bytes());
        hash.update(of);
        *hash.finalize().as_bytes()
    }
}

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Key")
    }
}

impl Seal {
    /// Decrypts the next frame. The nonce is a counter, so a moved, repeated or missing frame fails.
    pub(super) fn open(&mut self, kind: u8, mut payload: Vec<u8>) -> Result<Vec<u8>, Error> {
        let nonce = self.next_nonce();
        let opened = self
            .key
            .open_in_place(nonce, Aad::from([kind]), &mut payload);
        let length = opened
            .map_err(|_| Error::Damaged("a part does not decrypt".into()))?
            .len();
        payload.truncate(length);
        Ok(payload)
    }

    fn next_nonce(&mut self) -> Nonce {
        let mut nonce = [0; NONCE_LEN];
        nonce[NONCE_LEN - 8..].copy_from_slice(&self.frames.to_be_bytes());
        self.frames += 1;
        Nonce::assume_unique_for_key(nonce)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_32_bytes_raw_or_in_hex() {
        let raw = Key::parse(&[7; 32]).unwrap();
        let text = format!("{}\n", hex::encode([7; 32]));
        let hex = Key::parse(text.as_bytes()).unwrap();
        assert_eq!(hex.secret().unwrap().0, raw.secret().unwrap().0);
        for wrong in [&b""[..], b"password", &[7; 31], &[7; 33], &[b'z'; 64]] {
            assert!(Key::parse(wrong).is_none());
        }
    }

    #[test]
    fn a_key_does_not_print_itself() {
        assert_eq!(format!("{:?}", Key::new([7; 32])), "Key");
    }

    #[test]
    #[expect(deprecated, reason = "X25519 is what `age-keygen` makes by default")]
    fn recipients_are_public_keys_of_one_kind() {
        use age::secrecy::ExposeSecret;
        let identity = x25519::Identity::generate();
        let classic = identity.to_public().to_string();
        let post_quantum = pq::Identity::generate().to_public().to_string();
        for text in [&classic, &post_quantum] {
            let key = Key::for_recipients(std::slice::from_ref(text)).unwrap();
            let file = key.encrypt(Vec::new()).unwrap().finish().unwrap();
            assert!(key.decrypt(file.as_slice()).is_ok());
        }
        let refusal = |texts: &[String]| Key::for_recipients(texts).unwrap_err().to_string();
        assert!(refusal(&[classic.clone(), post_quantum]).contains("use one kind"));
        let secret = identity.to_string().expose_secret().to_owned();
        let refused = refusal(&[classic, secret.clone()]);
        assert!(refused.starts_with("recipient 2 ") && !refused.contains(&secret));
    }
}
