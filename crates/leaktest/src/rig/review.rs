//! Adapts a rig to the review of an edit: each receiver is an entry of its own, and routers choose their routes.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use otelconfig::add::tenant::team_of;
use otelconfig::judge::leak_test::Signal;
use otelconfig::read::model::{Config, Kind, Output, type_of};
use otelconfig::value::{Map, Value};

use super::{Ends, Entry, Rig};
use crate::references;

/// None of them names a file, an address or an extension.
const ROUTING_SETTINGS: [&str; 4] = ["table", "default_pipelines", "error_mode", "match_once"];

impl Rig {
    /// Also returns the signals of each receiver. `config` is the one that this rig is of.
    pub(crate) fn for_review(
        mut self,
        config: Config<'_>,
    ) -> (Rig, BTreeMap<String, BTreeSet<Signal>>) {
        let mut receivers: BTreeMap<String, BTreeSet<Signal>> = BTreeMap::new();
        for pipeline in &mut self.pipelines {
            for id in std::mem::take(&mut pipeline.receivers.outside) {
                receivers
                    .entry(id.clone())
                    .or_default()
                    .insert(pipeline.signal);
                pipeline.receivers.converters.insert(id);
            }
        }

        for id in config
            .defined(Kind::Connector)
            .filter(|id| type_of(id) == "routing")
        {
            let settings = config
                .settings(Kind::Connector, id)
                .and_then(|it| self.router(it));
            if let Some(settings) =
                settings.filter(|_| self.bypassed.contains(&format!("connector {id}")))
            {
                self.bypassed.remove(&format!("connector {id}"));
                self.routers.insert(id.to_owned(), settings);
            }
        }
        (self, receivers)
    }

    /// A router's settings with the names that its pipelines have in the rig. `None` if it cannot run.
    fn router(&self, written: &Value) -> Option<Value> {
        let mut keys = written.as_map()?.keys();
        let mut settings = keys
            .all(|it| ROUTING_SETTINGS.contains(&&**it))
            .then(|| references::remove(written, &mut false))?;

        // The rig of a config with many tenants lacks some of their pipelines.
        let routes = written.list_at(&["table"]).iter();
        let mut names = routes
            .flat_map(|it| it.list_at(&["pipelines"]))
            .filter_map(Value::as_str);
        if names.any(|id| team_of(id).is_some() && self.pipelines.iter().all(|it| it.id != id)) {
            return None;
        }

        let rename = |list: Option<&mut Value>| {
            let Some(Value::List(names)) = list else {
                return;
            };
            for name in names {
                let at = self
                    .pipelines
                    .iter()
                    .position(|it| Some(&*it.id) == name.as_str());
                *name = at.map_or(Value::Null, |at| self.rendered_name(at).into());
            }
        };
        rename(settings.at_mut(&["default_pipelines"]));
        if let Some(Value::List(table)) = settings.at_mut(&["table"]) {
            table
                .iter_mut()
                .for_each(|it| rename(it.at_mut(&["pipelines"])));
        }
        Some(settings)
    }

    /// The exporters of a pipeline through which records leave the collector.
    pub(crate) fn backends(&self, pipeline: usize) -> impl Iterator<Item = &str> {
        self.exporters(pipeline)
            .filter(|id| Output::of(id) > Output::Printed)
    }

    /// The receivers and signals whose way differs from `before`, unless a sample takes the same way on both sides.
    pub(crate) fn untried<'a>(
        &'a self,
        before: &'a Rig,
        fed: &BTreeSet<(&str, Signal)>,
    ) -> Vec<(&'a str, Signal)> {
        let ways = |(id, signal): (&str, Signal)| [before, self].map(|it| it.way(id, signal));
        let tried = Vec::from_iter(fed.iter().copied().map(ways));

        let is_untried = |source: &(&str, Signal)| {
            let own = ways(*source);
            own[0] != own[1] && !tried.contains(&own)
        };
        let all = BTreeSet::from_iter(before.sources().chain(self.sources()));
        all.into_iter().filter(is_untried).collect()
    }

    /// Each receiver and each connector that makes new records, with every signal.
    pub(crate) fn sources(&self) -> impl Iterator<Item = (&str, Signal)> {
        let ids = self.entries().into_iter().filter_map(|it| match it {
            Entry::Converter(id) => Some(id),
            Entry::Receivers => None,
        });
        ids.cartesian_product(Signal::ALL)
    }

    /// The IDs of the pipelines that feed a connector.
    pub(crate) fn inputs_of(&self, connector: &str) -> BTreeSet<String> {
        let feeding = self
            .pipelines
            .iter()
            .filter(|it| it.exporters.converters.contains(connector));
        feeding.map(|it| it.id.clone()).collect()
    }

    /// The exporters through which a source's records can leave the collector.
    pub(crate) fn backends_of(&self, source: &str, signal: Signal) -> BTreeSet<String> {
        let paths = self.paths(Entry::Converter(source), signal);
        let reached = paths.iter().positions(|it| *it > 0);
        reached
            .flat_map(|at| self.backends(at))
            .map(str::to_owned)
            .collect()
    }

    /// For each pipeline that a receiver's records get to, its processors' settings for that signal, and its exporters.
    fn way(&self, receiver: &str, signal: Signal) -> Vec<(Vec<Map>, &Ends)> {
        let others: &[&str] = match signal {
            Signal::Logs => &["trace", "span", "metric"],
            Signal::Traces => &["log", "metric"],
            Signal::Metrics => &["log", "trace", "span"],
        };
        let settings = |id: &String| {
            let mut own = self.processors.get(id)?.as_map()?.clone();
            own.retain(|key, _| !others.iter().any(|it| key.starts_with(it)));
            Some(own)
        };

        let paths = self.paths(Entry::Converter(receiver), signal);
        let reached = self.pipelines.iter().zip(paths).filter(|it| it.1 > 0);
        let steps = reached.map(|(it, _)| {
            (
                it.processors.iter().filter_map(settings).collect(),
                &it.exporters,
            )
        });
        steps.collect()
    }

    /// The processors that run otherwise than `before`, with stand-ins for their references.
    pub(crate) fn unresolved_edits<'a>(
        &'a self,
        before: &'a Rig,
    ) -> impl Iterator<Item = &'a String> {
        self.unresolved
            .iter()
            .filter(|id| self.processors.get(*id) != before.processors.get(*id))
    }

    /// The settings of the processors that mask, once for each pipeline that has them.
    pub(crate) fn masks(&self) -> Vec<(Signal, &Value)> {
        let steps = self
            .pipelines
            .iter()
            .flat_map(|it| it.processors.iter().map(|id| (it.signal, id)));
        let masking =
            steps.filter(|(_, id)| ["redaction", "sensitive_data"].contains(&type_of(id)));
        masking
            .filter_map(|(signal, id)| Some((signal, self.processors.get(id)?)))
            .sorted()
            .collect()
    }
}
