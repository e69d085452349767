//! Whether two operators may be one person.
//!
//! An operator who creates or rotates a token sees its secret, and can act under its name. So can the earlier issuers of
//! that operator's own token.

use fleet::governance::grants::{is_same_person, is_signed_in, person, token_of};
use proto::store::{Rotation, Token};
use proto::token::{OPERATOR, SCOPED_OPERATOR};

use super::{Documents, tokens};

/// Operators whose rotation of one token is remembered.
const ROTATIONS_MAX: usize = 16;

/// What token records show about two operators. Each text is a clause that says why.
#[derive(Debug, PartialEq, Eq)]
pub enum Relation {
    /// Nothing connects them.
    Distinct,
    /// They count as two, but one person could hold both credentials.
    Unproven(String),
    /// They count as one.
    Same(String),
}

/// Records that `actor` has seen a secret of the token.
pub fn note_rotation(token: &mut Token, actor: &str, now_ms: u64) {
    if token.rotations.iter().all(|known| known.by != actor) {
        token.rotations.push(Rotation {
            by: actor.to_owned(),
            at_ms: now_ms,
        });
    }
    let excess = token.rotations.len().saturating_sub(ROTATIONS_MAX);
    token.rotations.drain(..excess);
}

fn token<'d>(documents: &'d Documents, actor: &str) -> Option<&'d Token> {
    let token = &*documents.tokens.get(token_of(actor)?)?.value;
    [OPERATOR, SCOPED_OPERATOR]
        .contains(&token.kind.as_str())
        .then_some(token)
}

/// The direct and indirect issuers of `actor`'s token up to `at_ms`, nearest first, each with the time of issue.
fn issuers<'d>(documents: &'d Documents, actor: &'d str, at_ms: u64) -> Vec<(&'d str, u64)> {
    let mut found = vec![(actor, at_ms)];
    let mut next = 0;
    while let Some(&(holder, until_ms)) = found.get(next) {
        next += 1;
        let Some(token) = token(documents, holder) else {
            continue;
        };
        let rotations = token.rotations.iter().map(|it| (it.by.as_str(), it.at_ms));
        for issue in std::iter::once((token.created_by.as_str(), token.created_ms)).chain(rotations)
        {
            if issue.1 <= until_ms && !is_same_token(issue.0, holder) && !found.contains(&issue) {
                found.push(issue);
            }
        }
    }
    found.split_off(1)
}

fn is_same_token(one: &str, other: &str) -> bool {
    token_of(one) == token_of(other)
}

/// Whether this issuer is the first admin token, or stands in for it because the tokens above it are no longer valid. It
/// has to issue the tokens of different people, since there is no other issuer.
fn is_root(documents: &Documents, (issuer, at_ms): (&str, u64), now_ms: u64) -> bool {
    let is_valid = |actor| token(documents, actor).is_some_and(|it| tokens::is_valid(it, now_ms));
    let above = issuers(documents, issuer, at_ms);
    !is_signed_in(issuer) && !above.iter().any(|(actor, _)| is_valid(*actor))
}

/// Compares two actors by their persons and by who issued their tokens.
pub fn relation(documents: &Documents, one: &str, other: &str, now_ms: u64) -> Relation {
    if is_same_person(one, other) {
        return Relation::Same(format!("both are {}", person(one)));
    }
    let [of_one, of_other] = [one, other].map(|actor| issuers(documents, actor, u64::MAX));
    let among = |issuers: &[(&str, u64)], actor: &str| {
        issuers.iter().any(|(it, _)| is_same_person(it, actor))
    };
    for (issuers, issued, issuer) in [(&of_one, one, other), (&of_other, other, one)] {
        if among(issuers, issuer) {
            return Relation::Same(format!("the token of {issued} goes back to {issuer}"));
        }
    }
    let both = |issuer| format!("the tokens of {one} and {other} go back to {issuer}");
    let common = || of_one.iter().filter(|(issuer, _)| among(&of_other, issuer));
    if let Some((issuer, _)) = common().find(|issuer| !is_root(documents, **issuer, now_ms)) {
        return Relation::Same(both(issuer));
    }
    if let Some((issuer, _)) = common().next() {
        return Relation::Unproven(both(issuer));
    }
    let issuers = of_one.iter().chain(&of_other).map(|(issuer, _)| *issuer);
    let mut holders = [one, other].into_iter().chain(issuers);
    match holders.find(|actor| !is_signed_in(actor) && token(documents, actor).is_some()) {
        Some(name) => Relation::Unproven(format!("token {name} belongs to no signed-in person")),
        None => Relation::Distinct,
    }
}

