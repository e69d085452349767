//! Why records may have left an agent without being examined.

/// The numbers are stored, and equal those of `muster.v1.LeakGapCause`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    NoOverlay = 1,
    Starting = 2,
    OlderVersion = 3,
    NoCounts = 4,
    Backlog = 5,
    Unreadable = 6,
    Excepted = 7,
    Outage = 8,
    NotRecorded = 9,
    MissingRegion = 10,
    Pending = 11,
    /// Stated beside the gaps, but no part of the watched share.
    NotSelected = 12,
    Restored = 13,
    Silent = 14,
    ReturnedUnmasked = 15,
    DebugLog = 16,
    RestoredHost = 17,
    /// Never shown: time that was stored as protected, and has since been stored again with another verdict.
    Retracted = 18,
    ExportedLog = 19,
    Vanished = 20,
}

/// Each cause with its name and its meaning. Certificates carry the names, so they must not change.
#[rustfmt::skip]
const WORDS: [(Gap, &str, &str); 19] = [
    (Gap::NoOverlay, "no overlay", "agents ran without the overlay, or with a pipeline that is not counted"),
    (Gap::Starting, "starting", "new agents ran before their first config or their first counts"),
    (Gap::OlderVersion, "older version", "agents ran a version of the overlay that finds less"),
    (Gap::NoCounts, "no counts", "collectors sent no counts for this time, as during a restart"),
    (Gap::Backlog, "backlog", "exporter queues held earlier records that may be unmasked"),
    (Gap::Unreadable, "unreadable", "records had bytes that the engine cannot search"),
    (Gap::Excepted, "excepted", "agents with an accepted exception were not counted"),
    (Gap::Outage, "outage", "Muster was down, or changed its leader"),
    (Gap::NotRecorded, "not recorded", "the overlay did not exist, Muster stored no evidence yet, or it is older than --keep-evidence"),
    (Gap::MissingRegion, "missing region", "a partition cannot be read, or its region was abandoned"),
    (Gap::Pending, "pending", "the counts had not all arrived yet"),
    (Gap::NotSelected, "not selected", "agents ran in a family or a role that the overlay does not select"),
    (Gap::Restored, "restored", "a restore from a backup lost the evidence"),
    (Gap::Silent, "silent", "agents were lost, and their last config lacked some or all of the masking"),
    (Gap::ReturnedUnmasked, "returned unmasked", "agents were silent, and returned with a config that does not mask"),
    (Gap::DebugLog, "debug log", "collectors could write unmasked records to their own debug log"),
    (Gap::RestoredHost, "restored host", "agents started with an earlier config, as after the restore of a host"),
    (Gap::ExportedLog, "exported log", "collectors exported their own log, whose errors can quote unmasked records"),
    (Gap::Vanished, "vanished", "all pods of a workload had left, and collectors without Muster may have replaced them"),
];

impl Gap {
    pub fn of_number(number: u32) -> Option<Gap> {
        WORDS.iter().map(|it| it.0).find(|it| *it as u32 == number)
    }

    pub fn named(name: &str) -> Option<Gap> {
        WORDS.iter().find(|it| it.1 == name).map(|it| it.0)
    }

    pub fn name(self) -> &'static str {
        Gap::words(self as u32).0
    }

    /// The name and the meaning of a stored number, which may be from a newer release.
    pub fn words(number: u32) -> (&'static str, &'static str) {
        let found = WORDS.iter().find(|it| it.0 as u32 == number);
        found.map_or(("other", "a newer release recorded it"), |it| (it.1, it.2))
    }
}
