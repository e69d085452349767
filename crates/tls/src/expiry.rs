//! When the certificates that this process uses expire.
//!
//! They are recorded as they are loaded, because a file on disk may hold a replacement that was refused.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use der::{Decode, SliceReader, Tag, Tagged};
use parking_lot::Mutex;
use rustls_pki_types::CertificateDer;

/// The flag of a process's own certificate within the cluster.
pub const PEER_CERT: &str = "peer-cert";

const DAY_MS: u64 = 86_400_000;
const NOTICE_MS_MAX: u64 = 30 * DAY_MS;

static IN_USE: Mutex<BTreeMap<&str, Validity>> = Mutex::new(BTreeMap::new());

/// A certificate's validity, in Unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub from_ms: u64,
    pub until_ms: u64,
}

/// By the name of the flag that supplies each.
pub fn in_use() -> BTreeMap<&'static str, Validity> {
    IN_USE.lock().clone()
}

/// The ends of the certificates that expire soon or have expired, by flag.
pub fn expiring() -> BTreeMap<String, u64> {
    let due = in_use()
        .into_iter()
        .filter(|(_, it)| it.is_expiring(now_ms()));
    due.map(|(flag, it)| (flag.to_owned(), it.until_ms))
        .collect()
}

/// The system's time, by which TLS judges certificates.
pub fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    u64::try_from(since.unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

pub(crate) fn record(flag: &'static str, validity: Option<Validity>) {
    let mut all = IN_USE.lock();
    all.remove(flag);
    all.extend(validity.map(|validity| (flag, validity)));
}

impl Validity {
    /// The last 30 days, or the last fifth of a shorter life. Automatic issuers renew when a third is left.
    pub fn is_expiring(self, now_ms: u64) -> bool {
        let notice = (self.until_ms.saturating_sub(self.from_ms) / 5).min(NOTICE_MS_MAX);
        self.until_ms.saturating_sub(now_ms) <= notice
    }

    pub(crate) fn of_leaf(chain: &[CertificateDer<'_>]) -> Option<Self> {
        Self::parse(chain.first()?.as_ref())
    }

    /// The authority that lasts longest, since a bundle keeps the old one during a rotation.
    pub(crate) fn of_bundle(bundle: &[CertificateDer<'_>]) -> Option<Self> {
        let all = bundle.iter().filter_map(|it| Self::parse(it.as_ref()));
        all.max_by_key(|it| it.until_ms)
    }

    /// See RFC 5280, section 4.1. The TLS library checks these dates, but does not expose them.
    fn parse(der: &[u8]) -> Option<Self> {
        let signed = fields(AnyRef::from_der(der).ok()?).next()?;
        // The algorithm and the issuer are the sequences before it.
        let mut times = fields(
            fields(signed)
                .filter(|it| it.tag() == Tag::Sequence)
                .nth(2)?,
        )
        .map(unix_ms);
        Some(Validity {
            from_ms: times.next()?,
            until_ms: times.next()?,
        })
    }
}

/// A time before 1970 is 0.
fn unix_ms(time: AnyRef<'_>) -> u64 {
    let short = time.decode_as::<UtcTime>().map(|it| it.to_unix_duration());
    let since = short.or_else(|_| {
        time.decode_as::<GeneralizedTime>()
            .map(|it| it.to_unix_duration())
    });
    since.map_or(0, |it| it.as_secs() * 1000)
}

fn fields(sequence: AnyRef<'_>) -> impl Iterator<Item = AnyRef<'_>> {
    let mut reader = SliceReader::new(sequence.value()).ok();
    std::iter::from_fn(move || AnyRef::decode(reader.as_mut()?).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_that_is_renewed_in_time_never_counts_as_expiring() {
        for (life, age, expected) in [
            (365, 334, false),
            (365, 335, true),
            (90, 61, false),
            (90, 72, true),
            (3, 2, false),
            (3, 4, true),
        ] {
            let validity = Validity {
                from_ms: 0,
                until_ms: life * DAY_MS,
            };
            assert_eq!(validity.is_expiring(age * DAY_MS), expected, "{age}/{life}");
        }
    }

    #[cfg(feature = "issue")]
    #[test]
    fn a_chain_ends_with_its_leaf_and_a_bundle_with_its_last_authority() {
        use rustls_pki_types::pem::PemObject;

        let days = |days: u64| std::time::Duration::from_millis(days * DAY_MS);
        let authority = crate::Authority::new("prod", days(36_500)).unwrap();
        let issued = authority.issue(crate::Name::Node(1), days(7)).unwrap();
        let both = [&issued.certificate, &issued.authority]
            .map(|pem| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap());
        let days_left = |it: Validity| (it.until_ms - now_ms()).div_ceil(DAY_MS);
        assert_eq!(Validity::of_leaf(&both).map(days_left), Some(7));
        assert_eq!(Validity::of_bundle(&both).map(days_left), Some(36_500));
        let der: &[u8] = both[0].as_ref();
        assert!((0..der.len()).all(|end| Validity::parse(&der[..end]).is_none()));
    }
}
