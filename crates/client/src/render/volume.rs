//! The output of `muster flows --by`.

use primitives::wording::{byte_rate, duration};
use proto::api::{self, VolumeBy};

use crate::render::table::table;
use crate::render::text::{clean, or_dash, plural, thousands, timestamp};

/// `limit` is the number of rows.
pub fn report(volume: &api::Volume, by: VolumeBy, limit: usize) -> String {
    if volume.rows.is_empty() {
        return "nothing was counted in this period\n".to_owned();
    }

    let (name, less) = match by {
        VolumeBy::Source => (Some("SOURCE"), ">REFUSED"),
        VolumeBy::Destination => (Some("DESTINATION"), ">LOST"),
        VolumeBy::Team | VolumeBy::Unspecified => (None, ">FILTERED"),
    };
    let row = |it: &api::VolumeRow| {
        let change = match it.change {
            Some(change) => format!("{:+.0}%", change * 100.0),
            None if volume.previous_from_ms < volume.from_ms => "new".to_owned(),
            None => "-".to_owned(),
        };
        let cells = [
            or_dash(&it.team),
            or_dash(&it.family),
            clean(&it.signal),
            thousands(it.records),
            change,
            byte_rate(it.bytes.map(|it| it as f64)),
            thousands(if name.is_some() {
                it.failed
            } else {
                it.dropped
            }),
        ];
        Vec::from_iter(name.map(|_| or_dash(&it.name)).into_iter().chain(cells))
    };

    let headers = Vec::from_iter(name.into_iter().chain([
        "TEAM", "FAMILY", "SIGNAL", ">RECORDS", ">CHANGE", ">BYTES", less,
    ]));
    let compared = match volume.from_ms - volume.previous_from_ms {
        0 => "Nothing is stored from before".to_owned(),
        ms => format!("CHANGE compares rates with the {} before", duration(ms)),
    };
    let mut text = format!("Since {}. {compared}.\n\n", timestamp(volume.from_ms));
    text += &table(&headers, volume.rows.iter().take(limit).map(row));

    let more = volume.rows.len().saturating_sub(limit) as u64 + volume.omitted;
    if more > 0 {
        text += &format!("and {}; --limit 0 shows all\n", plural(more, "smaller row"));
    }
    text
}
