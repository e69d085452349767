//! Warns where the look of one row's value gives a setting a type that was hardly meant.

use otelconfig::add::variables::{
    Reference, Variables, may_refer, references, row_names, substitute,
};
use otelconfig::family::Role;
use otelconfig::judge::validate::Finding;
use otelconfig::value::{Segment, Value};

pub(crate) fn warnings(role: &Role, variables: &Variables) -> Vec<Finding> {
    let files = role.config.values().filter(|it| may_refer(&it.body));
    let documents = files.filter_map(|it| proto::yaml::parse(&it.body).ok());
    let of_document = |document: Value| {
        let references = references(&document).unwrap_or_default().into_iter();
        let warn = |it: Reference| warning(document.get(&it.path)?, &it, variables);
        references.filter_map(warn).collect::<Vec<_>>()
    };
    documents.flat_map(of_document).collect()
}

fn warning(
    scalar: &Value,
    Reference { name, path }: &Reference,
    variables: &Variables,
) -> Option<Finding> {
    let (mut texts, mut others) = (vec![], vec![]);
    for (key, values) in variables.all() {
        match substitute(scalar, values) {
            // The collector decides the type of what it resolves.
            Value::String(text) if text.starts_with("${") => {}
            Value::String(_) => texts.push(key),
            _ => others.push(key),
        }
    }
    let takes_text =
        matches!(path.segments(), [.., Segment::Key(map), Segment::Key(_)] if map == "headers");
    if others.is_empty() || texts.is_empty() && !takes_text {
        return None;
    }
    let as_text = format!("write `${{var:{name}:string}}`");
    let message = match takes_text || others.len() <= texts.len() {
        true => format!(
            "{path} is a number or boolean in {}: for text, {as_text}",
            row_names(&others)
        ),
        false => format!(
            "{path} is text in {}, but a number or boolean in the others: correct the value, or {as_text}",
            row_names(&texts)
        ),
    };
    Some(Finding::warning(path.clone(), message))
}
