//! Writes overlays into a config that another tool delivers, such as Argo CD or Flux.

use otelconfig::merge;
use otelconfig::model::{Config, EXTENSIONS, Kind, PIPELINES, write};
use otelconfig::overlay::{self, Overlay};
use otelconfig::sensitive::masks;
use otelconfig::value::{Map, Path, Value};
use proto::api;

use crate::config_file::{ConfigFile, Form};

/// Linux refuses to start a process with a variable above 128 KiB. The rest is room for the Operator's own formatting.
const SIDECAR_BYTES_MAX: usize = 100 << 10;

/// The stable overlays that a file gets, in the order of composition, with a note for each one that is left out.
pub fn choose(
    stable: Vec<(u64, Overlay)>,
    request: &api::RenderOverlaysRequest,
) -> Result<Chosen, String> {
    let named = Vec::from_iter(
        request
            .overlays
            .iter()
            .map(|it| it.trim_start_matches(overlay::PREFIX)),
    );
    if let Some(name) = named
        .iter()
        .find(|name| stable.iter().all(|(_, it)| it.name != **name))
    {
        return Err(format!(
            "overlay {name} has no stable version: roll it out first"
        ));
    }
    let mut chosen = Chosen::default();
    for (version, overlay) in stable.into_iter().filter(|_| !request.remove) {
        let name = &overlay.name;
        let is_for_all = overlay.families.iter().any(|it| it == "*")
            && overlay.owners.is_empty()
            && overlay.roles.is_empty();
        if is_for_all || named.contains(&name.as_str()) {
            chosen
                .overlays
                .push((version, form(&overlay, request.native)?));
        } else {
            chosen.notes.push(format!("overlay {name} is left out, because it selects only some families, teams or roles: add it with --overlay {name}. If `muster compliance` expects it wrongly, give the overlay an exception"));
        }
    }
    chosen
        .overlays
        .sort_by_key(|(_, it)| it.sensitive.is_some());
    Ok(chosen)
}

#[derive(Default)]
pub struct Chosen {
    /// With their versions.
    pub overlays: Vec<(u64, Overlay)>,
    notes: Vec<String>,
}

impl Chosen {
    /// The config with the overlays. One that would add nothing is dropped from the list.
    fn add_to(&mut self, own: &Value, form: Form, counts: Option<bool>) -> Result<Value, String> {
        if self.overlays.iter().any(|(_, it)| it.sensitive.is_some()) {
            self.notes
                .extend(why_unverified(own, counts).map(|why| format!("not verified: {why}")));
        }
        let (running, counts) = (
            running_config(own, form)?,
            counts.unwrap_or_else(|| reports(own)),
        );
        let mut generated = Map::new();
        for (version, mut overlay) in std::mem::take(&mut self.overlays) {
            let name = &overlay.name;
            overlay.sensitive.take_if(|_| !counts);
            let next = overlay::compose(
                &running,
                generated.clone(),
                &overlay,
                &components(&overlay, form),
            )
            .map_err(|why| format!("overlay {name} cannot be added: {why}"))?;
            if next == generated {
                let why = if overlay.insert.is_empty() {
                    "only counts"
                } else {
                    "selects none of the pipelines"
                };
                self.notes
                    .push(format!("overlay {name} is left out, because it {why}"));
                continue;
            }
            self.notes.extend(
                overlay
                    .min_version
                    .iter()
                    .map(|it| format!("overlay {name} needs collector {it} or newer")),
            );
            self.overlays.push((version, overlay));
            generated = next;
        }
        Ok(Value::Map(merge::over(
            own.as_map().cloned().unwrap_or_default(),
            &generated,
        )))
    }
}

/// Only the caller knows whether the build has Muster's processor.
fn form(overlay: &Overlay, has_processor: bool) -> Result<Overlay, String> {
    let fits =
        |it: &Overlay| has_processor || it.sensitive.as_ref().is_none_or(|it| !it.is_native());
    let found = overlay.forms().into_iter().rfind(fits);
    found.ok_or_else(|| format!("overlay {} needs the native engine: pass --native if the collector has Muster's processor", overlay.name))
}

pub fn render(
    request: &api::RenderOverlaysRequest,
    mut chosen: Chosen,
) -> Result<api::RenderOverlaysResponse, String> {
    let file = ConfigFile::read(&request.file, &request.select)?;
    let own = own_config(&file, &chosen.overlays, request.remove);
    let config = chosen.add_to(&own, file.form(), request.counts)?;
    check_result(&own, &config, file.form())?;
    let Chosen {
        overlays,
        mut notes,
    } = chosen;
    if matches!(file.form(), Form::Helm { .. })
        && config.at(&EXTENSIONS) != file.config().at(&EXTENSIONS)
    {
        notes.push("service.extensions has changed: print Muster's report-only values again, because their list replaces it".to_owned());
    }
    let changed = config != *file.config();
    let added = &overlay::defined(&config) - &overlay::defined(&own);
    let marked = Vec::from_iter(
        added
            .iter()
            .map(|(kind, id)| Path::of([kind.section(), id])),
    );
    let newline = if request.file.contains("\r\n") {
        "\r\n"
    } else {
        "\n"
    };
    let reference = |(version, it): (u64, Overlay)| api::OverlayRef {
        name: it.name,
        version,
    };
    Ok(api::RenderOverlaysResponse {
        file: if changed {
            file.with(config, &marked)?.replace('\n', newline)
        } else {
            request.file.clone()
        },
        overlays: overlays.into_iter().map(reference).collect(),
        changed,
        notes,
    })
}

