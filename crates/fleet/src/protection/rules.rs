//! The rules that judge one agent by one overlay or policy. The first that applies decides.

use std::collections::BTreeSet;

use otelconfig::judge::gaps::{Cause, Situation, Verdict, cause};

/// How an agent's effective config stands to a rule. The texts are for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Compliance {
    NoCollector,
    NotSelected,
    /// The rule concerns none of its pipelines.
    ExportsNothing,
    Follows,
    Unknown(String),
    Lacks(Cause, String),
}

impl Compliance {
    /// Its cause and detail, as reports and previews list it.
    pub fn gap(&self) -> Option<(Cause, &str)> {
        match self {
            Compliance::Unknown(detail) => Some((Cause::UnknownConfig, detail)),
            Compliance::Lacks(cause, detail) => Some((*cause, detail)),
            _ => None,
        }
    }
}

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

type Rule = fn(&Agent<'_>) -> Option<Compliance>;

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

pub fn judge(agent: &Agent<'_>) -> Compliance {
    let decided = RULES.iter().find_map(|rule| rule(agent));
    decided.unwrap_or(Compliance::Follows)
}

fn without_a_collector(agent: &Agent<'_>) -> Option<Compliance> {
    agent.has_no_collector.then_some(Compliance::NoCollector)
}

fn outside_the_scope(agent: &Agent<'_>) -> Option<Compliance> {
    (!agent.is_selected).then_some(Compliance::NotSelected)
}

fn exports_nothing(agent: &Agent<'_>) -> Option<Compliance> {
    (agent.is_idle || *agent.config == Verdict::Unaffected).then_some(Compliance::ExportsNothing)
}

fn config_is_unknown(agent: &Agent<'_>) -> Option<Compliance> {
    matches!(agent.config, Verdict::Unknown(_))
        .then(|| Compliance::Unknown(agent.config.detail().to_owned()))
}

/// A comparison cannot tell a setting that only the old version had from a default.
fn runs_an_outdated_version(agent: &Agent<'_>) -> Option<Compliance> {
    let sent = agent
        .sent
        .filter(|it| it.is_outdated && agent.config.is_met())?;
    Some(lacks(
        agent,
        format!("it runs version {} of the overlay", sent.version),
    ))
}

/// A pattern can look like a secret, and is then hidden in the stored config.
fn differs_only_by_redaction(agent: &Agent<'_>) -> Option<Compliance> {
    (may_be_redacted(agent) && agent.agreement == Agreement::Agrees).then_some(Compliance::Follows)
}

fn is_between_two_configs(agent: &Agent<'_>) -> Option<Compliance> {
    (may_be_redacted(agent) && agent.agreement == Agreement::Pending)
        .then(|| Compliance::Unknown("it has not reported its new config yet".to_owned()))
}

fn breaks_the_rule(agent: &Agent<'_>) -> Option<Compliance> {
    (!agent.config.is_met()).then(|| lacks(agent, agent.config.detail().to_owned()))
}

fn may_be_redacted(agent: &Agent<'_>) -> bool {
    matches!(agent.config, Verdict::Altered(_)) && agent.sent.is_some_and(|it| !it.is_outdated)
}

fn lacks(agent: &Agent<'_>, detail: String) -> Compliance {
    Compliance::Lacks(cause((agent.situation)()), detail)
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
) -> Compliance {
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
        situation: &|| situation,
    })
}
