//! Decodes the text files that users hand to Muster.

/// The file is in an encoding that cannot be identified.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid UTF-8: save the file as UTF-8")]
pub struct EncodingError {
    line: usize,
}

/// Reads UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes. UTF-8 is returned unchanged, with
/// its byte order mark and line endings, because revision hashes cover them.
pub fn decode(bytes: Vec<u8>) -> Result<String, EncodingError> {
    let unit = match bytes.as_slice() {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => {
            return String::from_utf8(bytes).map_err(|error| {
                let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
                EncodingError {
                    line: valid.split(|byte| *byte == b'\n').count(),
                }
            });
        }
    };
    let (pairs, rest) = bytes[2..].as_chunks::<2>();
    let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
    String::from_utf16(&units)
        .ok()
        .filter(|_| rest.is_empty())
        .ok_or(EncodingError { line: 1 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_utf16_and_names_the_line_of_other_encodings() {
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes = "\u{feff}a: ö\n".encode_utf16().flat_map(order).collect();
            assert_eq!(decode(bytes).unwrap(), "a: ö\n");
        }
        assert_eq!(decode("\u{feff}a\r\n".into()).unwrap(), "\u{feff}a\r\n");
        assert_eq!(decode(b"a\n\xf6".into()), Err(EncodingError { line: 2 }));
    }
}
