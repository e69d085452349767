//! The rules that judge one agent by one overlay or policy. The first that applies decides.

use std::collections::BTreeSet;

use otelconfig::gaps::{Situation, Verdict, cause};

use super::{Judgement, Standing};

/// What is known about an agent.
#[derive(Clone, Copy)]
pub struct Agent<'a> {
    /// It is an SDK, or has carried out an order to stop.
    pub has_no_collector: bool,
    /// It is a Supervisor that has nothing to run.
    pub is_idle: bool,
    pub is_selected: bool,
    /// On its stored effective config, which is redacted.
    pub config: &'a Verdict,
    /// The overlay in the config that it has applied.
    pub sent: Option<Sent>,
    pub agreement: Agreement,
    pub masking: Masking,
    /// The index of the exception that covers it.
    pub exception: Option<usize>,
    /// Called only for an agent that breaks the rule, because it is slow.
    pub situation: &'a dyn Fn() -> Situation,
}

#[derive(Clone, Copy, Debug)]
pub struct Sent {
    pub version: u64,
    /// It is neither stable nor being rolled out.
    pub is_outdated: bool,
}

/// How an effective config compared with the agent's delivery, before it was redacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    Agrees,
    /// The agent has not reported a config since its last offer.
    Pending,
    /// They differ, or it has no delivery.
    None,
}

/// Whether an agent must mask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Masking {
    /// The rule does not mask, or has yet to reach the agent's family.
    NotDue,
    Due,
}

type Rule = fn(&Agent<'_>) -> Option<Standing>;

const RULES: [Rule; 8] = [
    without_a_collector,
    outside_the_scope,
    exports_nothing,
    config_is_unknown,
    runs_an_outdated_version,
    differs_only_by_redaction,
    is_between_two_configs,
    breaks_the_rule,
];

pub fn judge(agent: &Agent<'_>) -> Judgement {
    Judgement {
        standing: RULES
            .iter()
            .find_map(|rule| rule(agent))
            .unwrap_or(Standing::Follows),
        masking: agent.masking,
        exception: agent.exception,
    }
}

fn without_a_collector(agent: &Agent<'_>) -> Option<Standing> {
    agent.has_no_collector.then_some(Standing::NoCollector)
}

fn outside_the_scope(agent: &Agent<'_>) -> Option<Standing> {
    (!agent.is_selected).then_some(Standing::NotSelected)
}

fn exports_nothing(agent: &Agent<'_>) -> Option<Standing> {
    (agent.is_idle || *agent.config == Verdict::Unaffected).then_some(Standing::ExportsNothing)
}

fn config_is_unknown(agent: &Agent<'_>) -> Option<Standing> {
    matches!(agent.config, Verdict::Unknown(_))
        .then(|| Standing::Unknown(agent.config.detail().to_owned()))
}

/// A comparison cannot tell a setting that only the old version had from a default.
fn runs_an_outdated_version(agent: &Agent<'_>) -> Option<Standing> {
    let sent = agent
        .sent
        .filter(|it| it.is_outdated && agent.config.is_met())?;
    Some(lacks(
        agent,
        format!("it runs version {} of the overlay", sent.version),
    ))
}

/// A pattern can look like a secret, and is then hidden in the stored config.
fn differs_only_by_redaction(agent: &Agent<'_>) -> Option<Standing> {
    (may_be_redacted(agent) && agent.agreement == Agreement::Agrees).then_some(Standing::Follows)
}

fn is_between_two_configs(agent: &Agent<'_>) -> Option<Standing> {
    (may_be_redacted(agent) && agent.agreement == Agreement::Pending)
        .then(|| Standing::Unknown("it has not reported its new config yet".to_owned()))
}

fn breaks_the_rule(agent: &Agent<'_>) -> Option<Standing> {
    (!agent.config.is_met()).then(|| lacks(agent, agent.config.detail().to_owned()))
}

fn may_be_redacted(agent: &Agent<'_>) -> bool {
    matches!(agent.config, Verdict::Altered(_)) && agent.sent.is_some_and(|it| !it.is_outdated)
}

fn lacks(agent: &Agent<'_>, detail: String) -> Standing {
    Standing::Lacks(cause((agent.situation)()), detail)
}

/// Whether a config has a counter, by the verdict on that. The counter's patterns can be redacted too.
pub fn has_counter(verdict: &Verdict, agreement: Agreement) -> bool {
    verdict.is_met() || matches!(verdict, Verdict::Altered(_)) && agreement != Agreement::None
}

/// How an agent will stand after an overlay's rollout. `closes` tells the breaches that its new config ends. It is `None`
/// for an agent that gets no config.
pub fn foresee(
    config: &Verdict,
    closes: Option<&BTreeSet<String>>,
    situation: Situation,
) -> Standing {
    let remaining = match (config, closes) {
        (Verdict::Altered(_) | Verdict::Broken(_), Some(closes)) => {
            let open = config.breaches().iter().find(|it| !closes.contains(*it));
            &open.map_or(Verdict::Met, |it| Verdict::Broken(vec![it.clone()]))
        }
        _ => config,
    };
    judge(&Agent {
        has_no_collector: false,
        is_idle: false,
        is_selected: true,
        config: remaining,
        sent: None,
        agreement: Agreement::None,
        masking: Masking::Due,
        exception: None,
        situation: &|| situation,
    })
    .standing
}
