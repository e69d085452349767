//! The output of `muster tokens`.

use proto::api;
use proto::enums::words;

use crate::render::table::table;
use crate::render::text::{clean, key_values, or_dash, timestamp};
use crate::render::{Style, Tone};

pub fn tokens(response: &api::ListTokensResponse, style: &Style) -> String {
    if response.tokens.is_empty() {
        return "no tokens; `muster tokens create NAME` creates one\n".to_owned();
    }
    table(
        &[
            "NAME",
            "KIND",
            "ROLE",
            "LABELS",
            "ACCEPTED BY",
            "STATE",
            "EXPIRES",
            "AGE",
            "BY",
        ],
        response.tokens.iter().map(|token| {
            let (tone, state) = token_state(token, style);
            let role = match token.operator_role() {
                api::OperatorRole::Unspecified => "-".to_owned(),
                role => words(role),
            };
            vec![
                clean(&token.name).into(),
                clean(&token.kind).into(),
                match token.team.as_str() {
                    "" => role.into(),
                    team => clean(&format!("{role}@{team}")).into(),
                },
                key_values(&token.labels).into(),
                or_dash(&token.accepted_by.join(",")).into(),
                style.cell(tone, &state),
                timestamp(token.expires_ms).into(),
                style.age(token.created_ms).into(),
                or_dash(&token.created_by).into(),
            ]
        }),
    )
}

pub fn accepted(token: &api::Token) -> String {
    let name = clean(&token.name);
    match clean(&token.accepted_by.join(", ")) {
        roles if roles.is_empty() => format!("no role accepts token {name}"),
        roles => format!("token {name} is accepted by {roles}"),
    }
}

/// The notice that `tokens rotate` prints along with the new secret.
pub fn rotated(token: &api::Token) -> String {
    let new = match token.expires_ms {
        0 => "does not expire".to_owned(),
        end => format!("expires at {}", timestamp(end)),
    };
    let old = match token.overlap_until_ms {
        0 => "no longer works".to_owned(),
        end => format!("works until {}", timestamp(end)),
    };
    format!(
        "token {} rotated; the new secret {new}, and the old one {old}",
        clean(&token.name)
    )
}

fn token_state(token: &api::Token, style: &Style) -> (Tone, String) {
    if token.revoked_ms != 0 {
        (
            Tone::Quiet,
            format!("revoked {} ago", style.age(token.revoked_ms)),
        )
    } else if token.expires_ms != 0 && token.expires_ms <= style.now_ms {
        (Tone::Quiet, "expired".to_owned())
    } else if token.overlap_until_ms != 0 {
        (
            Tone::Good,
            format!(
                "valid (old secret until {})",
                timestamp(token.overlap_until_ms)
            ),
        )
    } else {
        (Tone::Good, "valid".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_valid_expired_or_revoked() {
        let style = Style::at(100_000);
        let token = |expires_ms, revoked_ms| api::Token {
            expires_ms,
            revoked_ms,
            ..Default::default()
        };
        assert_eq!(token_state(&token(0, 0), &style).1, "valid");
        assert_eq!(token_state(&token(100_000, 0), &style).1, "expired");
        assert_eq!(token_state(&token(0, 40_000), &style).1, "revoked 1m ago");
    }
}
