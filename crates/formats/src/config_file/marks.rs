//! The comments by which a rendering is found again and undone.

use otelconfig::read::model::{Config, Kind};
use otelconfig::value::{Map, Path, Value};

use crate::yaml_file::YamlFile;

/// Follows the ID of each component that [`crate::render`] adds.
pub const RENDERED: &str = "# added by muster overlays render";
/// Follows a pipeline or section that was empty. To Helm and to a collector's merge, no list differs from an empty one.
const BEFORE: &str = "# before muster overlays render: ";
const NO_PROCESSORS: &str = "no processors";

pub(super) const ALL: [&str; 2] = [RENDERED, BEFORE];

/// The comments that let [`restore`] return from `rendered` to `own`.
pub fn of_filled(own: &Value, rendered: &Value) -> Vec<(Path, String)> {
    let mut marks = vec![];
    for path in Kind::ALL.map(|it| Path::of([it.section()])) {
        let was = own
            .get(&path)
            .filter(|it| it.as_map().is_none_or(Map::is_empty));
        if let Some(was) = was.filter(|it| rendered.get(&path) != Some(it)) {
            marks.push((path, format!("{BEFORE}{was}")));
        }
    }
    for pipeline in Config::of(own).pipelines() {
        let list = pipeline.path().key("processors");
        if own.get(&list).is_none() && rendered.get(&list).is_some() {
            marks.push((pipeline.path(), format!("{BEFORE}{NO_PROCESSORS}")));
        }
    }
    marks
}

/// `config` is the one at `at`, without the rendered components.
pub(super) fn restore(config: &mut Value, file: &YamlFile, document: usize, at: &Path) {
    let pipelines = Path::of(otelconfig::read::model::PIPELINES);
    for (id, _) in file.commented(document, &at.join(&pipelines), BEFORE) {
        if let Some(Value::Map(lists)) = config.get_mut(&pipelines.key(&id)) {
            lists.retain(|key, it| key != "processors" || *it != Value::List(vec![]));
        }
    }
    let Value::Map(sections) = config else { return };
    for (section, was) in file.commented(document, at, BEFORE) {
        sections.entry(section).or_insert(match &*was {
            "{}" => Value::Map(Map::new()),
            _ => Value::Null,
        });
    }
}
