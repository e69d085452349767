//! What has to hold, in words of its own: the checker keeps its own lists of what was said and done, and knows nothing
//! of the code that keeps the promises.
//!
//! Everything that happens is a [`Fact`]. After each one the checker says whether all invariants still hold; the
//! numbers are those of the design.

mod budget;
mod conversations;
mod membership;
mod offers;
mod overlays;
mod owners;
mod replicas;
mod rollouts;
mod starts;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use fleet::audit;
use fleet::offer::Reported;
use primitives::digest::Digest;
use proto::store::Act;

use self::budget::Budget;
use self::conversations::Conversations;
use self::membership::Membership;
use self::offers::Offers;
use self::overlays::Overlays;
pub use self::owners::Override;
use self::owners::Owners;
use self::replicas::Replicas;
use self::rollouts::Rollouts;
use self::starts::Starts;
use crate::cluster::Group;
use crate::disk::End;
use crate::ledger::Ledger;
use crate::types::{GroupId, Vote};
use control::controller::Verb;

/// Life of an agent, and message in it.
pub type Number = (u64, u64);

/// What an agent says about a config, if anything.
pub type StoredOverride = Option<(Digest, Reported)>;

/// Something that happened.
#[derive(Clone, Debug)]
pub enum Fact {
    // ---- replicas ----
    /// A process began with this.
    Opened {
        node: u64,
        group: GroupId,
        vote: Option<Vote>,
        applied: u64,
        ledger: Arc<Ledger>,
    },
    Ended {
        node: u64,
        how: End,
        lost: u64,
    },
    /// A node was elected.
    Leads {
        node: u64,
        group: GroupId,
        term: u64,
    },
    /// A node has answered that it follows this vote.
    Promised {
        node: u64,
        group: GroupId,
        vote: Vote,
    },
    Applied {
        node: u64,
        group: GroupId,
        applied: u64,
        change: u64,
        links: Vec<audit::Entry>,
        ledger: Arc<Ledger>,
    },
    /// A snapshot took the place of state and log.
    Installed {
        node: u64,
        group: GroupId,
        applied: u64,
        ledger: Arc<Ledger>,
    },
    /// Whoever proposed it was told that it is stored.
    Acknowledged {
        group: GroupId,
        at: u64,
        change: u64,
    },
    /// A linearizable read, and what had been acknowledged when it began.
    Read {
        node: u64,
        group: GroupId,
        before: Known,
        applied: u64,
        ledger: Arc<Ledger>,
    },
    /// A node has queried a partition's confirmed leader on another node.
    Queried {
        node: u64,
        group: GroupId,
    },
    /// A replica has stopped by itself.
    Stopped {
        node: u64,
        group: GroupId,
        why: String,
    },

    /// A node votes in a group from now on, or does not.
    Members {
        group: GroupId,
        node: u64,
        votes: bool,
    },

    /// A leader is about to add this learner.
    AddingLearner {
        group: GroupId,
        node: u64,
    },
    /// A leader is about to give this learner a vote. Its log has this many entries.
    Promoting {
        group: GroupId,
        node: u64,
        entries: u64,
    },
    /// A node ends after a graceful stop, as the leader of these groups of at least three voters.
    Drained {
        node: u64,
        leads: Vec<GroupId>,
    },
    Joined {
        node: u64,
    },
    /// A removed node has no replica left, and is refused from now on.
    Left {
        node: u64,
    },
    /// No disk, link or process of this world fails.
    Faultless,

    /// A new node votes in every group in which this one did.
    Replaced {
        gone: u64,
        by: u64,
    },

    /// A gateway has begun anew, and remembers nothing.
    Forgot {
        gateway: u32,
    },

    /// Not every node hears this gateway until then, or until everything is mended.
    Unheard {
        gateway: u32,
        until_ms: u64,
    },
    /// Its line to a node that leads has broken: what it told last may be lost.
    Broke {
        gateway: u32,
    },
    /// Everybody hears everybody.
    Mended,

    /// So many agents of a zone may be in work at once.
    Limited {
        in_work: u64,
    },

    /// Something was broken, or mended.
    Trouble {
        what: String,
    },

