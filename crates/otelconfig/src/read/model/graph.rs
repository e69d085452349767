//! Which pipelines feed which through connectors.

use std::collections::BTreeMap;

/// Connectors are nodes of their own, so that its size is linear in the config's.
#[derive(Debug, Default)]
pub struct Graph {
    /// For each pipeline, the connectors that it exports to.
    outputs: Vec<Vec<usize>>,
    /// For each connector, the pipelines that receive from it.
    receivers: Vec<Vec<usize>>,
}

impl Graph {
    /// From the connectors that each pipeline receives from and exports to.
    pub fn new<Id: Ord>(pipelines: impl Iterator<Item = [Vec<Id>; 2]>) -> Self {
        let (mut graph, mut numbers) = (Graph::default(), BTreeMap::new());
        for (pipeline, ends) in pipelines.enumerate() {
            let [inputs, outputs] = ends.map(|ids| {
                Vec::from_iter(ids.into_iter().map(|id| {
                    let next = numbers.len();
                    *numbers.entry(id).or_insert(next)
                }))
            });
            graph.receivers.resize(numbers.len(), vec![]);
            for connector in inputs {
                graph.receivers[connector].push(pipeline);
            }
            graph.outputs.push(outputs);
        }
        graph
    }

    /// The same graph, against the flow of data.
    #[must_use]
    pub fn reversed(&self) -> Self {
        Graph {
            outputs: transposed(&self.receivers, self.outputs.len()),
            receivers: transposed(&self.outputs, self.receivers.len()),
        }
    }

    /// These pipelines and all that they lead to, once each. A pipeline that is not open is left out, and leads nowhere.
    pub fn reach(
        &self,
        from: impl IntoIterator<Item = usize>,
        is_open: impl Fn(usize) -> bool,
    ) -> Vec<usize> {
        let mut seen = vec![false; self.outputs.len()];
        let mut crossed = vec![false; self.receivers.len()];
        let (mut pending, mut reached) = (Vec::from_iter(from), vec![]);
        while let Some(pipeline) = pending.pop() {
            if std::mem::replace(&mut seen[pipeline], true) || !is_open(pipeline) {
                continue;
            }
            reached.push(pipeline);
            for connector in &self.outputs[pipeline] {
                if !std::mem::replace(&mut crossed[*connector], true) {
                    pending.extend(&self.receivers[*connector]);
                }
            }
        }
        reached
    }
}

fn transposed(edges: &[Vec<usize>], targets: usize) -> Vec<Vec<usize>> {
    let mut sources = vec![vec![]; targets];
    for (from, all) in edges.iter().enumerate() {
        all.iter().for_each(|to| sources[*to].push(from));
    }
    sources
}
