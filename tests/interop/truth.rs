//! Numbered records go through real collectors to a recording backend while Muster changes those collectors. A checker
//! then compares what arrived with what Muster said. docs/develop/testing.md has its rules.

mod backend;
mod checker;
mod configs;
mod engines;
mod ledger;
mod operator;
mod planted;
mod pod;
mod protection;
mod said;
mod schedule;
mod sources;
mod world;

mod adoption;
mod cases;
mod edits;
mod evidence;
mod flows;
mod paired;
mod recipes;
mod restarts;
mod seeds;
mod upgrades;
mod verdicts;
