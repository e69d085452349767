//! Frozen bytes and wording, in one binary so that they are linked once.

mod frozen;
mod frozen_account;
mod frozen_addons;
mod frozen_balance;
mod frozen_defaults;
mod frozen_durability;
mod frozen_evidence;
mod frozen_leaks;
mod frozen_local_files;
mod frozen_notes;
mod frozen_outages;
mod frozen_overlays;
mod frozen_oversight;
mod frozen_packages;
mod frozen_queues;
mod frozen_settings;
mod frozen_tokens;
mod frozen_undo;
mod frozen_verdicts;
mod frozen_volume;
mod reasons;
