//! The keys of a YAML text with their line numbers, which parsed values do not keep.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};

/// A map entry, a list item or a document.
#[derive(Clone, Default)]
pub struct Node {
    /// `[N]` for a list item.
    pub key: String,
    /// Of the key, from 1.
    pub line: usize,
    /// Empty unless it is a scalar.
    pub text: Rc<str>,
    /// Where the text of a literal block begins. Other styles of string do not keep their lines.
    pub block_line: Option<usize>,
    pub children: Rc<[Node]>,
}

/// The documents that are not empty. There are none if the text is not valid YAML.
pub fn documents(yaml: &str) -> Vec<Node> {
    // This also enforces the limits on depth and aliases, on which the recursion below relies.
    if proto::yaml::parse_all(yaml).is_err() {
        return vec![];
    }
    let mut builder = Builder {
        events: Parser::new_from_str(yaml)
            .map_while(Result::ok)
            .map(|(event, span)| (event, span.start.line())),
        anchors: BTreeMap::new(),
    };
    let is_null = |node: &Node| matches!(&*node.text, "~" | "null" | "Null" | "NULL");
    let all = std::iter::from_fn(|| builder.node());
    all.filter(|node| !is_null(node)).collect()
}

struct Builder<I> {
    events: I,
    anchors: BTreeMap<usize, Node>,
}

impl<'a, I: Iterator<Item = (Event<'a>, usize)>> Builder<I> {
    /// `None` at the end of a map, a list or the text.
    fn node(&mut self) -> Option<Node> {
        let mut node = Node::default();
        let anchor = loop {
            let (event, line) = self.events.next()?;
            node.line = line;
            match event {
                Event::Scalar(text, style, anchor, _) => {
                    // The parser reports the first line that is not blank.
                    let blank = text.bytes().take_while(|byte| *byte == b'\n').count();
                    node.block_line =
                        (style == ScalarStyle::Literal).then(|| line.saturating_sub(blank));
                    node.text = match (style, &*text) {
                        (ScalarStyle::Plain, "") => "~".into(),
                        (_, text) => text.into(),
                    };
                    break anchor;
                }
                Event::SequenceStart(_, anchor, _) => {
                    node.children = self.items().into();
                    break anchor;
                }
                Event::MappingStart(_, anchor, _) => {
                    node.children = self.entries().into();
                    break anchor;
                }
                Event::Alias(anchor) => {
                    let target = self.anchors.get(&anchor).cloned().unwrap_or_default();
                    return Some(Node { line, ..target });
                }
                Event::SequenceEnd | Event::MappingEnd => return None,
                _ => {}
            }
        };
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Some(node)
    }

    fn items(&mut self) -> Vec<Node> {
        let items = std::iter::from_fn(|| self.node()).enumerate();
        let keyed = |(index, item)| Node {
            key: format!("[{index}]"),
            ..item
        };
        items.map(keyed).collect()
    }

    /// Merged entries come first, so that the map's own override them.
    fn entries(&mut self) -> Vec<Node> {
        let (mut merged, mut own) = (Vec::new(), Vec::new());
        while let Some((key, value)) = self.node().and_then(|key| Some((key, self.node()?))) {
            if &*key.text != "<<" {
                own.push(Node {
                    key: key.text.to_string(),
                    line: key.line,
                    ..value
                });
            } else if value.child("[0]").is_some() {
                let maps = value.children.iter().rev();
                merged.extend(maps.flat_map(|map| map.children.iter().cloned()));
            } else {
                merged.extend(value.children.iter().cloned());
            }
        }
        [merged, own].concat()
    }
}

impl Node {
    pub fn child(&self, key: &str) -> Option<&Node> {
        self.children.iter().rfind(|child| child.key == key)
    }

    /// Follows the path that `text` begins with, such as `a."b.c"[0]`, as far as it exists. Returns the rest of `text`.
    pub fn follow<'t>(&self, text: &'t str) -> (&Node, &'t str) {
        let path = text.strip_prefix('.').unwrap_or(text);
        let step = |child: &Node| {
            let rest = match path.starts_with('"') {
                true => path.strip_prefix(&format!("{:?}", child.key)),
                false => path.strip_prefix(&child.key),
            };
            rest.filter(|rest| rest.is_empty() || rest.starts_with(['.', '[', ' ', ':', ',']))
                .filter(|_| !child.key.is_empty())
        };
        // Keys may contain dots, so the longest match wins. Of equal keys, the last one does.
        let steps = self.children.iter().rev();
        let steps = steps.filter_map(|child| Some((child, step(child)?)));
        match steps.min_by_key(|(_, rest)| rest.len()) {
            Some((child, rest)) => child.follow(rest),
            None => (self, text),
        }
    }

    /// Descends to each of `words` in turn, until one is not found.
    pub fn named<'w>(&self, mut words: impl Iterator<Item = &'w str>) -> &Node {
        match words.next().and_then(|word| self.find(word)) {
            Some(node) => node.named(words),
            None => self,
        }
    }

    /// The first node below this one that has `word` as its key or text.
    pub fn find(&self, word: &str) -> Option<&Node> {
        let mut children = self.children.iter();
        self.child(word).or_else(|| {
            children.find_map(|child| match &*child.text == word {
                true => Some(child),
                false => child.find(word),
            })
        })
    }
}
