//! The sources, filters and backends of a family, whether or not a recipe wrote them.

use std::collections::BTreeSet;

use manifest::{FamilySpec, delivered_config, written_config};
use otelconfig::family::Role;
use otelconfig::judge::drops::{is_filter, new_filters};
use otelconfig::read::model::{Config, Kind};
use proto::api;

/// An add-on, or a receiver, filter or exporter of a role.
#[derive(Debug, PartialEq, Eq)]
pub struct Listed {
    /// Of an add-on, or the ID of a role's component.
    pub name: String,
    pub role: String,
    /// Set for an add-on.
    pub selector: Option<String>,
    /// The role's pipelines that an add-on follows.
    pub follows: Vec<String>,
    /// `None` for an add-on without a receiver.
    pub kind: Option<Kind>,
    /// The components whose records are counted.
    pub ids: BTreeSet<String>,
    /// The exporters of their pipelines.
    pub exporters: BTreeSet<String>,
}

impl Listed {
    /// A name that [`super::remove`] finds nothing else by in this role.
    pub fn key(&self) -> String {
        match self.kind.filter(|_| self.selector.is_none()) {
            Some(kind) => format!("{kind}:{}", self.name),
            None => format!("addon:{}", self.name),
        }
    }

    pub fn to_api(&self) -> api::Piece {
        let kind = match self.kind {
            Some(Kind::Receiver) => api::PieceKind::Source,
            Some(Kind::Processor) => api::PieceKind::Filter,
            Some(Kind::Exporter) => api::PieceKind::Backend,
            _ => api::PieceKind::Unspecified,
        };
        api::Piece {
            name: self.name.clone(),
            role: self.role.clone(),
            kind: kind.into(),
            addon: self.selector.is_some(),
            selector: self.selector.clone().unwrap_or_default(),
            follows: self.follows.clone(),
            records_per_second: None,
            key: self.key(),
            components: self.ids.iter().cloned().collect(),
        }
    }
}

/// The role's add-ons, then its own receivers, filters and exporters that are in use.
pub fn inventory(role: &Role) -> Vec<Listed> {
    let whole = delivered_config(role);
    let whole = Config::of(&whole);
    let (mut all, mut of_addons) = (Vec::new(), BTreeSet::new());

    for addon in &role.addons {
        let own = written_config(role, Some(&addon.name));
        let own = Config::of(&own);
        for kind in Kind::STAGES {
            of_addons.extend(own.defined(kind).map(|id| (kind, id.to_owned())));
        }

        let receivers = Vec::from_iter(own.defined(Kind::Receiver));
        all.push(Listed {
            name: addon.name.clone(),
            selector: Some(addon.selector.to_string()),
            follows: addon
                .follows
                .followed()
                .into_iter()
                .map(str::to_owned)
                .collect(),
            kind: (!receivers.is_empty()).then_some(Kind::Receiver),
            ..listed(role, whole, Kind::Receiver, &receivers)
        });
    }

    let used = BTreeSet::from_iter(whole.pipelines().flat_map(|it| it.components()));
    for (kind, id) in used {
        let is_piece = matches!(kind, Kind::Receiver | Kind::Exporter)
            || kind == Kind::Processor && is_filter(id);
        if is_piece && !of_addons.contains(&(kind, id.to_owned())) {
            all.push(listed(role, whole, kind, &[id]));
        }
    }
    all
}

/// What `after` has and `before` lacks. A new role is not an addition.
pub fn additions(before: &FamilySpec, after: &FamilySpec) -> Vec<Listed> {
    let mut found = Vec::new();
    for role in &after.roles {
        let Some(old) = before.roles.iter().find(|it| it.name == role.name) else {
            continue;
        };
        let (known, earlier, now) = (
            inventory(old),
            delivered_config(old),
            delivered_config(role),
        );
        let filters =
            BTreeSet::from_iter(new_filters(&earlier, &now).into_iter().map(|(_, id)| id));

        let is_new = |it: &Listed| {
            let same = known.iter().find(|old| old.key() == it.key());
            match (it.kind, &it.selector) {
                (None, _) => false,
                (Some(Kind::Processor), _) => filters.contains(it.name.as_str()),
                (_, None) => same.is_none(),
                (_, Some(_)) => {
                    let receivers = |role| {
                        written_config(role, Some(&it.name))
                            .at(&["receivers"])
                            .cloned()
                    };
                    same.is_none_or(|old| old.selector != it.selector)
                        || receivers(old) != receivers(role)
                }
            }
        };
        found.extend(inventory(role).into_iter().filter(is_new));
    }
    found
}

fn listed(role: &Role, config: Config<'_>, kind: Kind, ids: &[&str]) -> Listed {
    let own = BTreeSet::from_iter(ids.iter().map(|it| (*it).to_owned()));
    let pipelines = config
        .pipelines()
        .filter(|it| ids.iter().any(|id| it.stage(kind).contains(id)));
    let exporters = match kind {
        Kind::Exporter => own.clone(),
        _ => pipelines
            .flat_map(|it| it.exits())
            .map(str::to_owned)
            .collect(),
    };

    Listed {
        name: ids.join(", "),
        role: role.name.clone(),
        selector: None,
        follows: vec![],
        kind: Some(kind),
        ids: own,
        exporters,
    }
}
