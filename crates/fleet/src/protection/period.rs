//! The verdict on all agents of one overlay, for a period.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use otelconfig::add::sensitive::gap::Gap;
use primitives::wording::{duration, plural, thousands};

use super::Protection;

/// From the start of the first of some gaps to the end of the last, in Unix seconds.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub struct Extent {
    pub from_s: u64,
    pub to_s: u64,
    /// Summed over the agents; 0 if their number is unknown.
    pub agent_ms: u64,
}

/// The gaps that are not protected, by their verdict and the number of their cause.
pub type Graded = BTreeMap<(Protection, u32), Extent>;

/// What the evidence of a period adds up to. Times are Unix seconds.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// Otherwise the overlay only counts.
    pub masks: bool,
    pub tolerance_ppm: u32,
    /// The question is about the present, so earlier time without masking need not be covered.
    pub is_recent: bool,
    /// The overlay is no longer in place at the end of the period, or not yet.
    pub ends_uncovered: bool,
    pub collectors: u64,
    /// Under `mask`, the records that masking versions examined without a match.
    pub examined: u64,
    /// 0 if that differs between collectors, because the last has only just got its masking.
    pub examined_from_s: u64,
    pub sample_percent: Option<u32>,
    /// Under any action or exception.
    pub matched: u64,
    /// Matches that should have been masked, and the collectors that had them.
    pub leaked: u64,
    pub leakers: u64,
    pub last_match_s: u64,
    /// Collectors whose config exposed them at some time, as far as they are named.
    pub exposed: u64,
    pub exposed_now: u64,
    /// Connected collectors that are not known to mask now, and lost ones whose last config did not.
    pub unknown_now: u64,
    pub silent_now: u64,
    /// All lost collectors that may still run.
    pub assumed_now: u64,
    /// The workloads whose pods have all left.
    pub vanished: Vec<String>,
    /// Connected collectors that the first masking has yet to reach.
    pub unmasked_now: u64,
    /// Connected collectors whose records are not all counted now.
    pub uncounted_now: u64,
    /// Collectors that have only a counting version now.
    pub counting_now: u64,
    pub has_exceptions: bool,
    /// Agent time under a config that masks, with or without counts.
    pub protected_ms: u64,
    /// Those that were masked throughout.
    pub patterns: Vec<String>,
    /// The period's end was chosen, and the counts since this time are still on their way. 0 if none are.
    pub pending_from_s: u64,
    pub gaps: Graded,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conclusion {
    pub protection: Protection,
    pub headline: String,
    /// Why it does not cover all that was asked for.
    pub incomplete: Option<String>,
}

/// Writes a Unix second for people.
pub type Clock = fn(u64) -> String;

type Rule = fn(&Summary, Clock) -> Option<String>;

/// The first that applies decides.
const RULES: [(Protection, Rule); 9] = [
    (Protection::Exposed, Summary::records_leaked),
    (Protection::Exposed, Summary::a_config_lacked_masking),
    (Protection::Counted, Summary::it_only_counts),
    (Protection::Unknown, Summary::masking_is_not_in_place),
    (Protection::Unknown, Summary::a_config_is_unknown_now),
    (Protection::Unknown, Summary::time_is_unknown),
    (Protection::Exempt, Summary::all_are_excepted),
    (Protection::Unknown, Summary::nothing_ran),
    (Protection::Protected, Summary::nothing_matched),
];

impl Extent {
    pub fn add_to<K: Ord>(self, all: &mut BTreeMap<K, Extent>, key: K) {
        all.entry(key)
            .and_modify(|it| *it = it.join(self))
            .or_insert(self);
    }

    #[must_use]
    pub fn join(self, other: Extent) -> Extent {
        Extent {
            from_s: self.from_s.min(other.from_s),
            to_s: self.to_s.max(other.to_s),
            agent_ms: self.agent_ms + other.agent_ms,
        }
    }
}

