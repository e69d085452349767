//! One pipeline, and its lists of component IDs.

use std::collections::BTreeSet;

use super::{Config, Kind, Output, PIPELINES, Trait, type_of};
use crate::read::spelling::has_reference;
use crate::value::{Path, Value};

#[derive(Clone, Copy, Debug)]
pub struct Pipeline<'a> {
    pub id: &'a str,
    /// Its lists as they are written.
    pub body: &'a Value,
    config: Config<'a>,
}

/// A list of component IDs. A reference may hide all of it, or some entries.
#[derive(Clone, Copy, Debug)]
pub struct Ids<'a>(&'a Value);

impl<'a> Ids<'a> {
    pub fn of(list: Option<&'a Value>) -> Self {
        Ids(list.unwrap_or(&Value::Null))
    }

    /// A list that is not set is empty, unless a host's local file has it.
    pub fn is_set(self) -> bool {
        !self.0.is_null()
    }

    pub fn is_hidden(self) -> bool {
        self.is_set()
            && self
                .0
                .as_list()
                .is_none_or(|all| all.len() != self.visible().count())
    }

    /// The entries that are written out.
    pub fn visible(self) -> impl Iterator<Item = &'a str> + Clone {
        let all = self.0.as_list().unwrap_or_default().iter();
        all.filter_map(Value::as_str)
            .filter(|id| !has_reference(id))
    }

    /// `None` if any of it is hidden.
    pub fn known(self) -> Option<Vec<&'a str>> {
        (!self.is_hidden()).then(|| self.visible().collect())
    }

    pub fn contains(self, id: &str) -> bool {
        self.visible().any(|it| it == id)
    }

    /// Whether the list is known and not empty, and every entry passes the test.
    pub fn has_only(self, test: impl Fn(&str) -> bool) -> bool {
        self.visible().next().is_some() && self.visible().all(test) && !self.is_hidden()
    }
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(config: Config<'a>, id: &'a str, body: &'a Value) -> Self {
        Pipeline { id, body, config }
    }

    pub fn signal(self) -> &'a str {
        type_of(self.id)
    }

    pub fn path(self) -> Path {
        Path::of(PIPELINES).key(self.id)
    }

    /// One of [`Kind::STAGES`].
    pub fn stage(self, stage: Kind) -> Ids<'a> {
        match self.body {
            Value::Map(stages) => Ids::of(stages.get(stage.section())),
            // A list in place of the map is a mistake, so its entries belong to no stage.
            Value::List(_) => Ids(&Value::Bool(false)),
            unset_or_hidden => Ids(unset_or_hidden),
        }
    }

    /// Whether its ID and all of its lists are written out.
    pub fn is_known(self) -> bool {
        self.body.as_map().is_some()
            && !has_reference(self.id)
            && Kind::STAGES.iter().all(|it| !self.stage(*it).is_hidden())
    }

    /// The visible entries of all its lists.
    pub fn components(self) -> impl Iterator<Item = (Kind, &'a str)> {
        Kind::STAGES
            .into_iter()
            .flat_map(move |stage| self.entries(stage))
    }

    /// Its visible receivers or exporters, without connectors.
    pub fn ends(self, stage: Kind) -> impl Iterator<Item = &'a str> {
        self.entries(stage)
            .filter_map(move |(kind, id)| (kind == stage).then_some(id))
    }

    /// The connectors among its visible receivers or exporters.
    pub fn connectors(self, stage: Kind) -> impl Iterator<Item = &'a str> {
        self.entries(stage)
            .filter_map(|(kind, id)| (kind == Kind::Connector).then_some(id))
    }

    /// The visible exporters through which records leave the collector.
    pub fn exits(self) -> impl Iterator<Item = &'a str> {
        self.ends(Kind::Exporter)
            .filter(|id| Output::of(id) != Output::Discarded)
    }

    /// Whether all of its receivers, or all of its exporters, do nothing.
    pub fn is_inert(self, stage: Kind) -> bool {
        self.stage(stage).has_only(|id| stage.has(id, Trait::Inert))
    }

    /// The visible entries of a list, up to a processor that exports by itself.
    pub fn reached(self, stage: Kind) -> impl Iterator<Item = &'a str> {
        self.stage(stage)
            .visible()
            .take_while(move |id| !stage.has(id, Trait::EndsPipeline))
    }

    /// Whether one of its processors exports by itself.
    pub fn ends_early(self) -> bool {
        self.stage(Kind::Processor)
            .visible()
            .any(|id| Kind::Processor.has(id, Trait::EndsPipeline))
    }

    /// The exporters with a backend that its records reach, also through connectors. `None` if some are hidden.
    ///
    /// This reads all pipelines of the config.
    pub fn senders(self) -> Option<BTreeSet<&'a str>> {
        let all = Vec::from_iter(self.config.pipelines());
        let start = all.iter().position(|it| it.id == self.id);
        let mut senders = BTreeSet::new();
        for at in self.config.graph().reach(start, |_| true) {
            if all[at].stage(Kind::Exporter).is_hidden() {
                return None;
            }
            senders.extend(
                all[at]
                    .ends(Kind::Exporter)
                    .filter(|id| Output::of(id) == Output::Sent),
            );
        }
        Some(senders)
    }

    fn entries(self, stage: Kind) -> impl Iterator<Item = (Kind, &'a str)> {
        self.stage(stage)
            .visible()
            .map(move |id| (self.config.kind_in(stage, id), id))
    }
}
