//! Deliberate mistakes. Each is planted in the simulated disk, log, transport or wiring, so the server's code has no
//! trace of them.

/// A mistake that a checker has to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A vote is answered before it is on disk.
    VoteNotSynced,
    /// Who has lost its disk goes on under its id.
    IdReused,
    /// Entries count as flushed before they are on disk.
    AckBeforeFlush,
    /// State and applied position are two writes.
    ApplyWithoutIndex,
    /// Offers are authorised without a program lease, and partitions accept those of any program.
    FenceForgotten,
    /// A leader that hears no majority goes on answering agents.
    AloneUnnoticed,
    /// A new leader counts silence from its election, though the one before may still answer.
    PredecessorForgotten,
    /// Who was lost, and has nothing new to say, is not written down as back.
    BackUnnoted,
    /// Whoever is claimed by another family goes there, as if a person had said so.
    OwnerByClaim,
    /// What a person says of an owner is stored without the program that it was said by.
    OverrideWithoutEpoch,
    /// Whoever does not answer the controller is taken to use only what it is seen to have in flight.
    GivenForgotten,
    /// Whoever does not say that it runs what it should is offered it.
    OfferByMismatch,
    /// Stored matches are found only while their agent has a record.
    MatchesLeaveWithAgent,
    /// A new leader takes the time since its predecessor's last checkpoint as watched.
    OutageUnrecorded,
    /// A leader's status omits its transfers in progress, so a node can stop just as it gets a group.
    TransferUnannounced,
    /// A leader reports every learner as caught up, so a voter is removed before its replacement has the log.
    LearnerPresumedCaughtUp,
    /// A node's status never says that others cannot call it.
    ClosedPortUnnoticed,
}
