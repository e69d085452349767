//! The deliveries of a stored role that has add-ons.

use std::sync::{Arc, OnceLock};

use fleet::desired_state::Combinations;
use otelconfig::addon::{self, Hashes};
use otelconfig::family::ConfigMap;
use primitives::digest::Digest;
use primitives::memo::Memo;
use proto::store;

use super::{config_map, convert, snapshot, variables};

/// By revision and role, weighted by rows times add-ons.
static KNOWN: Memo<Arc<OnceLock<Arc<Combinations>>>> = Memo::new(1 << 19);

/// `None` if the role has no add-on.
pub fn combinations(revision: &store::Revision, role: &store::Role) -> Option<Arc<Combinations>> {
    role.addons.first()?;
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
    let cell = KNOWN.get_or(key, (rows + 8) * role.addons.len(), Arc::default);
    // A node's partitions all ask at once, and only one should render the rows.
    Some(cell.get_or_init(build).clone())
}

/// The config map with this delivery hash, if the role has add-ons and delivers it.
pub fn config(revision: &store::Revision, role: &store::Role, hash: Digest) -> Option<ConfigMap> {
    let all = combinations(revision, role)?;
    let (row, set) = all.find(hash)?;
    let names = all.names(set);
    Some(match &all.rows {
        Some(_) => addon::with(
            &variables::rendered(revision, role)?.config(row.whole())?,
            &names,
        ),
        None => config_map(&addon::with(&role.config, &names)),
    })
}

fn build(revision: &store::Revision, role: &store::Role) -> Combinations {
    let rendered = variables::rendered(revision, role);
    let needs = |it: &store::Addon| snapshot::needs_of(&addon::only(&role.config, &it.name));
    Combinations {
        addons: role.addons.iter().map(convert::addon).collect(),
        needs: role.addons.iter().map(needs).collect(),
        hashes: match &rendered {
            Some(it) => {
                let configs = it
                    .rows
                    .all()
                    .iter()
                    .map(|(_, hash)| it.config(*hash).unwrap_or_default());
                configs.map(|config| Hashes::of(&config)).collect()
            }
            None => vec![Hashes::of(&config_map(&role.config))],
        },
        rows: rendered.map(|it| it.rows.clone()),
    }
}
