//! Writes an overlay's components so that they reach the collector unchanged.

use otelconfig::add::overlay::Overlay;
use otelconfig::read::merge;
use otelconfig::value::{Map, Value};

use crate::config_file::Form;

pub(super) fn components(overlay: &Overlay, form: Form, flux: bool) -> Value {
    let parsed = proto::yaml::parse(&overlay.config).unwrap_or_default();
    let mut components = Value::Map(parsed.as_map().map(merge::expand).unwrap_or_default());
    let leaves = components.leaves().into_iter();
    for path in Vec::from_iter(leaves.map(|(path, _)| path)) {
        let is_switch = path.segments().len() == 2 || path.to_string().contains(".protocols.");
        match components.get_mut(&path) {
            // Helm and the API server drop a key whose value is null.
            Some(leaf @ Value::Null) if is_switch => *leaf = Value::Map(Map::new()),
            Some(Value::String(text)) => *text = escaped(text, form, flux),
            _ => {}
        }
    }
    components
}

fn escaped(text: &str, form: Form, flux: bool) -> String {
    let escaped = match form {
        // The chart runs its config through `tpl`.
        Form::Helm { .. } => text.replace("{{", "{{`{{`}}"),
        Form::Sidecar => for_kubelet(text),
        _ => text.to_owned(),
    };
    match flux && !survives_flux(text) {
        true => escaped.replace('$', "$$"),
        false => escaped,
    }
}

/// Flux expands `${…}` and halves `$$`. A collector reads `$1` as it reads `$$1`, so most statements need no escape.
pub(super) fn survives_flux(text: &str) -> bool {
    !text.contains("${") && !text.contains("$$$")
}

/// Escapes `$$` and `$(`, which the kubelet expands in a variable's value.
pub fn for_kubelet(text: &str) -> String {
    let next = text.chars().skip(1).chain([' ']);
    let copies = |(this, next)| {
        std::iter::repeat_n(
            this,
            1 + usize::from(this == '$' && matches!(next, '$' | '(')),
        )
    };
    text.chars().zip(next).flat_map(copies).collect()
}
