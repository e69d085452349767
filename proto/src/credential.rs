//! Agent credentials: `muster_agent.TOKEN.ID.MAC`.
//!
//! The MAC is made with a key of the enrolment token, so nothing is stored for a credential until it is revoked, and
//! checking one costs one hash, as a token does.

use primitives::digest::Digest;

const PREFIX: &str = "muster_agent.";
const ID_BYTES: usize = 8;

/// Revoked credentials in a cluster. Every gateway receives the list in one message.
pub const REVOKED_MAX: usize = 100_000;

/// The public part of a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Credential<'a> {
    /// Name of the enrolment token that issued it.
    pub token: &'a str,
    /// Random.
    pub id: u64,
}

/// Whether a bearer token is meant as a credential.
pub fn is_credential(secret: &str) -> bool {
    secret.starts_with(PREFIX)
}

/// The number of IDs in a revocation list.
pub fn count(revoked: &[u8]) -> usize {
    revoked.len() / ID_BYTES
}

impl<'a> Credential<'a> {
    /// Reads `TOKEN/ID`, the name to which agents are bound.
    pub fn named(name: &'a str) -> Option<Self> {
        let (token, id) = name.split_once('/')?;
        Self::of(token, id)
    }

    fn of(token: &'a str, id: &str) -> Option<Self> {
        let is_whole = id.len() == 2 * ID_BYTES;
        let id = u64::from_str_radix(id, 16).ok().filter(|_| is_whole)?;
        Some(Credential { token, id })
    }

    /// `TOKEN/ID`.
    pub fn name(&self) -> String {
        format!("{}/{:016x}", self.token, self.id)
    }

    /// What the agent sends as its bearer token.
    pub fn secret(&self, key: &[u8]) -> String {
        let mac = hex::encode(self.mac(key).as_bytes());
        format!("{PREFIX}{}.{:016x}.{mac}", self.token, self.id)
    }

    /// The credential of a secret, if it is genuine and not revoked. `issuer` gives a token's key and revocation list.
    pub fn verify<'k>(
        secret: &'a str,
        issuer: impl FnOnce(&str) -> Option<(&'k [u8], &'k [u8])>,
    ) -> Option<Self> {
        let (token, rest) = secret.strip_prefix(PREFIX)?.split_once('.')?;
        let (id, given) = rest.split_once('.')?;
        let credential = Self::of(token, id)?;
        let (key, revoked) = issuer(token)?;
        let is_genuine = is_hex_of(given.as_bytes(), credential.mac(key).as_bytes());
        (is_genuine && !credential.is_in(revoked)).then_some(credential)
    }

    /// Whether it is in a revocation list: sorted big-endian IDs.
    pub fn is_in(&self, revoked: &[u8]) -> bool {
        self.position(revoked).is_ok()
    }

    /// The list with this credential in it.
    pub fn added_to(&self, revoked: &[u8]) -> Vec<u8> {
        let Err(at) = self.position(revoked) else {
            return revoked.to_vec();
        };
        let (before, after) = revoked.split_at(at * ID_BYTES);
        [before, &self.id.to_be_bytes(), after].concat()
    }

    fn position(&self, revoked: &[u8]) -> Result<usize, usize> {
        let (ids, _) = revoked.as_chunks::<ID_BYTES>();
        ids.binary_search(&self.id.to_be_bytes())
    }

    /// BLAKE3 has no length extension, so a secret first part makes it a MAC.
    fn mac(&self, key: &[u8]) -> Digest {
        let parts = [key, self.token.as_bytes(), &self.id.to_be_bytes()];
        Digest::of("muster.agent-credential.v1", &parts)
    }
}

/// Takes the same time wherever the first difference is.
fn is_hex_of(given: &[u8], mac: &[u8; 32]) -> bool {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let expected = mac.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    let differences = expected.zip(given).fold(0, |differences, (digit, given)| {
        std::hint::black_box(differences | (DIGITS[usize::from(digit)] ^ given))
    });
    given.len() == 2 * mac.len() && differences == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credential(id: u64) -> Credential<'static> {
        Credential { token: "hosts", id }
    }

    #[test]
    fn only_the_unchanged_secret_verifies_and_only_with_its_key() {
        let key = [7; 32];
        let secret = credential(10).secret(&key);
        let verifies = |secret: &str, key: &[u8]| {
            Credential::verify(secret, |_| Some((key, &[][..]))).map(|found| found.name())
        };
        assert_eq!(verifies(&secret, &key).unwrap(), "hosts/000000000000000a");
        assert_eq!(verifies(&secret, &[8; 32]), None);
        for changed in [
            secret.replace("hosts", "other"),
            secret.replace("0000000a.", "0000000b."),
            secret[..secret.len() - 1].to_owned(),
            secret[..secret.len() - 64].to_owned(),
            format!("{secret}0"),
        ] {
            assert_eq!(verifies(&changed, &key), None, "{changed}");
        }
    }

    #[test]
    fn a_revocation_list_holds_each_id_once_in_any_order_of_arrival() {
        let ids = [300, 2, u64::MAX, 2, 70_000];
        let list = ids
            .iter()
            .fold(vec![], |list, id| credential(*id).added_to(&list));
        assert_eq!(count(&list), 4);
        assert!(ids.iter().all(|id| credential(*id).is_in(&list)));
        assert!(!credential(3).is_in(&list));
    }
}
