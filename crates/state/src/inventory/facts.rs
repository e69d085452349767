//! Reads an agent's attributes and labels from its record.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint};
use prost::{DecodeError, Message};
use proto::store;

/// Key, value and whether it is a label.
pub(super) type Fact<'a> = (&'a str, &'a str, bool);

/// The result of [`merged`], before it becomes a row.
pub(super) struct Merged<'a>(pub &'a [Fact<'a>]);

impl primitives::selector::Facts for Merged<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        let at = self.0.binary_search_by_key(&key, |(key, ..)| key).ok()?;
        Some(self.0[at].1)
    }

    fn label(&self, key: &str) -> Option<&str> {
        let at = self.0.binary_search_by_key(&key, |(key, ..)| key).ok()?;
        self.0[at].2.then_some(self.0[at].1)
    }
}

/// The field numbers of `Agent.attributes`, `Attribute.key`, `Attribute.value` and `Attribute.identifying`.
const ATTRIBUTES: u32 = 3;
const KEY: u32 = 1;
const VALUE: u32 = 2;
const IDENTIFYING: u32 = 3;

/// A record's facts, sorted by key. An operator's label overrides a token's, which overrides an attribute.
/// `borrowed` holds the attributes that [`decode`] left out of the record.
pub(super) fn merged<'a>(agent: &'a store::Agent, borrowed: Vec<Fact<'a>>) -> Vec<Fact<'a>> {
    let attributes = agent.attributes.iter().map(|a| (&*a.key, &*a.value, false));
    let labels = agent.token_labels.iter().chain(&agent.operator_labels);
    let labels = labels.map(|(key, value)| (&**key, &**value, true));
    let mut facts = borrowed;
    facts.extend(attributes.chain(labels));
    facts.sort_by_key(|(key, ..)| *key);
    facts.dedup_by(|later, kept| {
        let is_same_key = later.0 == kept.0;
        if is_same_key {
            *kept = *later;
        }
        is_same_key
    });
    facts
}

/// Decodes a record without copying its attributes, which would be most of its allocations. An attribute in any but the
/// usual encoding is decoded into the record instead.
pub(super) fn decode(mut bytes: &[u8]) -> Result<(store::Agent, Vec<Fact<'_>>), DecodeError> {
    let (mut agent, mut borrowed) = (store::Agent::default(), Vec::with_capacity(32));
    while !bytes.is_empty() {
        let (field, wire_type) = decode_key(&mut bytes)?;
        if (field, wire_type) == (ATTRIBUTES, WireType::LengthDelimited)
            && agent.attributes.is_empty()
            && let Some((fact, rest)) = attribute(bytes)
        {
            borrowed.push(fact);
            bytes = rest;
            continue;
        }
        agent.merge_field(field, wire_type, &mut bytes, DecodeContext::default())?;
    }
    Ok((agent, borrowed))
}

/// The attribute at the start of `bytes`, and what follows it.
fn attribute(bytes: &[u8]) -> Option<(Fact<'_>, &[u8])> {
    let (mut fields, rest) = delimited(bytes)?;
    let (mut key, mut value) = ("", "");
    while !fields.is_empty() {
        let text = match decode_key(&mut fields).ok()? {
            (KEY, WireType::LengthDelimited) => &mut key,
            (VALUE, WireType::LengthDelimited) => &mut value,
            (IDENTIFYING, WireType::Varint) => {
                decode_varint(&mut fields).ok()?;
                continue;
            }
            _ => return None,
        };
        let (content, after) = delimited(fields)?;
        *text = str::from_utf8(content).ok()?;
        fields = after;
    }
    Some(((key, value, false), rest))
}

fn delimited(mut bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = decode_varint(&mut bytes).ok()?;
    bytes.split_at_checked(usize::try_from(length).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn borrowed_decoding_agrees_with_the_generated_code_also_on_damaged_records() {
        let attribute = |key: &str, value: &str, identifying| store::Attribute {
            key: key.to_owned(),
            value: value.to_owned(),
            identifying,
        };
        let record = store::Agent {
            uid: vec![7; 16],
            attributes: vec![
                attribute("a", "é", true),
                attribute("b", "", false),
                attribute("c", "x", false),
            ],
            operator_labels: [("c".to_owned(), "y".to_owned())].into(),
            token: "edge".to_owned(),
            ..store::Agent::default()
        };
        let whole = record.encode_to_vec();
        assert_eq!(decode(&whole).unwrap().1.len(), 3);
        let cut = (0..=whole.len()).map(|end| whole[..end].to_vec());
        let flipped = (0..whole.len() * 8).map(|bit| {
            let mut bytes = whole.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            bytes
        });
        for bytes in cut.chain(flipped) {
            let (generated, ours) = (store::Agent::decode(&bytes[..]), decode(&bytes));
            assert_eq!(generated.is_ok(), ours.is_ok(), "{bytes:?}");
            if let (Ok(generated), Ok((agent, borrowed))) = (generated, ours) {
                assert_eq!(merged(&agent, borrowed), merged(&generated, vec![]));
                let rest = |agent| store::Agent {
                    attributes: vec![],
                    ..agent
                };
                assert_eq!(rest(agent), rest(generated));
            }
        }
    }
}
