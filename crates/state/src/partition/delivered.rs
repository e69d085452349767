//! One shared object for each delivery, so that a wave assembles, hashes, parses and copies its config once.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use otelconfig::add::secret;
use otelconfig::family::{ConfigFile, ConfigMap, delivery_hash};
use otelconfig::value::Value;
use primitives::digest::Digest;
use primitives::memo::Memo;
use proto::opamp::{AgentConfigMap, AgentConfigObject};

use super::merged_config;
use crate::control::secrets;

/// The deliveries that were used lately, weighted by their bytes.
static RECENT: Memo<Arc<Delivered>> = Memo::new(16 << 20);

/// Their merged documents, weighted by the bytes of their text. A document can be ten times as large as its text and is
/// needed only while its first agents report, so fewer are kept.
static MERGED: Memo<Option<Arc<Value>>> = Memo::new(2 << 20);

const WEIGHT_MIN: usize = 1 << 10;

/// The files of a delivery. They refer to its secrets, whose values only [`Delivered::offered`] has.
pub struct Delivered {
    pub files: ConfigMap,
    /// The [`delivery_hash`] of the files.
    pub hash: Digest,
    secrets: BTreeSet<secret::Version>,
    offered: OnceLock<Option<AgentConfigMap>>,
}

impl Delivered {
    pub fn new(files: ConfigMap) -> Arc<Self> {
        Arc::new(Delivered {
            hash: delivery_hash(&files),
            secrets: secret::marked(&files),
            files,
            offered: OnceLock::new(),
        })
    }

    /// The delivery with this hash. It calls `assemble` unless that was used lately.
    pub(super) fn shared(
        hash: Digest,
        assemble: impl FnOnce() -> Option<ConfigMap>,
    ) -> Option<Arc<Self>> {
        RECENT.get(&hash).or_else(|| {
            let delivered = Delivered::new(assemble()?);
            // The files are held twice once they have been offered.
            RECENT.insert(delivered.hash, 2 * delivered.weight(), delivered.clone());
            Some(delivered)
        })
    }

    /// The files as one document, as a Supervisor merges them. `None` if they cannot be read.
    pub fn merged(&self) -> Option<Arc<Value>> {
        MERGED.get_or(self.hash, self.weight(), || {
            merged_config(&self.files).map(Arc::new)
        })
    }

    fn weight(&self) -> usize {
        WEIGHT_MIN.max(self.files.values().map(|it| it.body.len()).sum())
    }

    /// The files as OpAMP carries them. All offers share the bodies. `None` if it has a secret that is retired.
    pub fn offered(&self, values: &secrets::Values) -> Option<AgentConfigMap> {
        if !self
            .secrets
            .iter()
            .all(|it| values.has(&it.name, it.number))
        {
            return None;
        }

        let object = |(name, file): (String, ConfigFile)| {
            let object = AgentConfigObject {
                body: file.body.into_bytes().into(),
                content_type: file.content_type,
                role: String::new(),
            };
            (name, object)
        };
        let convert = || {
            let files = secrets::filled(values, &self.secrets, &self.files)?;
            let config_map = files.into_iter().map(object).collect();
            Some(AgentConfigMap { config_map })
        };
        self.offered.get_or_init(convert).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(body: &str) -> ConfigMap {
        let file = ConfigFile {
            body: body.to_owned(),
            content_type: "text/yaml".to_owned(),
        };
        ConfigMap::from([(String::new(), file)])
    }

    #[test]
    fn a_delivery_is_assembled_once_and_its_offers_share_their_bytes() {
        let config = files("assembled: once");
        let hash = delivery_hash(&config);
        let first = Delivered::shared(hash, || Some(config)).unwrap();
        let second = Delivered::shared(hash, || None).unwrap();

        let body = |it: &Delivered| {
            it.offered(&Default::default()).unwrap().config_map[""]
                .body
                .as_ptr()
        };
        assert_eq!(body(&first), body(&second));
    }

    #[test]
    fn deliveries_with_the_same_files_share_their_document() {
        let [first, second] =
            [(); 2].map(|()| Delivered::new(files("parsed: once")).merged().unwrap());
        assert!(Arc::ptr_eq(&first, &second));
        assert_eq!(first.at(&["parsed"]).and_then(Value::as_str), Some("once"));
        assert_eq!(Delivered::new(files("a: [")).merged(), None);
    }

    #[test]
    fn files_are_never_shared_under_the_hash_of_others() {
        let wanted = delivery_hash(&files("wanted: true"));
        let other = Delivered::shared(wanted, || Some(files("wanted: false"))).unwrap();
        assert_ne!(other.hash, wanted);
        assert!(Delivered::shared(wanted, || None).is_none());
    }
}
