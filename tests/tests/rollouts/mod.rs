//! Rollouts as an operator lives through them: a fleet of simulated supervisors, the real server, the command line.

mod backlogs;
mod churn;
mod course;
mod failures;
mod meanwhile;
mod persons;
mod starts;
mod telemetry;
mod undo;
