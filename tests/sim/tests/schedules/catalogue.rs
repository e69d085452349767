//! What a schedule draws from. `tests/interop/truth/schedules.rs` performs the same operations on real collectors.

#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    /// Afterwards every config still masks, and no evidence is lost.
    Harmless,
    MayExpose,
}

pub struct Operation {
    name: &'static str,
    effect: Effect,
    /// The API's calls that it stands for. Empty for what happens outside Muster.
    pub calls: &'static str,
}

const fn harmless(name: &'static str, calls: &'static str) -> Operation {
    Operation {
        name,
        effect: Effect::Harmless,
        calls,
    }
}

const fn may_expose(name: &'static str, calls: &'static str) -> Operation {
    Operation {
        name,
        effect: Effect::MayExpose,
        calls,
    }
}

pub const OPERATIONS: [Operation; 38] = [
    harmless("release", "Apply StartRollout"),
    harmless("hold a release", "Apply StartRollout"),
    harmless("release a typo", "Apply StartRollout"),
    harmless("go back", "StartRollout"),
    harmless("promote", "PromoteRollout"),
    harmless("pause", "PauseRollout"),
    harmless("resume", "ResumeRollout"),
    harmless("halt", "HaltRollout"),
    harmless("roll back", "RollbackRollout"),
    harmless("undo", "UndoRollout"),
    harmless("freeze", "SetFreeze"),
    harmless("thaw", "EndFreeze"),
    harmless("unpin", "RemovePin"),
    harmless("restart", "RestartAgents"),
    harmless("retry", "RetryAgents"),
    harmless("stop the collector", "StopCollectors"),
    harmless("start the collector", "StopCollectors"),
    harmless("move to another family", "LabelAgents ResolveOwner"),
    may_expose("allow a key", "Apply StartRollout"),
    may_expose("add a pattern", "Apply StartRollout"),
    may_expose("exclude a family", "Apply StartRollout"),
    may_expose("skip a family", "SkipFamilies"),
    may_expose("release a debug log", "Apply StartRollout"),
    may_expose("return to the baseline", "StartRollout"),
    may_expose("pin", "SetPin"),
    may_expose("forget", "ForgetAgent ForgetAgents"),
    may_expose("deactivate", "DeactivateFamily"),
    may_expose("delete", "DeleteFamily"),
    harmless("reboot", ""),
    harmless("replace a pod", ""),
    harmless("cut a link", ""),
    harmless("mend a link", ""),
    harmless("restart Muster", ""),
    may_expose("add a local pipeline", ""),
    may_expose("export the log", ""),
    may_expose("empty the local file", ""),
    may_expose("restore a host", ""),
    may_expose("roll a chart back", ""),
];

/// What teams do before the first masking.
pub const BEFORE: [&str; 6] = [
    "release",
    "hold a release",
    "hold a release",
    "promote",
    "pause",
    "halt",
];

pub fn names(only_harmless: bool) -> Vec<&'static str> {
    let allowed = OPERATIONS
        .iter()
        .filter(|it| !only_harmless || it.effect == Effect::Harmless);
    Vec::from_iter(allowed.map(|it| it.name))
}

pub fn happens_outside_muster(name: &str) -> bool {
    OPERATIONS
        .iter()
        .any(|it| it.name == name && it.calls.is_empty())
}