    // ---- agents ----
    /// What an agent said was stored.
    Heard {
        group: GroupId,
        agent: u32,
        version: u64,
        reported: StoredOverride,
    },
    /// An agent reported that it has no config.
    Unconfigured {
        agent: u32,
    },
    /// An agent was declared lost: it is stored, and was decided then.
    Declared {
        agent: u32,
        decided_ms: u64,
    },
    /// A gateway wrote an offer.
    Written {
        gateway: u32,
        agent: u32,
        number: Number,
        hash: Digest,
    },
    /// An agent got it.
    Received {
        agent: u32,
        number: Number,
        hash: Digest,
    },
    /// An agent knows that it was heard, and what it had said.
    Answered {
        agent: u32,
        /// By this gateway, which heard it after that.
        gateway: u32,
        asked_ms: u64,
        /// It had said everything.
        full: bool,
        /// It was the first message after a restart.
        restarted: bool,
        status: StoredOverride,
    },
    /// A message of an agent is lost, and the agent goes on.
    Lost {
        agent: u32,
    },
    /// The time of its offer has passed: an agent may be asked to say everything.
    Overdue {
        agent: u32,
    },
    /// An agent is asked to say everything.
    Asked {
        agent: u32,
    },

    // ---- people and controller ----
    /// A person has this done to an agent by an entry that may not be stored. Its audit event has this number.
    Says {
        event: u64,
        agent: u32,
        word: Override,
    },
    /// Somebody was told that the revision with this delivery stands still, or goes back.
    Stands {
        verb: Verb,
        hash: Digest,
    },
    /// Somebody begins to order that it goes on.
    Resuming {
        hash: Digest,
    },
    /// Every family of this world requires an approval.
    ApprovalsRequired,
    /// An operator other than the author is about to approve this revision.
    Approving {
        family: &'static str,
        revision: u64,
    },
    /// The operator of this world rolls out an overlay.
    OverlayPlanned,
    /// The halt of the overlay's rollout was acknowledged.
    OverlayHalted,
    /// The operator is about to resume it.
    OverlayResuming,
    /// Another order was carried out.
    Ordered {
        what: String,
    },
    /// The control leader has counted a rollout's members.
    Counted {
        rollout: String,
        listed: u64,
        counted: u64,
        /// A gate could decide by this count.
        is_evidence: bool,
    },
    /// The controller on this node proposes these steps.
    Decided {
        node: u64,
        rollout: String,
        moves: Vec<Move>,
    },
    /// A fault has not had the outcome that it must have.
    Unmet {
        invariant: Invariant,
        what: String,
    },
    /// After everything was mended and so much time, something is not as it should be.
    Unsettled {
        what: String,
    },
}

/// A step of a rollout, as far as the checker cares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Move {
    Begins,
    /// A gate passed.
    Passes,
    Completes,
    Stops,
    GoesBack,
    WentBack,
}

/// What had been acknowledged at some moment.
#[derive(Clone, Debug, Default)]
pub struct Known {
    pub entries: u64,
    /// By agent: version of the record, and what it said then.
    pub heard: BTreeMap<u32, (u64, StoredOverride)>,
}

/// What holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Invariant {
    /// 1: what was acknowledged is never lost.
    Acknowledged,
    /// 2: what was acknowledged to stand still is offered to nobody.
    StandsStill,
    /// 3: an agent is offered a config once until it answers or the time for that is over, and never one that failed.
    OfferedOnce,
    /// 4: nobody is sent an empty config.
    NeverEmpty,
    /// 5: nobody is asked for full state who has said everything; nobody's loss is forgotten.
    Asked,
    /// Nobody is declared lost who is not.
    NobodyLost,
    /// 6: counts add up to the list, which changes only when members depart.
    AddsUp,
    /// 7: the same message is answered the same.
    SameAnswer,
    /// 8: without fresh evidence nothing passes.
    FreshEvidence,
    /// 9: the audit chain verifies on every replica, and each change of state has its entry.
    Audit,
    /// Whose an agent is nobody changes but a person, a list that takes it over, or policy; and it goes back there.
    Owner,
    /// No more agents of a zone are in work than the budget says.
    Budget,
    /// 10: when nothing is broken any more, everything converges without a person.
    Converges,
    /// A rollout begins only with its approvals, and never beside another one of its family.
    Start,
    /// An overlay keeps its stages, stops in every family at once, and stays where it was adopted.
    Overlay,
    /// A node does not go back on its vote.
    Vote,
    /// Replicas that have applied the same are the same.
    SameState,
    /// On a healthy cluster, a node that stops gracefully leaves no group to an election.
    Handover,
    /// A learner gets a vote only once it has the log.
    CaughtUp,
    /// A node that cannot be called, or whose clock is wrong, leads nothing and confirms no wrong time.
    Fit,
    /// A lost node's votes move by themselves, at most once, and every group keeps a leader.
    Repair,
    /// No replica stops by itself.
    Alive,
}