/// Whether the two count as one operator.
pub fn is_one_operator(documents: &Documents, one: &str, other: &str, now_ms: u64) -> bool {
    matches!(relation(documents, one, other, now_ms), Relation::Same(_))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::table;

    /// Tokens as (name, creator), created a millisecond apart.
    fn documents(tokens: &[(&str, &str)], change: impl Fn(&mut Token)) -> Documents {
        let mut documents = Documents::default();
        for (created_ms, (name, created_by)) in (1..).zip(tokens) {
            let mut token = Token {
                name: (*name).to_owned(),
                kind: OPERATOR.to_owned(),
                created_by: (*created_by).to_owned(),
                created_ms,
                ..Token::default()
            };
            change(&mut token);
            let bytes = prost::Message::encode_to_vec(&token);
            documents.take(table::TOKEN, name.as_bytes(), Some((1, bytes)));
        }
        documents
    }

    const TOKENS: [(&str, &str); 8] = [
        ("first", "muster serve"),
        ("ann", "first"),
        ("bob", "first"),
        ("x", "ann"),
        ("y", "ann"),
        ("z", "x"),
        ("laptop", "corp:eve"),
        ("desk", "corp:fay"),
    ];

    /// The verdict, which must not depend on the order.
    fn verdict(documents: &Documents, one: &str, other: &str) -> &'static str {
        let [forth, back] = [(one, other), (other, one)].map(|(one, other)| {
            match relation(documents, one, other, 100) {
                Relation::Distinct => "distinct",
                Relation::Unproven(_) => "unproven",
                Relation::Same(_) => "same",
            }
        });
        assert_eq!(forth, back, "{one} and {other}");
        forth
    }

    #[test]
    fn tokens_count_as_their_issuer_except_for_siblings_from_the_first_admin() {
        let documents = documents(&TOKENS, |_| {});
        for (one, other, expected) in [
            ("ann", "x", "same"),
            ("ann", "z", "same"),
            ("first", "z", "same"),
            ("y", "z", "same"),
            ("ann", "bob", "unproven"),
            ("z", "bob", "unproven"),
            ("corp:eve", "first", "unproven"),
            ("corp:eve via laptop", "corp:fay via desk", "distinct"),
            ("no-token", "neither", "distinct"),
        ] {
            assert_eq!(
                verdict(&documents, one, other),
                expected,
                "{one} and {other}"
            );
        }
    }

    #[test]
    fn an_admin_stands_in_for_the_revoked_first_admin() {
        let documents = documents(&TOKENS, |token| {
            token.revoked_ms = u64::from(token.name == "first");
        });
        assert_eq!(verdict(&documents, "x", "y"), "unproven");
        assert_eq!(verdict(&documents, "ann", "y"), "same");
    }

    #[test]
    fn a_rotation_gives_the_token_but_not_those_that_it_issued_earlier() {
        let rotated = |name: &str, by: &str| {
            documents(&TOKENS, |token| {
                if token.name == name {
                    note_rotation(token, by, 50);
                }
            })
        };
        assert_eq!(verdict(&rotated("bob", "ann"), "ann", "bob"), "same");
        assert_eq!(verdict(&rotated("x", "x"), "ann", "x"), "same");
        assert_eq!(verdict(&rotated("first", "ann"), "ann", "bob"), "unproven");
        let laptop = rotated("laptop", "ann");
        assert_eq!(verdict(&laptop, "ann", "corp:eve via laptop"), "same");
        assert_eq!(
            verdict(&laptop, "corp:fay", "corp:eve via laptop"),
            "unproven"
        );
    }
}
