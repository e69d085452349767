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

/// A file that a spreadsheet may have saved.
#[derive(Debug, PartialEq, Eq)]
pub struct Decoded {
    pub text: String,
    /// The file is not Unicode, and was read as Windows-1252.
    pub guessed: bool,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TableError {
    #[error("the file is not text: save a spreadsheet as CSV UTF-8")]
    NotText,
    #[error(transparent)]
    Encoding(#[from] EncodingError),
}

/// Bytes 0x80 to 0x9f in Windows-1252. The others are the same as in Unicode.
const WINDOWS_1252: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";

/// Like [`decode`], but also reads UTF-16 without a byte order mark, and Windows-1252, which is Excel's default for CSV.
pub fn decode_table(bytes: Vec<u8>) -> Result<Decoded, TableError> {
    let marked = match bytes.as_slice() {
        [1..=0x7f, 0, ..] => [&[0xff, 0xfe], bytes.as_slice()].concat(),
        [0, 1..=0x7f, ..] => [&[0xfe, 0xff], bytes.as_slice()].concat(),
        _ => bytes,
    };
    let legacy = |byte: &u8| {
        let special = byte
            .checked_sub(0x80)
            .and_then(|at| WINDOWS_1252.chars().nth(at.into()));
        special.unwrap_or(char::from(*byte))
    };
    // A file that is partly Unicode is damaged, and a code page would garble the rest of it.
    let is_unicode = matches!(marked.as_slice(), [0xff, 0xfe, ..] | [0xfe, 0xff, ..])
        || marked.utf8_chunks().any(|chunk| !chunk.valid().is_ascii());
    let (text, guessed) = match decode(marked.clone()) {
        Ok(text) => (text, false),
        Err(_) if !is_unicode => (marked.iter().map(legacy).collect(), true),
        Err(_) if marked.contains(&0) => return Err(TableError::NotText),
        Err(error) => return Err(error.into()),
    };
    match text.contains('\0') {
        true => Err(TableError::NotText),
        false => Ok(Decoded { text, guessed }),
    }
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

    #[test]
    fn a_table_may_be_windows_1252_or_unmarked_utf16_but_not_mixed_or_binary() {
        let read = |bytes: &[u8]| decode_table(bytes.to_vec()).map(|it| (it.text, it.guessed));
        assert_eq!(read(b"K\xf6ln \x80\x9f"), Ok(("Köln €Ÿ".to_owned(), true)));
        assert_eq!(read(b"a\0\xf6\0"), Ok(("aö".to_owned(), false)));
        assert_eq!(
            read(b"\xc3\xb6\n\xf6"),
            Err(EncodingError { line: 2 }.into())
        );
        assert_eq!(read(b"PK\x03\x04\x14\0\0\xf6"), Err(TableError::NotText));
    }
}
