//! Rollouts as an operator lives through them: a fleet of simulated supervisors, the real server, the command line.

mod backlogs;
mod budgets;
mod churn;
mod course;
mod external_checks;
mod failures;
mod meanwhile;
mod outages;
mod persons;
mod starts;
mod telemetry;
mod undo;
