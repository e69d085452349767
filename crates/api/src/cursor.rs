//! Page tokens. A token holds the position of a page's last item, and is valid only for the query that produced it.
//!
//! The position is a key, not an offset, so inserts and deletes between two pages cause no repeats or gaps.

use primitives::digest::Digest;
use prost::Message;
use tonic::Status;

use super::details;

pub(super) const PAGE_MAX: usize = 1000;
const PAGE_DEFAULT: usize = 100;

/// A token starts with this many bytes of its query's hash.
const QUERY_BYTES: usize = 8;

/// Where a page ended. Each list uses the fields that it needs.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Position {
    #[prost(uint64, repeated, tag = "1")]
    pub numbers: Vec<u64>,
    #[prost(string, optional, tag = "2")]
    pub text: Option<String>,
    #[prost(bytes = "vec", tag = "3")]
    pub uid: Vec<u8>,
}

/// Encodes and decodes the page tokens of one query.
pub(super) struct Cursor(Digest);

impl Cursor {
    /// `query` is the list's name, followed by its filters.
    pub(super) fn new(query: &[&str]) -> Self {
        let parts: Vec<&[u8]> = query.iter().map(|part| part.as_bytes()).collect();
        Cursor(Digest::of("muster.cursor.v1", &parts))
    }

    fn prefix(&self) -> &[u8] {
        &self.0.as_bytes()[..QUERY_BYTES]
    }

    pub(super) fn token(&self, position: &Position) -> String {
        hex::encode([self.prefix(), &position.encode_to_vec()].concat())
    }

    /// Returns `None` for an empty token, which asks for the first page.
    pub(super) fn position(&self, token: &str) -> Result<Option<Position>, Status> {
        if token.is_empty() {
            return Ok(None);
        }
        let bytes = hex::decode(token).unwrap_or_default();
        let position = bytes
            .strip_prefix(self.prefix())
            .and_then(|rest| Position::decode(rest).ok());
        position.map(Some).ok_or_else(|| invalid(token))
    }

    /// Returns one page of `items` and the next token. `items` must be sorted by `key`. A size of 0 means no limit.
    pub(super) fn page<T>(
        &self,
        items: impl IntoIterator<Item = T>,
        key: impl Fn(&T) -> String,
        descending: bool,
        (size, token): (u32, &str),
    ) -> Result<(Vec<T>, String), Status> {
        let size = match size as usize {
            0 => usize::MAX,
            size => size.min(PAGE_MAX),
        };
        self.take(items, key, descending, (size, token))
    }

    /// As [`Cursor::page`], but uses the size as given.
    pub(super) fn take<T>(
        &self,
        items: impl IntoIterator<Item = T>,
        key: impl Fn(&T) -> String,
        descending: bool,
        (size, token): (usize, &str),
    ) -> Result<(Vec<T>, String), Status> {
        let after = self.position(token)?.and_then(|position| position.text);
        let is_listed = |item: &T| {
            after.as_ref().is_some_and(|after| match descending {
                true => key(item) >= *after,
                false => key(item) <= *after,
            })
        };
        let mut rest = items.into_iter().skip_while(is_listed);
        let page: Vec<T> = rest.by_ref().take(size).collect();
        let next = rest.next().and(page.last()).map(|last| {
            self.token(&Position {
                text: Some(key(last)),
                ..Position::default()
            })
        });
        Ok((page, next.unwrap_or_default()))
    }
}

/// Applies the default and the maximum to a requested page size.
pub(super) fn page_size(requested: u32) -> usize {
    match requested as usize {
        0 => PAGE_DEFAULT,
        size => size.min(PAGE_MAX),
    }
}
pub(super) fn invalid(token: &str) -> Status {
    let message =
        format!("page_token `{token}` is not valid for this server: omit it to get the first page");
    details::bad_field("page_token", "INVALID_PAGE_TOKEN", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(items: &str, descending: bool, token: &str) -> (String, String) {
        let page =
            Cursor::new(&["letters"]).page(items.chars(), char::to_string, descending, (2, token));
        let (page, next) = page.unwrap();
        (page.into_iter().collect(), next)
    }

    #[test]
    fn changes_between_pages_neither_repeat_nor_hide_items() {
        let (first, next) = page("bdfh", false, "");
        assert_eq!(first, "bd");
        assert_eq!(
            page("abcfh", false, &next),
            ("fh".to_owned(), String::new())
        );
        let (first, next) = page("hfdb", true, "");
        assert_eq!(first, "hf");
        assert_eq!(page("zyhdba", true, &next).0, "db");
    }

    #[test]
    fn a_token_is_refused_by_another_query() {
        let (_, token) = page("abc", false, "");
        assert!(Cursor::new(&["letters", "other"]).position(&token).is_err());
        assert!(Cursor::new(&["letters"]).position("20").is_err());
    }
}
