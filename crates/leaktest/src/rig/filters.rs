//! Finds and removes the filters that drop a test's records. An allowlist does, although it lets real data through.

use std::collections::BTreeSet;

use otelconfig::judge::leak_test::Signal;
use otelconfig::read::model::type_of;

use super::{Ends, PIPELINES_MAX, Pipeline, Rig};

impl Rig {
    /// A rig with one pipeline for each filter and signal of this one. A pipeline has its filter's ID.
    pub(crate) fn filters_alone(&self) -> Rig {
        let used = self
            .pipelines
            .iter()
            .flat_map(|it| it.processors.iter().map(|id| (it.signal, id)));
        let filters: BTreeSet<_> = used.filter(|(_, id)| type_of(id) == "filter").collect();
        let outside = || Ends {
            outside: ["otlp".to_owned()].into(),
            ..Ends::default()
        };
        let pipeline = |(signal, id): (Signal, &String)| Pipeline {
            id: id.clone(),
            signal,
            receivers: outside(),
            processors: vec![id.clone()],
            unknown: None,
            exporters: outside(),
        };
        Rig {
            pipelines: filters
                .into_iter()
                .take(PIPELINES_MAX)
                .map(pipeline)
                .collect(),
            ..self.clone()
        }
    }

    /// Bypasses each of these filters for its signal.
    pub(crate) fn without(&self, filters: &[(Signal, String)]) -> Rig {
        let mut rig = self.clone();
        for (signal, id) in filters {
            let pipelines = rig.pipelines.iter_mut().filter(|it| it.signal == *signal);
            pipelines.for_each(|it| it.processors.retain(|other| other != id));
            rig.bypassed.insert(format!(
                "processor {id} (it drops the test's {})",
                signal.name()
            ));
        }
        rig
    }
}
