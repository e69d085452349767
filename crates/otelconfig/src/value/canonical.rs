//! The canonical bytes of a value.

use super::{Float, Map, Value};

pub(super) fn encode(node: &Value, out: &mut Vec<u8>) {
    match node {
        Value::Null => out.push(0),
        Value::Bool(value) => out.extend([1, u8::from(*value)]),
        Value::Int(value) => {
            out.push(2);
            out.extend(value.to_le_bytes());
        }
        Value::Float(value) => {
            out.push(3);
            out.extend(value.get().to_bits().to_le_bytes());
        }
        Value::String(value) => {
            out.push(4);
            encode_text(value, out);
        }
        Value::List(list) => {
            out.push(5);
            out.extend((list.len() as u64).to_le_bytes());
            list.iter().for_each(|item| encode(item, out));
        }
        Value::Map(map) => {
            out.push(6);
            out.extend((map.len() as u64).to_le_bytes());
            for (key, item) in map {
                encode_text(key, out);
                encode(item, out);
            }
        }
    }
}

fn encode_text(text: &str, out: &mut Vec<u8>) {
    out.extend((text.len() as u64).to_le_bytes());
    out.extend(text.as_bytes());
}

/// Reads one value from the start of `bytes`, and leaves the rest.
pub(super) fn decode(bytes: &mut &[u8]) -> Option<Value> {
    let [tag] = take(bytes)?;
    Some(match tag {
        0 => Value::Null,
        1 => Value::Bool(take(bytes)? != [0]),
        2 => Value::Int(i64::from_le_bytes(take(bytes)?)),
        3 => Value::Float(Float::new(f64::from_le_bytes(take(bytes)?))),
        4 => Value::String(decode_text(bytes)?),
        5 => {
            let items = (0..decode_length(bytes)?).map(|_| decode(bytes));
            Value::List(items.collect::<Option<_>>()?)
        }
        6 => {
            let entries =
                (0..decode_length(bytes)?).map(|_| Some((decode_text(bytes)?, decode(bytes)?)));
            Value::Map(entries.collect::<Option<Map>>()?)
        }
        _ => return None,
    })
}

fn decode_text(bytes: &mut &[u8]) -> Option<String> {
    let length = decode_length(bytes)?;
    let text = bytes.split_off(..length)?;
    str::from_utf8(text).ok().map(str::to_owned)
}

fn decode_length(bytes: &mut &[u8]) -> Option<usize> {
    u64::from_le_bytes(take(bytes)?).try_into().ok()
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_value_is_read_back_and_a_part_is_not() {
        let scalars = vec![
            Value::Null,
            Value::Bool(true),
            Value::Int(-7),
            Value::Float(Float::new(-0.0)),
            "größe".into(),
            Value::Map(Map::new()),
        ];
        let value = Value::Map([("a".to_owned(), Value::List(scalars))].into());

        let bytes = value.canonical_bytes();
        assert_eq!(Value::from_canonical_bytes(&bytes), Some(value));
        for length in 0..bytes.len() {
            assert_eq!(Value::from_canonical_bytes(&bytes[..length]), None);
        }
    }
}
