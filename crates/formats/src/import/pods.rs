//! Notices when a chart's pods have changed in a list that the values of `muster connect` repeat.
//!
//! Helm replaces lists, so those values override the team's own. A new Secret in `extraEnvs` has no effect until they are
//! written again. Both the values and the family therefore keep a digest of the lists that the team's values gave.

use otelconfig::read::redact::redact;
use otelconfig::value::Value;
use primitives::digest::Digest;

use super::Import;
use super::record::Record;
use crate::config_file::ConfigFile;
use crate::patch::{list, text};
use crate::render::workloads;

const LINE: &str = "# Written for the pods with digest ";

/// The lists of a chart's pods.
pub struct PodLists(Value);

impl PodLists {
    /// `None` unless the file is a chart's output, with one workload that mounts the config.
    pub fn of(file: &ConfigFile) -> Option<Self> {
        let [workload] = &workloads::of(file)[..] else {
            return None;
        };
        let (_, container) = workload.containers.first()?;

        // The chart derives this variable from the memory limit, which no list replaces.
        let env = list(container, &["env"]).filter(|it| text(it, &["name"]) != "GOMEMLIMIT");
        let others = [
            (*container, "args"),
            (container, "volumeMounts"),
            (workload.pod, "volumes"),
            (workload.pod, "initContainers"),
        ];
        let others =
            others.map(|(parent, key)| Value::List(list(parent, &[key]).cloned().collect()));
        Some(PodLists(Value::List(
            [Value::List(env.cloned().collect())]
                .into_iter()
                .chain(others)
                .collect(),
        )))
    }

    /// The comment for the values. They have any literal secrets themselves, so its digest covers those too.
    pub fn comment(&self) -> String {
        format!("{LINE}{}.\n", digest(&self.0))
    }

    /// Whether these values repeat the present lists. `None` if they have no [`Self::comment`].
    pub fn are_in_values(&self, values: &str) -> Option<bool> {
        let line = values.lines().find(|it| it.starts_with(LINE))?;
        Some(line == self.comment().trim_end())
    }

    /// Adds the digest to the record of an import of files.
    pub fn record(&self, import: &mut Import) {
        if let Some(first) = import.files.first_mut() {
            *first = Record::read(first)
                .unwrap_or_default()
                .with_pods(digest(&redact(&self.0)))
                .written_into(first);
        }
    }

    /// Whether they are known to be those that a family has recorded. The record has no secret, so it cannot vouch for one.
    pub(super) fn are_recorded_as(&self, recorded: &str) -> bool {
        redact(&self.0) == self.0 && digest(&self.0) == recorded
    }
}

fn digest(lists: &Value) -> String {
    Digest::of("muster.pods.v1", &[&lists.canonical_bytes()]).to_hex()
        [..super::record::DIGEST_DIGITS]
        .to_owned()
}
