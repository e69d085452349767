//! The output of `muster status`.

use proto::api::{self, ClaimLevel, ClaimSubject};

use crate::render::text::{clean, shell_quote};
use crate::render::{Style, Tone};

/// Of one answer, except with `-o wide`.
const CLAIMS_SHOWN: usize = 5;

pub fn questions(status: &api::FleetStatus) -> [(&'static str, &[api::Claim]); 4] {
    [
        ("What runs?", &status.running),
        ("Is data flowing?", &status.flowing),
        ("Is it protected?", &status.protection),
        ("What is changing?", &status.changing),
    ]
}

pub fn answers(status: &api::FleetStatus, style: &Style) -> String {
    let mut text = String::new();
    for (question, claims) in questions(status) {
        text += &format!("{}\n", style.paint(Tone::Title, question));

        let shown = style.limit(CLAIMS_SHOWN);
        for claim in claims.iter().take(shown) {
            text += &line(claim, style);
        }
        if claims.len() > shown {
            text += &format!(
                "  {:9}{} more; -o wide shows all\n",
                "",
                claims.len() - shown
            );
        }
    }
    text
}

fn line(claim: &api::Claim, style: &Style) -> String {
    let level = match claim.level() {
        ClaimLevel::Error => "error",
        ClaimLevel::Warning | ClaimLevel::Unspecified => "warning",
        ClaimLevel::Info => "info",
        ClaimLevel::Ok => "ok",
        ClaimLevel::Remark => "",
    };
    let mut line = format!(
        "  {}{}",
        style.paint(tone(claim), &format!("{level:9}")),
        clean(&claim.summary)
    );

    if let Some(command) = command(claim).filter(|_| claim.level() < ClaimLevel::Ok) {
        line += &style.paint(Tone::Quiet, &format!("  (muster {})", clean(&command)));
    }
    line + "\n"
}

pub fn tone(claim: &api::Claim) -> Tone {
    match claim.level() {
        ClaimLevel::Error => Tone::Bad,
        ClaimLevel::Warning => Tone::InProgress,
        ClaimLevel::Ok => Tone::Good,
        _ => Tone::Quiet,
    }
}

/// The command that shows the details.
fn command(claim: &api::Claim) -> Option<String> {
    let command = match claim.subject() {
        ClaimSubject::Unspecified => return None,
        ClaimSubject::Agents if claim.state.is_empty() => "agents list",
        ClaimSubject::Agents => {
            return Some(format!("agents list --state {}", shell_quote(&claim.state)));
        }
        ClaimSubject::Rollouts if claim.rollout.is_empty() => "rollout list",
        ClaimSubject::Rollouts => {
            return Some(format!("rollout get {}", shell_quote(&claim.rollout)));
        }
        ClaimSubject::Connect => "supervisor-config --help",
        ClaimSubject::Cluster => "cluster status",
        ClaimSubject::Coverage => "coverage",
        ClaimSubject::Defaults => "families update-defaults",
        ClaimSubject::Usage | ClaimSubject::Flows => "flows",
        ClaimSubject::Leaks => "leaks",
        ClaimSubject::Compliance => "compliance",
    };
    Some(command.to_owned())
}
