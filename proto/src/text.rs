//! Decodes the text files that users hand to Muster.

const BYTE_ORDER_MARK: &str = "\u{feff}";

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    #[error("line {line} is not valid {encoding}: save the file as UTF-8")]
    Malformed { line: usize, encoding: &'static str },
    #[error(
        "the file contains NUL bytes, so it is binary or UTF-16 without a byte order mark: save it as UTF-8 text, and a spreadsheet as CSV UTF-8"
    )]
    NotText,
}

/// Reads UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes. UTF-8 is returned unchanged, with
/// its byte order mark and line endings, because revision hashes cover them.
pub fn decode(bytes: &[u8]) -> Result<String, EncodingError> {
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(bytes);

    if text.contains('\0') {
        return Err(EncodingError::NotText);
    }
    if is_malformed {
        let valid = text
            .chars()
            .take_while(|c| *c != char::REPLACEMENT_CHARACTER);
        return Err(EncodingError::Malformed {
            line: 1 + valid.filter(|c| *c == '\n').count(),
            encoding: encoding.name(),
        });
    }

    match bytes.starts_with(BYTE_ORDER_MARK.as_bytes()) {
        true => Ok([BYTE_ORDER_MARK, &text].concat()),
        false => Ok(text.into_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_stays_unchanged_and_utf16_loses_its_mark() {
        for text in ["", "a: ö\n", "\u{feff}a\r\n"] {
            assert_eq!(decode(text.as_bytes()).unwrap(), text);
        }
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes = Vec::from_iter("\u{feff}a: ö\n".encode_utf16().flat_map(order));
            assert_eq!(decode(&bytes).unwrap(), "a: ö\n");
        }
    }

    #[test]
    fn anything_else_is_refused_with_its_cause() {
        for (bytes, cause) in [
            (&b"a\nK\xf6ln"[..], "line 2 is not valid UTF-8"),
            (b"\xff\xfea\0\n\0b", "line 2 is not valid UTF-16LE"),
            (b"a\0b\0", "UTF-16 without a byte order mark"),
            (b"PK\x03\x04\x14\0\0\xf6", "it is binary"),
        ] {
            let error = decode(bytes).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