/// An invariant that did not hold.
#[derive(Clone, Debug)]
pub struct Broken {
    pub invariant: Invariant,
    pub what: String,
    pub at_ms: u64,
}

type Verdict = Result<(), (Invariant, String)>;

/// Holds, or what does not.
fn hold(holds: bool, invariant: Invariant, what: impl FnOnce() -> String) -> Verdict {
    if holds {
        Ok(())
    } else {
        Err((invariant, what()))
    }
}

/// Keeps its own books.
#[derive(Debug, Default)]
pub struct Checker {
    replicas: Replicas,
    membership: Membership,
    offers: Offers,
    owners: Owners,
    budget: Budget,
    conversations: Conversations,
    rollouts: Rollouts,
    starts: Starts,
    overlays: Overlays,
    /// How often what happened.
    pub seen: BTreeMap<&'static str, u64>,
}

// === impl Checker ===

impl Checker {
    /// What a read that begins now has to see at least.
    pub fn known(&self, group: GroupId) -> Known {
        Known {
            entries: self.replicas.acknowledged(group),
            heard: self.offers.heard(group),
        }
    }

    /// Do all invariants hold after this?
    ///
    /// # Errors
    ///
    /// The one that does not, and why.
    pub fn check(&mut self, now_ms: u64, fact: &Fact) -> Verdict {
        for what in fact.kinds() {
            *self.seen.entry(what).or_default() += 1;
        }
        self.replicas.check(fact)?;
        self.membership
            .check(fact, |group| self.replicas.acknowledged(group))?;
        self.offers.check(now_ms, fact)?;
        self.overlays.check(fact)?;
        for what in std::mem::take(&mut self.overlays.seen) {
            self.seen.insert(what, 1);
        }
        // It derives each config from its revision's number, which a composed revision does not allow.
        if !self.overlays.is_on {
            self.owners.check(now_ms, fact)?;
        }
        self.budget.check(fact)?;
        let full = std::mem::take(&mut self.budget.full);
        if full > 0 {
            *self.seen.entry("zones full").or_default() += full;
        }
        for what in self.owners.take_seen() {
            *self.seen.entry(what).or_default() += 1;
        }
        self.conversations.check(now_ms, fact)?;
        // An overlay's own rollout has no members, and ends by what its families' rollouts have shown.
        if !matches!(fact, Fact::Decided { rollout, .. } if *rollout == self.overlays.parent) {
            self.rollouts.check(now_ms, fact)?;
        }
        self.starts.check(fact)?;
        match fact {
            Fact::Unmet { invariant, what } => hold(false, *invariant, || what.clone()),
            Fact::Unsettled { what } => hold(false, Invariant::Converges, || what.clone()),
            _ => Ok(()),
        }
    }

    /// Agents that have lost a message so long ago and were not asked for it.
    pub fn unasked(&self, now_ms: u64, ms: u64) -> Vec<u32> {
        self.conversations.unasked(now_ms, ms)
    }

    /// Has this agent been answered so lately, and so often, that nobody can take it for lost?
    pub fn is_there(&self, now_ms: u64, agent: u32) -> bool {
        self.conversations.is_there(now_ms, agent)
    }

    /// Has a rollout gone on within so long?
    pub fn moved_within(&self, now_ms: u64, ms: u64) -> bool {
        self.rollouts.moved_within(now_ms, ms)
    }

    /// An agent that was taken over and is not given back, though all of that rollout went back.
    pub fn owed(&self) -> Option<String> {
        self.owners.owed()
    }

