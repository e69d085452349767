//! Adapts a rig to sample data, and finds the pipelines whose output depends on a connector that does not run.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::judge::leak_test::Signal;
use otelconfig::read::model::type_of;

use super::{Ends, Pipeline, Rig};

impl Rig {
    /// The rig with one more pipeline for each signal, which exports the input unchanged.
    pub(crate) fn for_sample(
        &self,
        receiver: Option<&str>,
        signals: &BTreeSet<Signal>,
    ) -> Result<Rig, String> {
        let mut rig = self.clone();
        if let Some(receiver) = receiver {
            let known: BTreeSet<_> = self
                .pipelines
                .iter()
                .flat_map(|it| &it.receivers.outside)
                .map(String::as_str)
                .collect();
            if !known.contains(receiver) {
                return Err(format!(
                    "no pipeline has a receiver `{receiver}`; the receivers are {}",
                    Vec::from_iter(known).join(", ")
                ));
            }
            // A pipeline needs a receiver, so the others become entries to which nothing is sent.
            for Pipeline { receivers, .. } in &mut rig.pipelines {
                if !receivers.outside.contains(receiver) {
                    receivers.converters.append(&mut receivers.outside);
                }
            }
        }
        for &signal in signals {
            let name = signal.name();
            let mut open = rig
                .pipelines
                .iter()
                .filter(|it| !it.receivers.outside.is_empty());
            let Some(receivers) = open
                .find(|it| it.signal == signal)
                .map(|it| it.receivers.outside.clone())
            else {
                let receiver =
                    receiver.map_or("a receiver".to_owned(), |it| format!("receiver {it}"));
                return Err(format!(
                    "the input has {name}, but no {name} pipeline has {receiver}"
                ));
            };
            rig.pipelines.push(Pipeline {
                id: name.to_owned(),
                signal,
                receivers: Ends {
                    outside: receivers,
                    ..Ends::default()
                },
                processors: vec![],
                unknown: None,
                exporters: Ends::default(),
            });
        }
        Ok(rig)
    }

    pub(crate) fn all_exporters(&self) -> BTreeSet<&str> {
        (0..self.pipelines.len())
            .flat_map(|at| self.exporters(at))
            .collect()
    }

    /// What does not run as it is written, such as `processor k8sattributes`.
    pub fn not_run(&self) -> Vec<String> {
        let references = self
            .unresolved
            .iter()
            .map(|id| format!("references in processor {id}"));
        crate::report::first_names(&self.bypassed.iter().cloned().chain(references).collect())
    }

    /// The pipelines that got records through a connector which would have chosen among routes, with that connector.
    pub(crate) fn routers(&self, has_records: impl Fn(usize) -> bool) -> BTreeMap<usize, &str> {
        self.behind(has_records, |from, to| {
            let mut shared = from.exporters.forwards.intersection(&to.receivers.forwards);
            shared.find(|id| from.signal == to.signal && type_of(id) != "forward")
        })
    }

    /// The pipelines that would get what a connector makes of the records, with that connector.
    pub(crate) fn converters_before(
        &self,
        has_records: impl Fn(usize) -> bool,
    ) -> BTreeMap<usize, &str> {
        self.behind(has_records, Pipeline::converter_to)
    }

    /// Everything downstream of a `link` that leaves a pipeline with records.
    fn behind<'a>(
        &'a self,
        has_records: impl Fn(usize) -> bool,
        link: impl Fn(&'a Pipeline, &'a Pipeline) -> Option<&'a String>,
    ) -> BTreeMap<usize, &'a str> {
        let all = || self.pipelines.iter().enumerate();
        let mut pending = vec![];
        for (_, from) in all().filter(|(at, _)| has_records(*at)) {
            pending.extend(all().filter_map(|(at, to)| Some((at, link(from, to)?.as_str()))));
        }
        let mut found = BTreeMap::new();
        while let Some((at, connector)) = pending.pop() {
            if found.insert(at, connector).is_none() {
                let from = &self.pipelines[at];
                let next = all()
                    .filter(|(_, to)| from.links_to(to) > 0 || from.converter_to(to).is_some());
                pending.extend(next.map(|(at, _)| (at, connector)));
            }
        }
        found
    }
}

impl Pipeline {
    fn converter_to<'a>(&'a self, next: &'a Pipeline) -> Option<&'a String> {
        self.exporters
            .converters
            .intersection(&next.receivers.converters)
            .next()
    }
}
