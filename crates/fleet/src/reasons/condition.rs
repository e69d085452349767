use super::clause;
use crate::desired_state::Condition;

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
    #[error("losing data: {name} has failed or stalled for {limit} intervals or more")]
    LosingData {
        name: String,
        limit: u64,
        /// Set only while the data waits on disk. Clients then show it in place of the released sentence.
        detail: String,
    },
    #[error("backlog: {detail}")]
    Backlogged { name: String, detail: String },
    #[error("source stopped: {detail}")]
    SourceStopped { name: String, detail: String },
}

impl AgentCondition {
    /// `name` is the exporter or receiver that fails.
    pub fn undelivered(name: String, limit: u64, is_on_disk: bool) -> Self {
        let detail = match is_on_disk {
            true => format!(
                "{name} sends nothing, and its records wait on disk while the queue has room"
            ),
            false => String::new(),
        };
        Self::LosingData {
            name,
            limit,
            detail,
        }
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
                family: format!("{family}/{role}, {}", otelconfig::variables::row_name(&key)),
            },
            Condition::AddonsChanged {
                family,
                role,
                addons,
            } => Self::OwnerChanging {
                family: format!(
                    "{family}/{role} with {}",
                    otelconfig::addon::describe(&addons)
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
