//! The services and fields in which the native engine found matches.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use fleet::usage::counts::{SIGNALS, Step, Subject};
use itertools::Itertools;
use otelconfig::add::sensitive::Sensitive;
use proto::api;
use serde::{Deserialize, Serialize};

/// Beyond this many, the smaller half is dropped, so the figures of small sources can be too low.
const TRACKED_MAX: usize = 10_000;
const LISTED_MAX: usize = 500;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Place {
    family: String,
    service: String,
    field: String,
    signal: String,
    pattern: String,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Found {
    exported: u64,
    masked: u64,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Sources {
    places: BTreeMap<Place, Found>,
}

impl Sources {
    pub(super) fn add_step(&mut self, family: &str, step: &Step, counter: &Sensitive) {
        for matches in &step.matches {
            if let Subject::Source(source) = &matches.subject
                && let Some(pattern) = counter.names().nth(source.pattern.into())
            {
                let place = Place {
                    family: family.to_owned(),
                    service: source.service.clone(),
                    field: source.field.clone(),
                    signal: SIGNALS[usize::from(matches.signal)].to_owned(),
                    pattern: pattern.to_owned(),
                };
                let records = u64::from(matches.records);
                let masked = if source.was_masked { records } else { 0 };
                self.add(
                    place,
                    Found {
                        exported: records - masked,
                        masked,
                    },
                );
            }
        }
    }

    pub(super) fn merge(&mut self, other: Sources) {
        for (place, found) in other.places {
            self.add(place, found);
        }
    }

    fn add(&mut self, place: Place, found: Found) {
        let own = self.places.entry(place).or_default();
        own.exported += found.exported;
        own.masked += found.masked;
        if self.places.len() > TRACKED_MAX {
            self.places = self.largest(TRACKED_MAX / 2).collect();
        }
    }

    fn largest(&self, limit: usize) -> impl Iterator<Item = (Place, Found)> {
        self.places
            .iter()
            .sorted_by_key(|(_, found)| Reverse(**found))
            .take(limit)
            .map(|(place, found)| (place.clone(), *found))
    }

    pub(super) fn to_api(&self) -> Vec<api::LeakSource> {
        let source = |(place, found): (Place, Found)| api::LeakSource {
            family: place.family,
            service: place.service,
            field: place.field,
            signal: place.signal,
            pattern: place.pattern,
            matched: found.exported,
            masked: found.masked,
        };
        self.largest(LISTED_MAX).map(source).collect()
    }
}
