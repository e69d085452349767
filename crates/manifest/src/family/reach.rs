//! `metadata.reach`, with which a reviewed manifest confirms what an operator would confirm with `--reach`.

use otelconfig::value::Map;

use crate::reader::Reader;
use crate::scalar::integer;

const AT: &str = "metadata.reach";

/// It is not stored, and does not make families unequal.
#[derive(Clone, Debug, Default)]
pub struct ConfirmedReach {
    up_to: u64,
    /// The families that may lose agents.
    from: Vec<String>,
}

impl ConfirmedReach {
    pub fn covers(&self, members: u64, taken_from: &[String]) -> bool {
        members <= self.up_to && taken_from.iter().all(|it| self.from.contains(it))
    }
}

impl PartialEq for ConfirmedReach {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

pub(super) fn read(metadata: &Map, reader: &mut Reader) -> ConfirmedReach {
    let Some(fields) = metadata.get("reach").and_then(|it| reader.map(it, AT)) else {
        return ConfirmedReach::default();
    };
    reader.known(fields, AT, &["upTo", "from"]);
    let up_to = fields.get("upTo").and_then(integer).unwrap_or_else(|| {
        reader.mistake(
            format!("{AT}.upTo"),
            "must be a whole number: the most agents that a rollout may reach",
        );
        0
    });
    ConfirmedReach {
        up_to,
        from: reader.words(fields, AT, "from"),
    }
}
