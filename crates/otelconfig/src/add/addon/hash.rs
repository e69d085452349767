//! The delivery hash of any combination of add-ons, and the combination behind a hash, without a table of either.
//!
//! The first 24 bytes of such a hash are a digest of the digests of the role and of each add-on. The last 8 are the XOR of
//! the same bytes of those digests, so Gaussian elimination finds the add-ons again. A bit for each add-on would be
//! simpler, but removing one would move the others and restart their agents. These bytes are a stored format.

use std::collections::BTreeSet;

use primitives::digest::Digest;

use super::{ADDONS_MAX, Set, owner};
use crate::family::{ConfigMap, files_hash};

const TAG_AT: usize = 24;

/// The digests of one config map's parts.
#[derive(Debug, PartialEq, Eq)]
pub struct Hashes {
    role: Digest,
    /// In order of name.
    addons: Vec<Digest>,
    /// Sums of tags, each with the add-ons in it. None has the highest bit of an earlier one.
    basis: Vec<(u64, Set)>,
}

impl Hashes {
    pub fn of(config: &ConfigMap) -> Self {
        let digest =
            |of: Option<&str>| files_hash(config.iter().filter(|(key, _)| owner(key) == of));
        let names: BTreeSet<&str> = config.keys().filter_map(|key| owner(key)).collect();
        let addons: Vec<Digest> = names.into_iter().map(|it| digest(Some(it))).collect();
        let mut basis = Vec::new();
        for (at, addon) in addons.iter().enumerate().take(ADDONS_MAX) {
            let reduced = reduce(&basis, tag(addon), Set(1 << at));
            basis.push(reduced);
        }
        Hashes {
            role: digest(None),
            addons,
            basis,
        }
    }

    /// The digest of each add-on's files.
    pub fn addons(&self) -> &[Digest] {
        &self.addons
    }

    /// Without add-ons, it is the hash that the role had before it got any.
    pub fn delivery(&self, set: Set) -> Digest {
        self.combine(set.pick(&self.addons))
    }

    /// The delivery with all add-ons.
    pub fn whole(&self) -> Digest {
        self.combine(self.addons.iter())
    }

    /// The inverse of [`Self::delivery`].
    pub fn find(&self, hash: Digest) -> Option<Set> {
        let (rest, set) = reduce(&self.basis, tag(&hash) ^ tag(&self.role), Set::NONE);
        (rest == 0 && self.delivery(set) == hash).then_some(set)
    }

    fn combine<'a>(&self, addons: impl Iterator<Item = &'a Digest>) -> Digest {
        let (mut digests, mut sum) = (
            Vec::with_capacity(size_of_val(&self.addons[..])),
            tag(&self.role),
        );
        for addon in addons {
            digests.extend_from_slice(addon.as_bytes());
            sum ^= tag(addon);
        }
        if digests.is_empty() {
            return self.role;
        }
        let parts = [&self.role.as_bytes()[..], &digests[..]];
        let mut bytes = *Digest::of("muster.delivery.addons.v1", &parts).as_bytes();
        bytes[TAG_AT..].copy_from_slice(&sum.to_be_bytes());
        Digest::from_bytes(bytes)
    }
}

fn tag(digest: &Digest) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| digest.as_bytes()[TAG_AT + at]))
}

fn reduce(basis: &[(u64, Set)], mut sum: u64, mut set: Set) -> (u64, Set) {
    for (other, of) in basis {
        if (sum ^ other) < sum {
            (sum, set) = (sum ^ other, Set(set.0 ^ of.0));
        }
    }
    (sum, set)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::add::addon::{File, with};
    use crate::family::{ConfigFile, delivery_hash};

    fn config(names: &[String], body: &str) -> ConfigMap {
        let file = ConfigFile {
            body: body.to_owned(),
            content_type: "text/yaml".to_owned(),
        };
        let keys = names.iter().map(|it| File::Config.of(it));
        keys.chain(["collector.yaml".to_owned()])
            .map(|key| (key, file.clone()))
            .collect()
    }

    proptest! {
        #[test]
        fn a_hash_depends_only_on_the_delivered_files_and_names_them(bits in any::<u32>(), body in "[a-z]{1,8}") {
            let names = Vec::from_iter((0..ADDONS_MAX).map(|at| format!("a{at:02}")));
            let (all, set) = (config(&names, &body), Set(bits));
            let chosen = Vec::from_iter(set.pick(&names).map(String::as_str));
            let (hashes, hash) = (Hashes::of(&all), delivery_hash(&with(&all, &chosen)));
            prop_assert_eq!(hashes.delivery(set), hash);
            prop_assert_eq!(hashes.find(hash), Some(set));
            prop_assert_eq!(hashes.find(files_hash(config(&[], &body).iter())), Some(Set::NONE));
            prop_assert_eq!(Hashes::of(&config(&names, "0")).find(hash), None);
        }
    }
}