impl Summary {
    pub fn conclude(&self, clock: Clock) -> Conclusion {
        let (protection, text) = RULES
            .iter()
            .find_map(|(protection, rule)| Some((*protection, rule(self, clock)?)))
            .unwrap_or_default();
        let (word, incomplete) = match protection {
            Protection::Exposed => ("Exposed", None),
            Protection::Counted => ("Found", self.uncounted()),
            Protection::Exempt => ("Exempt", self.uncovered(clock)),
            Protection::Protected => ("Protected", self.uncovered(clock)),
            _ => ("Unknown", None),
        };
        let patterns = match protection {
            Protection::Protected | Protection::Counted => {
                format!(" ({})", self.patterns.join(", "))
            }
            _ => String::new(),
        };

        let assumed = match self.assumed_now {
            silent @ 1.. if protection == Protection::Protected => {
                format!(
                    "; masking is assumed on {}",
                    plural(silent, "silent collector")
                )
            }
            _ => String::new(),
        };

        Conclusion {
            protection,
            headline: format!("{word}: {text}{patterns}{assumed}"),
            incomplete,
        }
    }

    pub fn extent(&self, wanted: Protection) -> Option<Extent> {
        self.gaps
            .iter()
            .filter(|it| it.0.0 == wanted)
            .map(|it| *it.1)
            .reduce(Extent::join)
    }

    /// Since when every selected family has had masking; 0 if they had it throughout.
    pub fn masked_from_s(&self) -> u64 {
        self.extent(Protection::BeforeMasking)
            .map_or(0, |it| it.to_s)
    }

    /// The verdict makes no claim about the time before masking, so gaps that ended by then are left out. A long one
    /// counts from the first masked record on.
    fn unknown(&self) -> impl Iterator<Item = (&(Protection, u32), &Extent)> {
        let from_s = self.masked_from_s();
        self.gaps
            .iter()
            .filter(move |((protection, _), it)| match protection {
                Protection::BrieflyUnknown => it.to_s > from_s,
                Protection::Unknown => it.to_s > from_s.min(self.examined_from_s),
                _ => false,
            })
    }

    pub fn has_unknown_time(&self) -> bool {
        self.unknown().next().is_some()
    }

    pub fn unknown_ms(&self) -> u64 {
        self.unknown().map(|it| it.1.agent_ms).sum()
    }

    fn tolerates(&self, agent_ms: u64) -> bool {
        u128::from(agent_ms) * 1_000_000
            <= u128::from(self.tolerance_ppm) * u128::from(self.protected_ms + agent_ms)
    }

    fn sample(&self) -> String {
        self.sample_percent
            .map_or(String::new(), |it| format!(", in a sample of {it}%"))
    }

    fn records_leaked(&self, clock: Clock) -> Option<String> {
        let lacking = match self.exposed_now {
            0 => String::new(),
            now => format!("; {} can export without masking", plural(now, "collector")),
        };
        (self.leakers > 0).then(|| {
            format!(
                "{} leaked on {}, until {}{}{lacking}",
                plural(self.leaked, "record"),
                plural(self.leakers, "collector"),
                clock(self.last_match_s),
                self.sample()
            )
        })
    }

    fn a_config_lacked_masking(&self, clock: Clock) -> Option<String> {
        if self.exposed_now > 0 {
            return Some(format!(
                "{} can export without masking",
                plural(self.exposed_now, "collector")
            ));
        }
        let until = clock(self.extent(Protection::Exposed)?.to_s);
        Some(match self.exposed {
            0 => format!("collectors could export without masking, until {until}"),
            named => format!(
                "{} could export without masking, until {until}",
                plural(named, "collector")
            ),
        })
    }

    fn it_only_counts(&self, clock: Clock) -> Option<String> {
        (!self.masks && self.examined > 0).then(|| {
            let (records, collectors) = (
                thousands(self.examined),
                plural(self.collectors, "collector"),
            );
            format!(
                "{} among {records} from {collectors} since {}{}",
                plural(self.matched, "matching record"),
                clock(self.examined_from_s),
                self.sample()
            )
        })
    }

