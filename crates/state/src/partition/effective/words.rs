//! Words: texts that can replace each other in YAML without changing its structure.
//!
//! A word is an IPv6 address, or a run of letters, digits, `.`, `_` and `-` that starts with a letter or a digit.

use std::net::Ipv6Addr;
use std::ops::Range;

const WORD_BYTES_MAX: usize = 256;

pub(super) fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-')
}

fn is_ipv6_byte(byte: u8) -> bool {
    byte.is_ascii_hexdigit() || byte == b':'
}

/// The word with which a text starts.
pub(super) fn first(text: &[u8]) -> Option<&str> {
    let run = |is_part: fn(u8) -> bool| {
        let length = text.iter().take_while(|it| is_part(**it)).count();
        std::str::from_utf8(&text[..length]).ok()
    };
    let is_address = |word: &&str| {
        word.contains(':')
            && !word.ends_with(':')
            && !text.get(word.len()).is_some_and(|it| is_word_byte(*it))
            && word.parse::<Ipv6Addr>().is_ok()
    };
    text.first().filter(|it| it.is_ascii_alphanumeric())?;
    let word = run(is_ipv6_byte).filter(is_address);
    word.or_else(|| run(is_word_byte))
        .filter(|it| it.len() <= WORD_BYTES_MAX)
}

/// The words of `one` in whose place `other` has another word. `None` if the texts differ in anything else, or in more
/// than `limit` words.
pub(super) fn differences(one: &str, other: &str, limit: usize) -> Option<Vec<Range<usize>>> {
    let (mut found, mut at) = (Vec::new(), 0);
    let (mut one, mut other) = (one.as_bytes(), other.as_bytes());
    while one != other {
        let same = one.iter().zip(other).take_while(|(a, b)| a == b).count();
        let start_of = |is_part: fn(u8) -> bool| {
            same - one[..same]
                .iter()
                .rev()
                .take_while(|it| is_part(**it))
                .count()
        };
        let words_from = |start: usize| {
            let lengths = [first(&one[start..])?.len(), first(&other[start..])?.len()];
            let is_whole = !one[..start].last().is_some_and(|it| is_word_byte(*it));
            let has_difference = lengths.iter().any(|it| start + it > same);
            (is_whole && has_difference).then_some((start, lengths))
        };
        let (start, lengths) =
            words_from(start_of(is_ipv6_byte)).or_else(|| words_from(start_of(is_word_byte)))?;
        if found.len() == limit {
            return None;
        }
        found.push(at + start..at + start + lengths[0]);
        at += start + lengths[0];
        (one, other) = (&one[start + lengths[0]..], &other[start + lengths[1]..]);
    }
    Some(found)
}

/// Whether YAML reads this text as a string when it has no quotes. In doubt, false.
pub(super) fn is_plain_string(text: &str) -> bool {
    let unsigned = text.trim_start_matches(['+', '-']);
    let is_keyword = ["null", "true", "false", "inf", "infinity", "nan"]
        .iter()
        .any(|it| it.eq_ignore_ascii_case(unsigned.trim_start_matches('.')));
    let has_base = matches!(
        unsigned.as_bytes(),
        [b'0', b'x' | b'X' | b'o' | b'O' | b'b' | b'B', ..]
    );
    let count = |byte| text.bytes().filter(|it| *it == byte).count();
    let is_decimal = text
        .bytes()
        .all(|it| it.is_ascii_digit() || b"._eE+-".contains(&it))
        && count(b'.') <= 1;
    // A UUID can start like a number in any base.
    count(b'-') > 2 || !(is_keyword || has_base || is_decimal)
}
