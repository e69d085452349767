//! One shared object for each delivery, so that a wave assembles, hashes and copies its config once.

use std::sync::{Arc, OnceLock};

use otelconfig::family::{ConfigFile, ConfigMap, delivery_hash};
use primitives::digest::Digest;
use primitives::memo::Memo;
use proto::opamp::{AgentConfigMap, AgentConfigObject};

/// The deliveries that were used lately, weighted by their bytes.
static RECENT: Memo<Arc<Delivered>> = Memo::new(16 << 20);

const WEIGHT_MIN: usize = 1 << 10;

/// The files of a delivery.
#[derive(Debug)]
pub struct Delivered {
    pub files: ConfigMap,
    /// The [`delivery_hash`] of the files.
    pub hash: Digest,
    offered: OnceLock<AgentConfigMap>,
}

impl Delivered {
    pub fn new(files: ConfigMap) -> Arc<Self> {
        Arc::new(Delivered {
            hash: delivery_hash(&files),
            files,
            offered: OnceLock::new(),
        })
    }

    /// The delivery with this hash. It calls `assemble` unless that was used lately.
    pub(super) fn shared(
        hash: Digest,
        assemble: impl FnOnce() -> Option<ConfigMap>,
    ) -> Option<Arc<Self>> {
        let delivered = match RECENT.get(&hash) {
            Some(known) => known,
            None => Delivered::new(assemble()?),
        };

        // The files are held twice once they have been offered.
        let bytes = 2 * delivered
            .files
            .values()
            .map(|it| it.body.len())
            .sum::<usize>();
        Some(RECENT.get_or(delivered.hash, bytes.max(WEIGHT_MIN), || delivered))
    }

    /// The files as OpAMP carries them. All offers share the bodies.
    pub fn offered(&self) -> AgentConfigMap {
        let object = |(name, file): (&String, &ConfigFile)| {
            let object = AgentConfigObject {
                body: file.body.clone().into_bytes().into(),
                content_type: file.content_type.clone(),
                role: String::new(),
            };
            (name.clone(), object)
        };
        let convert = || AgentConfigMap {
            config_map: self.files.iter().map(object).collect(),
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

        let body = |it: &Delivered| it.offered().config_map[""].body.as_ptr();
        assert_eq!(body(&first), body(&second));
    }

    #[test]
    fn files_are_never_shared_under_the_hash_of_others() {
        let wanted = delivery_hash(&files("wanted: true"));
        let other = Delivered::shared(wanted, || Some(files("wanted: false"))).unwrap();
        assert_ne!(other.hash, wanted);
        assert!(Delivered::shared(wanted, || None).is_none());
    }
}