    fn masking_is_not_in_place(&self, _: Clock) -> Option<String> {
        match self.counting_now {
            _ if !self.masks => None,
            _ if self.unmasked_now > 0 => Some(format!(
                "{} of {} {} not mask yet",
                thousands(self.unmasked_now),
                plural(self.collectors.max(self.unmasked_now), "collector"),
                if self.unmasked_now == 1 { "does" } else { "do" }
            )),
            0 => self
                .ends_uncovered
                .then(|| "the overlay was not in place at the end of this period".to_owned()),
            counting => Some(format!(
                "matches are counted but not masked on {}",
                plural(counting, "collector")
            )),
        }
    }

    fn a_config_is_unknown_now(&self, _: Clock) -> Option<String> {
        if let [first, others @ ..] = &self.vanished[..] {
            let more = if others.is_empty() {
                ""
            } else {
                " and of other workloads"
            };
            return Some(format!(
                "all pods of {first}{more} have left, and none has replaced them"
            ));
        }
        if self.silent_now > 0 {
            let collectors = plural(self.silent_now, "lost collector");
            return Some(format!("{collectors} may still run without this masking"));
        }
        not_verified(self.unknown_now)
    }

    fn time_is_unknown(&self, clock: Clock) -> Option<String> {
        let ((protection, cause), worst) = self
            .unknown()
            .min_by_key(|((protection, _), it)| (*protection, Reverse(it.agent_ms)))?;
        if *protection == Protection::BrieflyUnknown && self.tolerates(self.unknown_ms()) {
            return None;
        }
        let ((name, meaning), until) = (Gap::words(*cause), clock(worst.to_s));
        Some(
            match worst.agent_ms == 0 || *cause == Gap::Restored as u32 {
                true => format!("{meaning}, from {} to {until}", clock(worst.from_s)),
                false => format!(
                    "{} of agent time is not verified ({name}), until {until}",
                    duration(self.unknown_ms().max(1_000))
                ),
            },
        )
    }

    fn all_are_excepted(&self, _: Clock) -> Option<String> {
        (self.examined == 0 && self.has_exceptions)
            .then(|| "only collectors with an accepted exception exported records".to_owned())
    }

    fn nothing_ran(&self, _: Clock) -> Option<String> {
        let has_run = self.masks && (self.collectors > 0 || self.protected_ms > 0);
        (self.examined == 0 && !has_run).then(|| "no record was examined".to_owned())
    }

    #[expect(clippy::unnecessary_wraps, reason = "it has the type of a rule")]
    fn nothing_matched(&self, clock: Clock) -> Option<String> {
        let collectors = plural(self.collectors, "collector");
        if self.examined == 0 {
            return Some(format!(
                "{collectors}, by config alone, with no record counted"
            ));
        }

        let records = plural(self.examined, "record");
        let since = match self.examined_from_s {
            0 => "each was updated".to_owned(),
            from_s => clock(from_s),
        };
        Some(format!(
            "{collectors}, no match in {records} since {since}{}",
            self.sample()
        ))
    }

    /// The part of a chosen period in which a family did not have masking yet, or from which a match can still arrive.
    fn uncovered(&self, clock: Clock) -> Option<String> {
        let from_s = self.masked_from_s();
        if from_s != 0 && !self.is_recent {
            return Some(format!(
                "the verdict covers only the time since {}",
                clock(from_s)
            ));
        }
        (self.pending_from_s != 0).then(|| {
            format!(
                "the counts since {} are still pending",
                clock(self.pending_from_s)
            )
        })
    }

    /// Under `count`: the collectors, or the time, that had no counter.
    fn uncounted(&self) -> Option<String> {
        let with_counter = [ONLY_COUNTED, Gap::NoCounts as u32, Gap::Starting as u32];
        let has_gaps = self.pending_from_s != 0
            || self.gaps.keys().any(|(protection, cause)| {
                *protection != Protection::OutOfScope && !with_counter.contains(cause)
            });
        not_verified(self.uncounted_now).or_else(|| {
            (has_gaps && !self.is_recent).then(|| "parts of the period were not watched".to_owned())
        })
    }
}

fn not_verified(collectors: u64) -> Option<String> {
    (collectors > 0).then(|| {
        format!(
            "the traffic of {} is not verified",
            plural(collectors, "collector")
        )
    })
}

/// In place of a cause in [`Graded`]: time that was watched by a version which does not mask.
pub const ONLY_COUNTED: u32 = 0;