/// Where comments were lost, generated masking is known by its content. A copy under another name is the team's own.
fn own_config(file: &ConfigFile, overlays: &[(u64, Overlay)], removes_all: bool) -> Value {
    let mut generated = masks::generated(file.config());
    generated.retain(|(_, id)| {
        removes_all
            || overlays
                .iter()
                .any(|(_, it)| id.split(['/', '.']).nth(1) == Some(&it.name))
    });
    overlay::without(&file.unrendered(), &generated)
}

/// The config with the pipelines that will run. It is refused if some of them are defined elsewhere.
fn running_config(own: &Value, form: Form) -> Result<Map, String> {
    let mut config = own.clone();
    if form == (Form::Helm { has_defaults: true }) {
        for signal in ["logs", "metrics", "traces"] {
            let is_whole = |it: &Value| {
                it.is_null()
                    || ["processors", "exporters"]
                        .iter()
                        .all(|key| it.at(&[key]).is_some())
            };
            if !Config::of(own)
                .pipeline(signal)
                .is_some_and(|it| is_whole(it.body))
            {
                return Err(format!(
                    "pipeline {signal} is completed by the chart or by other values: write out its processors and exporters as `helm template` shows them, or set it to null"
                ));
            }
        }
        write::retain_pipelines(&mut config, |_, it| !it.is_null());
    }
    let root = config.as_map().cloned().unwrap_or_default();
    if Value::Map(merge::expand(&root)).at(&PIPELINES) != config.at(&PIPELINES) {
        return Err("its pipelines use keys with `::`: write them as nested maps".to_owned());
    }
    match Config::of(&config).has_pipelines() {
        true => Ok(root),
        false => {
            Err("its config has no pipelines: pass the file that has service.pipelines".to_owned())
        }
    }
}

/// An overlay's components, written so that they reach the collector unchanged.
fn components(overlay: &Overlay, form: Form) -> Value {
    let parsed = proto::yaml::parse(&overlay.config).unwrap_or_default();
    let mut components = Value::Map(parsed.as_map().map(merge::expand).unwrap_or_default());
    // Helm and the API server drop a key whose value is null.
    let leaves = components.leaves().into_iter();
    let leaves = Vec::from_iter(leaves.map(|(path, _)| path));
    for path in leaves {
        let is_switch = path.segments().len() == 2 || path.to_string().contains(".protocols.");
        match (components.get_mut(&path), form) {
            (Some(leaf @ Value::Null), _) if is_switch => *leaf = Value::Map(Map::new()),
            // The chart runs its config through `tpl`.
            (Some(Value::String(text)), Form::Helm { .. }) => {
                *text = text.replace("{{", "{{`{{`}}")
            }
            (Some(Value::String(text)), Form::Sidecar) => *text = for_kubelet(text),
            _ => {}
        }
    }
    components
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

fn check_result(own: &Value, config: &Value, form: Form) -> Result<(), String> {
    let lists_extensions = |it: &Value| it.at(&EXTENSIONS).is_some();
    match form {
        Form::Helm { has_defaults: true } if lists_extensions(config) && !lists_extensions(own) => {
            Err("an overlay adds an extension, which would replace the chart's: write out config.service.extensions".to_owned())
        }
        Form::Sidecar if proto::yaml::to_yaml(config).len() > SIDECAR_BYTES_MAX => Err(format!(
            "the config would exceed {} KiB, which is too large for a sidecar's variable: pass --native or --counts=false, or use `muster supervisor-config --for operator`",
            SIDECAR_BYTES_MAX >> 10
        )),
        _ => Ok(()),
    }
}

/// An extension alone may be another vendor's, and counts travel with the collector's own metrics.
fn reports(config: &Value) -> bool {
    let used = otelconfig::components::Used::by(config);
    used.of(Kind::Extension).contains("opamp")
        && otelconfig::telemetry::why_silent(config).is_none()
}

fn why_unverified(config: &Value, counts: Option<bool>) -> Option<&'static str> {
    match counts {
        Some(false) => Some("the config counts no matches"),
        None if !reports(config) => Some(
            "the config does not report to Muster, so it counts no matches. If another file has the report-only settings, pass --counts",
        ),
        _ => None,
    }
}
