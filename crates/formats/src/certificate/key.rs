//! The Ed25519 key pair that signs certificates.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};

/// The DER of an Ed25519 SubjectPublicKeyInfo up to the key itself (RFC 8410).
const SPKI_PREFIX: [u8; 12] = [
    0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00,
];
const KEY_BYTES: usize = 32;
const BEGIN: &str = "-----BEGIN PUBLIC KEY-----";
const END: &str = "-----END PUBLIC KEY-----";

pub struct PrivateKey(Ed25519KeyPair);

pub struct PublicKey(Vec<u8>);

impl PrivateKey {
    /// Returns `None` unless the seed has 32 bytes.
    pub fn from_seed(seed: &[u8]) -> Option<Self> {
        Ed25519KeyPair::from_seed_unchecked(seed)
            .ok()
            .map(PrivateKey)
    }

    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.public_key().as_ref().to_vec())
    }

    pub(super) fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.0.sign(message).as_ref().to_vec()
    }
}

impl PublicKey {
    /// Returns `None` if the text has no Ed25519 public key.
    pub fn from_pem(text: &str) -> Option<Self> {
        let (body, _) = text.split_once(BEGIN)?.1.split_once(END)?;
        let der = STANDARD
            .decode(body.split_whitespace().collect::<String>())
            .ok()?;
        let key = der.strip_prefix(&SPKI_PREFIX)?;
        (key.len() == KEY_BYTES).then(|| PublicKey(key.to_vec()))
    }

    pub fn pem(&self) -> String {
        let der = [&SPKI_PREFIX[..], &self.0].concat();
        format!("{BEGIN}\n{}\n{END}\n", STANDARD.encode(der))
    }

    /// SHA-256 of the DER form, in hex.
    pub fn fingerprint(&self) -> String {
        hex::encode(super::sha256(&[&SPKI_PREFIX, &self.0]))
    }

    pub(super) fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, &self.0)
            .verify(message, signature)
            .is_ok()
    }
}
