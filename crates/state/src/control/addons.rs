//! The deliveries of a stored role whose agents get different files: it has add-ons, or extras for some abilities.

use std::sync::{Arc, OnceLock};

use fleet::desired_state::Combinations;
use otelconfig::add::addon::{self, Hashes};
use primitives::digest::Digest;
use primitives::memo::Memo;
use proto::store;

use super::variables::Template;
use super::{config_map, convert, snapshot, variables};

/// By revision and role, weighted by rows times add-ons and extras.
static KNOWN: Memo<Arc<OnceLock<Arc<Combinations>>>> = Memo::new(1 << 19);

/// `None` if every agent of a row gets the same files.
pub fn combinations(revision: &store::Revision, role: &store::Role) -> Option<Arc<Combinations>> {
    let extras = role.extras.values().filter(|it| !it.files.is_empty());
    let choices = role.addons.len() + extras.count();
    if choices == 0 {
        return None;
    }

    let build = || Arc::new(build(revision, role));
    if revision.hash.is_empty() {
        return Some(build());
    }
    let key = Digest::of(
        "muster.combinations.v1",
        &[&revision.hash[..], role.name.as_bytes()],
    );
    let rows = revision.variables.as_ref().map_or(0, |it| it.rows.len());
    // A selector takes about as much memory as the hashes of eight rows.
    let cell = KNOWN.get_or(key, (rows + 8) * choices, Arc::default);
    // A node's partitions all ask at once, and only one should render the rows.
    Some(cell.get_or_init(build).clone())
}

fn build(revision: &store::Revision, role: &store::Role) -> Combinations {
    let rendered = variables::rendered(revision, role);
    let (config, extras) = (config_map(&role.config), convert::extras(role));
    let hashes_for = |abilities| {
        let written = extras.over(&config, abilities);
        let Some(rendered) = &rendered else {
            return vec![Hashes::of(&written)];
        };

        let template = Template::of(&written);
        let of_row = |(_, hash): &(String, Digest)| {
            let row = template.as_ref().zip(rendered.values(*hash));
            row.map_or_else(
                || Hashes::of(&written),
                |(it, values)| Hashes::of(&it.render(values)),
            )
        };
        rendered.rows.all().iter().map(of_row).collect()
    };

    let needs = |it: &store::Addon| snapshot::needs_of(&addon::only(&role.config, &it.name));
    let sets = extras.used().subsets();
    Combinations::new(
        role.addons.iter().map(convert::addon).collect(),
        role.addons.iter().map(needs).collect(),
        rendered.as_ref().map(|it| it.rows.clone()),
        sets.map(|it| (it, hashes_for(it))).collect(),
    )
}
