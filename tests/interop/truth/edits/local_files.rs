//! An imported family, and the local file that stays on its host.

use std::path::Path;

use super::deployment::{Deployment, Layout};
use super::harm::{self, Harm};
use super::table::Table;
use crate::peers::{newest_programs, programs};
use crate::truth::configs::FAMILY;
use crate::truth::ledger::Time;

fn replaces_the_file_until_the_baseline(programs: &'static Path) {
    let rows = Table::read().harmless;
    let (deletion, vendor) = (&rows["delete_pipeline"], &rows["change_vendor"]);
    let mut host = Deployment::start(Layout::Adopted, &deletion.given, false, programs);
    host.manage();
    host.mask();
    let local = host.family.clone();
    let edited = local.with(&deletion.edit).with(&vendor.edit);
    assert_eq!(host.edit(edited.clone(), None).violations(true), [].into());

    let back = host.go_back(&["--baseline"], local.clone());
    assert!(back.completed);
    // The local file's routes work again, and stay masked.
    assert_eq!(Vec::from_iter(back.afterwards.into_keys()), []);

    let (always, routes) = (
        Time::ZERO..host.judged_until,
        [&local.routes, &edited.routes],
    );
    let harms = harm::of_records(&host.ledger.streams(), &always, &routes);
    assert_eq!(harms.get(&Harm::Loss), None);
    assert_eq!(host.stray_keys().first(), None);
    host.check_protection();
}

#[test]
fn an_import_replaces_the_file_on_the_pinned_supervisor() {
    replaces_the_file_until_the_baseline(programs());
}

#[test]
fn an_import_replaces_the_file_on_the_newest_supervisor() {
    replaces_the_file_until_the_baseline(newest_programs());
}

#[test]
fn a_deletion_that_a_merged_file_undoes_fails_the_canary() {
    let deletion = &Table::read().harmless["delete_pipeline"];
    let mut host = Deployment::start(Layout::Adopted, &deletion.given, false, programs());
    host.family
        .role
        .insert("localConfig".into(), "merge".into());
    host.manage();
    host.mask();
    let outcome = host.edit(host.family.with(&deletion.edit), None);
    assert_eq!(outcome.violations(false), [].into());
    assert!(!outcome.completed);
    let shown = host.site.cli.ok(&["rollout", "get", FAMILY]);
    for expected in ["wave 1", "logs/archive", "localConfig: replace"] {
        assert!(shown.contains(expected), "{expected} is not in {shown}");
    }
    host.check_protection();
}