    /// Agents that nobody has answered for so long.
    pub fn unanswered(&self, now_ms: u64, ms: u64) -> Vec<u32> {
        self.offers.unanswered(now_ms, ms)
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:?} at {} ms: {}",
            self.invariant, self.at_ms, self.what
        )
    }
}

// === impl Move ===

impl Move {
    /// The step that an audit event of the controller records.
    pub fn of(event: &Act) -> Option<Self> {
        Some(match event.action.as_str() {
            _ if event.actor != "controller" => return None,
            "wave.open" if event.detail.contains(" wave 1:") => Move::Begins,
            "wave.open" | "role.finish" => Move::Passes,
            "rollout.complete" => Move::Completes,
            "rollout.stop" | "rollout.pause" => Move::Stops,
            "rollback.open" => Move::GoesBack,
            "rollback.finish" => Move::WentBack,
            _ => return None,
        })
    }
}

// === impl Fact ===

impl Fact {
    /// A node has read this replica.
    pub fn read(node: u64, replica: &Group, before: Known) -> Self {
        let (applied, ledger) = replica.view();
        let group = replica.id;
        Fact::Read {
            node,
            group,
            before,
            applied,
            ledger,
        }
    }

    /// What a run counts it as.
    fn kinds(&self) -> Vec<&'static str> {
        let one = match self {
            Fact::Ended { how: End::Kill, .. } => "kills",
            Fact::Ended {
                how: End::DiskLost, ..
            } => "disks lost",
            Fact::Drained { .. } => "graceful stops",
            Fact::Joined { .. } => "joins",
            Fact::Left { .. } => "removals",
            Fact::Replaced { .. } => "nodes replaced",
            Fact::Ended { lost: 0, .. } => "power cuts",
            Fact::Ended { .. } => return vec!["power cuts", "power cuts that lost something"],
            Fact::Leads { .. } => "elections",
            Fact::Applied { links, .. } => {
                let actions = links
                    .iter()
                    .filter_map(|link| match link.record.action.as_str() {
                        "revision.approve" => Some("approved"),
                        "rollout.supersede" => Some("superseded"),
                        _ => None,
                    });
                return actions.chain(["applied"]).collect();
            }
            Fact::Installed { .. } => "snapshots",
            Fact::Acknowledged { .. } => "acknowledged",
            Fact::Read { .. } => "reads",
            Fact::Queried { .. } => "remote queries",
            Fact::Counted {
                is_evidence: true, ..
            } => "counts",
            Fact::Received { .. } => "offers",
            Fact::Members { votes: true, .. } => "voters added",
            Fact::Members { .. } => "voters removed",
            Fact::Lost { .. } => "lost messages",
            Fact::Overdue { .. } => "offers without an answer in time",
            Fact::Asked { .. } => "asked for full state",
            Fact::Declared { .. } => "declared lost",
            Fact::Answered { .. } => "answers",
            Fact::Stands {
                verb: Verb::Halt, ..
            } => "halts",
            Fact::Stands {
                verb: Verb::Pause, ..
            } => "pauses",
            Fact::Stands { .. } => "rollbacks",
            Fact::Ordered { .. } => "other orders",
            Fact::Decided { moves, .. } => {
                let named = moves.iter().map(|step| match step {
                    Move::Begins => "begun",
                    Move::Passes => "passed",
                    Move::Completes => "completed",
                    Move::Stops => "stopped",
                    Move::GoesBack => "going back",
                    Move::WentBack => "went back",
                });
                return named.collect();
            }
            _ => return vec![],
        };
        vec![one]
    }

    /// What tells it from another of its kind.
    pub fn brief(&self) -> String {
        match self {
            Fact::Opened {
                node,
                group,
                vote,
                applied,
                ..
            } => format!("opened {node} {group:?} {vote:?} {applied}"),
            Fact::Applied {
                node,
                group,
                applied,
                change,
                ledger,
                ..
            } => {
                format!(
                    "applied {node} {group:?} {applied} {change} {}",
                    ledger.trail
                )
            }
            Fact::Installed {
                node,
                group,
                applied,
                ..
            } => format!("installed {node} {group:?} {applied}"),
            Fact::Read {
                group,
                before,
                applied,
                ..
            } => format!("read {group:?} {} {applied}", before.entries),
            fact => format!("{fact:?}"),
        }
    }
}
