//! Sends each config once on the stream from a node to a gateway. Later offers of it carry only its hash.
//!
//! Both ends see the same configs in the same order and apply the same rule, so the node knows what the gateway has.
//! The rule is part of the protocol: a config that does not fit beside the kept ones replaces them all.

use std::collections::BTreeMap;

use prost::Message;
use prost::bytes::Bytes;

use crate::edge::{Answered, answered};
use crate::opamp::{AgentConfigMap, AgentRemoteConfig};

/// What a config counts as at least, which bounds their number.
const BYTES_MIN: usize = 1 << 10;

/// The configs that the gateway of one stream has, by hash.
pub struct KeptConfigs {
    configs: BTreeMap<Vec<u8>, AgentConfigMap>,
    bytes: usize,
    bytes_max: usize,
}

/// The stream must end, because an offer without files would stop a collector.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the node offered a config that it had not sent")]
pub struct UnknownConfig;

impl KeptConfigs {
    /// `bytes_max` is from the gateway's `Hello`.
    pub fn new(bytes_max: u32) -> Self {
        KeptConfigs {
            configs: BTreeMap::new(),
            bytes: 0,
            bytes_max: bytes_max as usize,
        }
    }

    /// At the node: removes the configs that the gateway has.
    pub fn omit(&mut self, responses: &mut [Answered]) {
        if self.bytes_max == 0 {
            return;
        }
        for offer in offers(responses) {
            let Some(config) = &offer.config else {
                continue;
            };
            if self.configs.get(&offer.config_hash) == Some(config) {
                offer.config = None;
            } else {
                self.keep(&offer.config_hash, config.clone());
            }
        }
    }

    /// At the gateway: gives each offer its config. Offers of one config then share its bytes.
    pub fn restore(&mut self, responses: &mut [Answered]) -> Result<(), UnknownConfig> {
        for offer in offers(responses) {
            if let Some(mut config) = offer.config.take()
                && self.configs.get(&offer.config_hash) != Some(&config)
            {
                // A decoded body would keep the buffer of its whole message allocated.
                for file in config.config_map.values_mut() {
                    file.body = Bytes::copy_from_slice(&file.body);
                }
                self.keep(&offer.config_hash, config);
            }

            let kept = self.configs.get(&offer.config_hash);
            offer.config = Some(kept.ok_or(UnknownConfig)?.clone());
        }
        Ok(())
    }

    fn keep(&mut self, hash: &[u8], config: AgentConfigMap) {
        let bytes = config.encoded_len().max(BYTES_MIN);
        if self.bytes + bytes > self.bytes_max {
            self.configs.clear();
            self.bytes = 0;
        }

        self.bytes += bytes;
        self.configs.insert(hash.to_vec(), config);
    }
}

fn offers(responses: &mut [Answered]) -> impl Iterator<Item = &mut AgentRemoteConfig> {
    let answers = responses.iter_mut().filter_map(|it| match &mut it.result {
        Some(answered::Result::Answer(answer)) => Some(answer),
        _ => None,
    });
    let replies = answers.flat_map(|it| &mut it.replies);
    replies.filter_map(|it| it.remote_config.as_mut())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edge::Answer;
    use crate::opamp::{AgentConfigObject, ServerToAgent};

    /// A config of no bytes has no files, like the one that stops a collector.
    fn offer(hash: u8, bytes: usize) -> Answered {
        let file = AgentConfigObject {
            body: vec![hash; bytes].into(),
            ..Default::default()
        };
        let files = (bytes > 0).then(|| (String::new(), file));
        let reply = ServerToAgent {
            remote_config: Some(AgentRemoteConfig {
                config: Some(AgentConfigMap {
                    config_map: files.into_iter().collect(),
                }),
                config_hash: vec![hash],
            }),
            ..Default::default()
        };
        let answer = Answer {
            replies: vec![reply],
            ..Default::default()
        };
        Answered {
            id: 0,
            result: Some(answered::Result::Answer(answer)),
        }
    }

    /// Checks that each offer arrives whole, and returns whether it was sent with its config.
    fn send(node_bytes: u32, sent: &[(u8, usize)]) -> Vec<bool> {
        let (mut node, mut gateway) = (KeptConfigs::new(node_bytes), KeptConfigs::new(10_000));
        let mut had_config = Vec::new();
        for (hash, bytes) in sent {
            let mut batch = [offer(*hash, *bytes)];
            node.omit(&mut batch);
            had_config.push(offers(&mut batch).all(|it| it.config.is_some()));

            let mut batch = [Answered::decode(&batch[0].encode_to_vec()[..]).unwrap()];
            gateway.restore(&mut batch).unwrap();
            assert_eq!(batch, [offer(*hash, *bytes)]);
        }
        had_config
    }

    #[test]
    fn a_config_is_sent_again_only_after_it_was_displaced() {
        let [a, b, large] = [(1, 4000), (2, 4000), (3, 50_000)];
        assert_eq!(
            send(10_000, &[a, b, a, b, large, large, a, a]),
            [true, true, false, false, true, false, true, false]
        );
    }

    #[test]
    fn an_empty_config_and_other_files_under_a_known_hash_arrive_as_they_are() {
        assert_eq!(
            send(10_000, &[(1, 0), (1, 0), (1, 10), (1, 0)]),
            [true, false, true, true]
        );
    }

    #[test]
    fn a_node_that_omits_nothing_is_understood() {
        assert_eq!(send(0, &[(1, 4000), (1, 4000)]), [true, true]);
    }

    #[test]
    fn an_offer_of_a_config_that_was_never_sent_is_an_error() {
        let mut batch = [offer(1, 10), offer(1, 10)];
        KeptConfigs::new(10_000).omit(&mut batch);
        let restored = KeptConfigs::new(10_000).restore(&mut batch[1..]);
        assert_eq!(restored, Err(UnknownConfig));
    }
}
