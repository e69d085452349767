//! Everyday edits under masking. Harm at a backend never ends as a success, and a harmless edit completes without a warning.
//!
//! `edits/table.yaml` has 28 harmless and 28 harmful edits, each a patch of one family. Every run has a masking
//! overlay, three signals with records of 1 KB, and three backends with their own keys. A test is a row in one layout,
//! such as `edits::rows::wrong_key::adopted`:
//!
//! | Layout | Collectors |
//! |---|---|
//! | `managed` | One host that has only Muster's config |
//! | `adopted` | One host with a local file, whose family comes from `muster families import` |
//! | `gateway` | Two agents that send to a gateway over gRPC |
//!
//! **Harm** is a signal that stops, a lost or unmasked record, a record or a key at the wrong backend, or a removed
//! pipeline or listener that still runs. A **warning** is a finding, a restart risk, an agent that is left out, a
//! recorded failure or a caveat.
//!
//! To add a row, write it into the table and list its name here. `verdict` has the rules.
//!
//! Release 0.4.0 fails two rows: a deleted pipeline runs on unmasked, and
//! `durability` loses a backlog.
//!
//! ```text
//! MUSTER_BIN=$(scripts/older fadbeff9 testing) make truth TESTS='delete_pipeline::adopted turn_durability_on::managed'
//! ```

mod change;
mod deployment;
pub mod family;
mod harm;
mod table;
mod verdict;

mod backlogs;
mod bytes;
mod filters;
mod local_files;
mod losses;
mod senders;

use std::collections::BTreeSet;

use self::deployment::{Deployment, Layout};
use self::table::Table;
use crate::peers::programs;

fn run(name: &str, layout: Layout) {
    let table = Table::read();
    let is_harmless = table.harmless.contains_key(name);
    let row = table
        .harmless
        .get(name)
        .or(table.harmful.get(name))
        .unwrap();
    let mut deployment = Deployment::start(layout, &row.given, row.stock, programs());
    deployment.mask();
    deployment.manage();
    if let Some(earlier) = &row.earlier {
        let outcome = deployment.edit(deployment.family.with(earlier), None);
        assert_eq!(outcome.violations(true), [].into(), "the earlier edit");
    }

    let before = deployment.family.clone();
    let mut outcomes = vec![deployment.edit(before.with(&row.edit), row.outage)];
    if row.undo {
        outcomes.push(deployment.undo(before));
    }
    let is_true = |warning: &str| row.may_warn.iter().any(|part| warning.contains(part));
    let mut violations = BTreeSet::new();
    for outcome in &mut outcomes {
        outcome.warnings.retain(|it| !is_true(it));
        outcome.uncounted = row.uncounted;
        violations.extend(outcome.violations(is_harmless));
    }
    let found = Vec::from_iter(violations.iter().map(|it| format!("{it:?}")));
    println!("| {name}, {layout:?}: violations {found:?}");
    deployment.check_protection();
    assert!(found.is_empty(), "{found:?} in {outcomes:#?}");
}

/// One test for each row and layout, such as `rows::wrong_key::adopted`.
macro_rules! rows {
    ($($layouts:tt: $($row:ident)*;)*) => {
        const ROWS: &[&str] = &[$($(stringify!($row),)*)*];

        mod rows {
            $($(mod $row { rows!(@tests $row $layouts); })*)*
        }
    };
    (@tests $row:ident [$($layout:ident)*]) => {$(
        #[test]
        fn $layout() {
            use crate::truth::edits::{Layout, run};
            run(stringify!($row), rows!(@$layout));
        }
    )*};
    (@managed) => { Layout::Managed };
    (@adopted) => { Layout::Adopted };
    (@gateway) => { Layout::Gateway };
}

rows! {
    [managed adopted gateway]:
        add_receiver delete_idle_receiver rename_receiver
        add_processor delete_processor rename_processor
        add_exporter delete_exporter rename_exporter
        add_connector delete_connector rename_connector
        add_extension
        add_pipeline delete_pipeline rename_pipeline
        rotate_key change_vendor turn_durability_on turn_durability_off undo
        wrong_key wrong_backend_port wrong_path_for_traces tls_to_a_plain_backend move_receiver_port
        filter_drops_all_logs filter_drops_most_of_each_signal;
    // These need their layout, or only vary a row above.
    [managed gateway]:
        delete_extension rename_extension;
    [managed adopted]:
        add_addon delete_addon undo_addon addon_without_its_key addon_with_a_missing_certificate;
    [managed]:
        add_comment add_pipeline_under_stock_masking undo_a_second_family
        wrong_key_with_durability wrong_key_with_only_the_overlays_telemetry add_exporter_without_its_key wrong_backend_path
        move_receiver_path missing_certificate tiny_memory_limit
        add_processor_in_an_outage rename_durable_exporter_in_an_outage turn_durability_off_in_an_outage;
    [adopted]:
        delete_key change_vendor_but_not_the_key add_extension_on_the_receivers_port leave_only_the_debug_exporter
        replace_the_local_file uncover_a_local_pipeline delete_local_extension rename_local_extension;
    [gateway]:
        move_agents_to_a_new_port_with_tls wrong_gateway_port tls_to_a_plain_gateway require_tls_at_the_gateway
        delete_pipeline_that_agents_send_to;
}

#[test]
fn every_row_of_the_table_runs() {
    let Table { harmless, harmful } = Table::read();
    let names = harmless.keys().chain(harmful.keys()).map(String::as_str);
    assert_eq!(
        BTreeSet::from_iter(names),
        BTreeSet::from_iter(ROWS.iter().copied())
    );
}
