//! Host lists from `kubectl get nodes -o json`, and JSON arrays of names. Only names and environment labels are kept while
//! parsing, so memory does not grow with the rest of the file.

use std::fmt;

use fleet::coverage::ENVIRONMENT_KEYS;
use proto::api::HostListFormat;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::{Entry, HOSTS_MAX, HostList, quoted, shortened, too_many};

const FORMATS: &str = "save `kubectl get nodes -o json`, or one array of names";

pub(super) fn read(text: &str, label: &str, list: &mut HostList) -> Result<Vec<Entry>, String> {
    let chosen = [label];
    let mut found = Found {
        labels: if label.is_empty() {
            &ENVIRONMENT_KEYS
        } else {
            &chosen
        },
        ..Found::default()
    };
    // The output for several clusters may have been appended to one file.
    let mut json = serde_json::Deserializer::from_str(text);
    while json.end().is_err() {
        let read = Reader(&mut found, Part::File).deserialize(&mut json);
        read.map_err(|error| format!("cannot read the JSON: {error}"))?;
    }
    list.format = match found.has_nodes {
        true => HostListFormat::Kubernetes,
        false => HostListFormat::Text,
    };
    if !label.is_empty() && found.used.is_empty() {
        return Err(format!(
            "no node has the label {}: check --environment-column",
            quoted(label)
        ));
    }
    let used = found.used.iter().map(|index| quoted(found.labels[*index]));
    list.notes
        .extend(used.map(|label| format!("environments are from the label {label}")));
    Ok(found.entries)
}

#[derive(Default)]
struct Found<'a> {
    /// The labels that name an environment, best first, and the indexes of those that occur.
    labels: &'a [&'a str],
    used: std::collections::BTreeSet<usize>,
    entries: Vec<Entry>,
    has_nodes: bool,
    /// Of the object that is being read.
    name: Option<String>,
    environment: Option<(usize, String)>,
}

/// Where a value stands.
#[derive(Clone, Copy, PartialEq)]
enum Part {
    File,
    Items,
    Item,
    Metadata,
    Labels,
}

struct Reader<'a, 'b>(&'a mut Found<'b>, Part);

impl Found<'_> {
    fn add<E: Error>(&mut self, name: &str) -> Result<(), E> {
        if self.entries.len() >= 2 * HOSTS_MAX {
            return Err(E::custom(too_many()));
        }
        self.entries.push(Entry {
            place: format!("item {}", self.entries.len() + 1),
            name: shortened(name).to_owned(),
            environment: self.environment.take().unwrap_or_default().1,
        });
        Ok(())
    }

    fn label(&mut self, key: &str, value: &str) {
        if let Some(index) = self.labels.iter().position(|label| *label == key) {
            self.used.insert(index);
            if self.environment.as_ref().is_none_or(|best| index < best.0) {
                self.environment = Some((index, shortened(value).to_owned()));
            }
        }
    }

    /// Ends a node, or a list of nodes. The API server's own lists leave out the kind of their items.
    fn end_object<E: Error>(&mut self, kind: &str, is_list: bool) -> Result<(), E> {
        let (number, name) = (self.entries.len() + 1, self.name.take());
        self.has_nodes = true;
        let problem = match (kind, name) {
            ("" | "List" | "NodeList", _) if is_list => return Ok(()),
            ("" | "Node", Some(name)) => return self.add(&name),
            ("" | "Node", None) => format!("item {number} has no metadata.name"),
            _ if is_list => format!("the list is a {}, not a NodeList", quoted(kind)),
            _ => format!("item {number} is a {}, not a Node", quoted(kind)),
        };
        Err(E::custom(format!("{problem} ({FORMATS})")))
    }
}

impl<'de> DeserializeSeed<'de> for Reader<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reader<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a node or a name ({FORMATS})")
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        match self.1 {
            Part::Item => self.0.add(""),
            _ => Ok(()),
        }
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<(), E> {
        match self.1 {
            Part::Item => self.0.add(name),
            _ => Err(E::custom(format!("unexpected string ({FORMATS})"))),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        // An inner array could be a row with an environment, or more names.
        if !matches!(self.1, Part::File | Part::Items) {
            return Err(Error::custom(format!(
                "unexpected nested array ({FORMATS})"
            )));
        }
        while items
            .next_element_seed(Reader(self.0, Part::Item))?
            .is_some()
        {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Reader(found, part) = self;
        let (mut kind, mut is_list) = (None::<String>, false);
        while let Some(key) = map.next_key::<String>()? {
            match (part, key.as_str()) {
                (Part::File | Part::Item, "kind") => kind = map.next_value()?,
                (Part::File | Part::Item, "items") => {
                    map.next_value_seed(Reader(found, Part::Items))?;
                    is_list = true;
                }
                (Part::File | Part::Item, "metadata") => {
                    map.next_value_seed(Reader(found, Part::Metadata))?;
                }
                (Part::Metadata, "name") => found.name = map.next_value()?,
                (Part::Metadata, "labels") => map.next_value_seed(Reader(found, Part::Labels))?,
                (Part::Labels, key) => {
                    if let Some(value) = map.next_value::<Option<String>>()? {
                        found.label(key, &value);
                    }
                }
                (Part::Items, _) => {
                    return Err(Error::custom(format!(
                        "`items` is not an array ({FORMATS})"
                    )));
                }
                _ => map.next_value().map(|IgnoredAny| ())?,
            }
        }
        match part {
            Part::File | Part::Item => found.end_object(&kind.unwrap_or_default(), is_list),
            _ => Ok(()),
        }
    }
}
