//! A family that stands in for a tenant, so that a sample runs through its steps without the platform's config.

use formats::recipe::tenant::{compile, name_steps};
use otelconfig::add::tenant::Grant;
use otelconfig::read::merge;
use otelconfig::read::model::{Config, Kind, write};
use otelconfig::value::build::map;
use otelconfig::value::{Map, Value};
use proto::{api, store};

use crate::exit::{Code, Failure};
use crate::operator::client::Client;
use crate::render::text::clean;

const ROLE: &str = "tenant";
const EXPORTER: &str = "otlp_http/shared-backend";

/// The tenant with one more step, or with another of the same name, as `muster add` would render it for a family.
pub async fn stand_in(
    name: &str,
    new: api::TenantStep,
    client: &Client,
) -> Result<api::RenderRecipeResponse, Failure> {
    let detail = super::get(name, client).await?;
    let tenant = detail.tenant.unwrap_or_default();
    let stored = |api::TenantStep {
                      name,
                      recipe,
                      answers,
                      ..
                  }| store::TenantStep {
        name,
        recipe,
        answers,
        ..Default::default()
    };

    let mut new = [stored(new)];
    name_steps(&mut new);
    let [new] = new;
    let mut steps = Vec::from_iter(detail.steps.into_iter().map(stored));
    let at = steps
        .iter()
        .position(|it| it.name == new.name)
        .unwrap_or(steps.len());
    steps.splice(at..steps.len().min(at + 1), [new]);

    let grant = Grant {
        namespaces: tenant.namespaces,
        paths: tenant.paths,
    };
    let steps = compile(&steps, Some(&grant), |_| Ok(()))
        .map_err(|(_, why)| Failure::new(Code::Failed, clean(&why)))?;
    let body = proto::yaml::to_yaml(&config(&steps, at));

    let family = format!("{}-sample", tenant.team);
    let role = map([
        ("name", ROLE.into()),
        ("selector", format!("label:team = {}", tenant.team).into()),
        ("config", body.as_str().into()),
    ]);
    let manifest = map([
        ("apiVersion", "muster/v1".into()),
        ("kind", "Family".into()),
        (
            "metadata",
            map([
                ("name", family.as_str().into()),
                ("owner", tenant.team.into()),
            ]),
        ),
        ("spec", map([("roles", Value::List(vec![role]))])),
    ]);
    Ok(api::RenderRecipeResponse {
        manifest: Some(api::Manifest {
            yaml: proto::yaml::to_yaml(&manifest),
            ..Default::default()
        }),
        config: vec![api::ConfigFile {
            name: "collector.yaml".to_owned(),
            body,
            content_type: "text/yaml".to_owned(),
            ..Default::default()
        }],
        family,
        role: ROLE.to_owned(),
        name: steps[at].name.clone(),
        ..Default::default()
    })
}

/// One pipeline with the steps for logs. It reads with the source at `tried`, if that step is one.
fn config(steps: &[store::TenantStep], tried: usize) -> Value {
    let endpoint = |address: &str| map([("endpoint", address.into())]);
    let mut all = Map::from([(
        "exporters".to_owned(),
        map([(EXPORTER, endpoint("https://backend.invalid"))]),
    )]);
    let (mut receivers, mut processors) = (vec![], vec![]);

    for (at, step) in steps.iter().map(proto::tenant_step).enumerate() {
        let (kind, ids) = match step.is_source() {
            true if at == tried => (Kind::Receiver, &mut receivers),
            false if step.signals.iter().any(|it| it == "logs") => {
                (Kind::Processor, &mut processors)
            }
            _ => continue,
        };
        ids.extend(Config::of(&step.config).defined(kind).map(str::to_owned));
        let section = step.config.at(&[kind.section()]).cloned();
        all = merge::over(
            all,
            &section
                .map(|it| (kind.section().to_owned(), it))
                .into_iter()
                .collect(),
        );
    }

    if receivers.is_empty() {
        let otlp = map([("protocols", map([("http", endpoint("localhost:4318"))]))]);
        all.insert("receivers".to_owned(), map([("otlp", otlp)]));
        receivers.push("otlp".to_owned());
    }
    let pipeline = write::pipeline([&receivers, &processors, &[EXPORTER.to_owned()]]);
    all.insert(
        "service".to_owned(),
        write::service([("logs".to_owned(), pipeline)]),
    );
    Value::Map(all)
}
