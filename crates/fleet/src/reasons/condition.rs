use super::clause;
use crate::desired_state::Condition;
use crate::usage::status::{State, Trouble};

/// Something about an agent that an operator should know. Each sentence starts with the condition's name as a filter
/// of `ListAgents`, which released clients match.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, thiserror::Error)]
pub enum AgentCondition {
    #[error(
        "shadowed: family {family} also selects this agent, but another has a higher precedence"
    )]
    Shadowed { family: String },
    #[error("owner changing: claimed by {}", if family.is_empty() { "no family" } else { family })]
    OwnerChanging { family: String },
    #[error("ambiguous role: matches {name} of {family}")]
    AmbiguousRole { family: String, name: String },
    #[error("late: joined while rollout {name} was open")]
    Late { name: String },
    #[error("relabelled: no longer matches its role in rollout {name}")]
    Relabelled { name: String },
    #[error("left behind: a replaced rollout or an ended pin left it on another revision, until the next rollout of {family}{}", clause(revision, format!(" or a return to r{revision}")))]
    LeftBehind { family: String, revision: u64 },
    #[error("lacks components: {detail}, which family {family} needs; upgrade it")]
    LacksComponents { family: String, detail: String },
    #[error("duplicate uid")]
    DuplicateUid,
    #[error("unverifiable: it does not report whether it applied a config")]
    Unverifiable,
    #[error("many collectors: this is an opamp-bridge, not a single collector")]
    ManyCollectors,
    #[error("restart loop: its collector keeps restarting")]
    Restarting,
    #[error("restored: it gets no config until it has reported its full state")]
    AwaitingReport,
    #[error(
        "conflict: it runs {name}, which is not the last config in the backup, and keeps it until it is retried"
    )]
    Conflict { name: String },
    #[error("excluded from rollout {name}: {detail}")]
    Excluded { name: String, detail: String },
    #[error("config withheld: {detail}")]
    ConfigWithheld { detail: String },
    #[error("local config: the host adds {detail}")]
    LocalConfig { detail: String },
    #[error(
        "too many attributes: {limit} were kept and {dropped} dropped; selectors cannot match the dropped ones"
    )]
    TooManyAttributes { limit: u64, dropped: u64 },
    #[error("unvalidated version: no agent ran this build when revision {revision} was validated")]
    UnvalidatedVersion { revision: u64 },
    #[error("upgrading: the package of collector {name} is {detail}")]
    Upgrading { name: String, detail: String },
    #[error("not upgraded: its role names collector {name}, but {detail}")]
    NotUpgraded { name: String, detail: String },
    #[error("losing data: {summary}")]
    LosingData {
        name: String,
        /// Set only while the data waits on disk. Clients of 0.5.0 then show it in place of the sentence.
        detail: String,
        #[serde(skip)]
        summary: String,
    },
    #[error("backlog: {detail}")]
    Backlogged { name: String, detail: String },
    #[error("source stopped: {detail}")]
    SourceStopped { name: String, detail: String },
    #[error(
        "no counts: its own metrics do not arrive, so nothing checks its records for overlay {name}"
    )]
    NoCounts { name: String },
    #[error(
        "token not accepted: it gets no config until role {detail} of family {family} accepts token {name}"
    )]
    TokenNotAccepted {
        family: String,
        name: String,
        detail: String,
    },
    #[error(
        "tied: families {name} select it with the same precedence; give one a higher `precedence`, or narrow a selector"
    )]
    Tied { name: String },
}

/// A filter of `ListAgents` that finds agents by their delivery status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryFilter {
    LosingData,
    Backlog,
    SourceStopped,
}

impl DeliveryFilter {
    pub const ALL: [Self; 3] = [Self::LosingData, Self::Backlog, Self::SourceStopped];

    pub fn name(self) -> &'static str {
        match self {
            Self::LosingData => "losing data",
            Self::Backlog => State::Backlog.name(),
            Self::SourceStopped => State::SourceStopped.name(),
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    /// The first that covers it, which for a stalled exporter is not the only one.
    pub fn of(trouble: &Trouble) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.covers(trouble))
    }

    pub fn finds(self, troubles: &[Trouble]) -> bool {
        troubles.iter().any(|it| self.covers(it))
    }

    fn covers(self, trouble: &Trouble) -> bool {
        match self {
            Self::LosingData => trouble.is_failing(),
            Self::Backlog => trouble.state == State::Backlog,
            Self::SourceStopped => trouble.state == State::SourceStopped,
        }
    }
}

impl AgentCondition {
    /// One for the worst trouble of each kind. `troubles` has the worst first.
    pub fn of_troubles(troubles: &[Trouble]) -> Vec<Self> {
        let of_kind = |kind: DeliveryFilter| {
            let worst = troubles
                .iter()
                .find(|it| DeliveryFilter::of(it) == Some(kind))?;
            let (name, detail) = (worst.component(), worst.to_string());
            Some(match kind {
                DeliveryFilter::LosingData => Self::LosingData {
                    name,
                    summary: detail.clone(),
                    detail: if worst.is_on_disk {
                        detail
                    } else {
                        String::new()
                    },
                },
                DeliveryFilter::Backlog => Self::Backlogged { name, detail },
                DeliveryFilter::SourceStopped => Self::SourceStopped { name, detail },
            })
        };
        DeliveryFilter::ALL
            .into_iter()
            .filter_map(of_kind)
            .collect()
    }
}

impl From<Condition> for AgentCondition {
    fn from(condition: Condition) -> Self {
        match condition {
            Condition::Shadowed { family } => Self::Shadowed { family },
            Condition::OwnerChanging { claimed_by } => {
                let family = claimed_by.unwrap_or_default();
                Self::OwnerChanging { family }
            }
            Condition::AmbiguousRole { family, roles } => {
                let name = roles.join(" and ");
                Self::AmbiguousRole { family, name }
            }
            Condition::TokenNotAccepted {
                family,
                role,
                token,
            } => Self::TokenNotAccepted {
                family,
                name: token,
                detail: role,
            },
            Condition::Tied { families } => Self::Tied {
                name: families.join(" and "),
            },
            Condition::Late { rollout } => Self::Late { name: rollout },
            Condition::Relabelled { rollout } => Self::Relabelled { name: rollout },
            Condition::LeftBehind { family, stable } => {
                let revision = stable.map_or(0, |stable| stable.0);
                Self::LeftBehind { family, revision }
            }
            Condition::LacksComponents { family, components } => Self::LacksComponents {
                family,
                detail: components,
            },
            Condition::KeyChanged { family, role, key } => Self::OwnerChanging {
                family: format!(
                    "{family}/{role}, {}",
                    otelconfig::add::variables::row_name(&key)
                ),
            },
            Condition::AddonsChanged {
                family,
                role,
                addons,
            } => Self::OwnerChanging {
                family: format!(
                    "{family}/{role} with {}",
                    otelconfig::add::addon::describe(&addons)
                ),
            },
            Condition::NoRow { family, by, key } => {
                let detail = match key {
                    Some(key) => {
                        format!("family {family} has no row for {by} `{key}`, and no default")
                    }
                    None => format!("it has no {by}, and family {family} has no default row"),
                };
                Self::ConfigWithheld { detail }
            }
        }
    }
}
