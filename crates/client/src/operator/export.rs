//! `muster export`, and the `export` of each kind: stored objects as manifests that `muster apply` accepts.

use std::path::{Path, PathBuf};

use itertools::Itertools;
use proto::api;
use serde::Serialize;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Families, Overlays};
use crate::operator::files::Replacement;
use crate::operator::object::{Kind, Object};
use crate::output::{Output, notice};
use crate::render::text::{clean, plural};

const EXAMPLES: &str = "\
Families and overlays are exported with their secrets, at their latest revision. If that failed, was
rejected or was undone, they are exported as the agents run them. Built-in plans and overlays that
are being deleted are left out. Exits with 10 if your role may not read everything.

Examples:
  muster export > fleet.yaml
  muster export --dir fleet/
  muster export family/pii-redaction plan/careful budget";

#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ExportArgs {
    /// family/NAME, tenant/NAME, overlay/NAME, plan/NAME, policy/NAME or budget [default: everything]
    #[arg(value_name = "KIND/NAME")]
    objects: Vec<Object>,
    /// Write one file per object into this new or empty directory, instead of printing
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

#[derive(Serialize)]
struct Exported {
    object: String,
    #[serde(skip)]
    file_name: String,
    #[serde(flatten)]
    manifest: api::GetManifestResponse,
}

#[derive(Serialize)]
struct Export {
    manifests: Vec<Exported>,
}

/// Prints one object. `revision` 0 is the base of an edit.
pub async fn one(
    object: Object,
    revision: u64,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let response = object.read("export", revision, client).await?;
    print_note(&object, &response);
    if response.redacted {
        notice(
            "warning: your role may not read secrets, so they are redacted and the manifest cannot be applied",
        );
    }
    out.show(&response, |response, _| response.yaml.clone())
}

pub async fn run(args: ExportArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let (mut objects, mut gaps) = (args.objects, Vec::new());
    let everything = objects.is_empty();
    if everything {
        objects = list(client, &mut gaps).await?;
    }
    objects.sort();
    objects.dedup();
    let mut manifests = Vec::new();
    for object in objects {
        let manifest = match object.read("export", 0, client).await {
            Ok(manifest) => manifest,
            Err(failure) if everything && failure.code() == Code::Permission => {
                gaps.push(format!("{object} is missing"));
                continue;
            }
            Err(failure) => return Err(failure),
        };
        print_note(&object, &manifest);
        if manifest.redacted {
            gaps.push(format!("{object} has redacted secrets"));
        }
        manifests.push(Exported {
            object: object.to_string(),
            file_name: object.file_name(),
            manifest,
        });
    }
    let export = Export { manifests };
    match &args.dir {
        Some(directory) => write(&export, directory)?,
        None => out.show(&export, |export, _| documents(export))?,
    }
    notice(format_args!(
        "{} exported",
        plural(export.manifests.len() as u64, "object")
    ));
    match gaps.is_empty() {
        true => Ok(()),
        false => Err(Failure::new(
            Code::Partial,
            "the export is incomplete, because your role may not read everything",
        )
        .hint(gaps.join("\n"))),
    }
}

fn print_note(object: &Object, exported: &api::GetManifestResponse) {
    if !exported.note.is_empty() {
        notice(format_args!("{object}: {}", clean(&exported.note)));
    }
}

/// Every stored object. A team's role may not read the budget, which is then noted in `gaps`.
async fn list(client: &Client, gaps: &mut Vec<String>) -> Result<Vec<Object>, Failure> {
    let request = api::ListFamiliesRequest::default();
    let call = client.call("list families", Families::list_families, &request);
    let families = call.await?.families.into_iter();
    let mut objects: Vec<_> = families.map(|it| Kind::Family.named(it.name)).collect();

    let request = api::ListOverlaysRequest {};
    let call = client.call("list overlays", Overlays::list_overlays, &request);
    let overlays = call.await?.overlays.into_iter().filter(|it| !it.deleting);
    objects.extend(overlays.map(|it| Kind::Overlay.named(it.name)));

    let request = api::ListPoliciesRequest {};
    let call = client.call("list policies", Overlays::list_policies, &request);
    let policies = call.await?.policies.into_iter();
    objects.extend(policies.map(|it| Kind::Policy.named(it.name)));

    let tenants = super::tenants::list(client).await?.tenants.into_iter();
    let stored = tenants.filter(|it| it.latest != 0 && !it.deleted);
    objects.extend(stored.map(|it| Kind::Tenant.named(it.name)));

    let request = api::ListPlansRequest {};
    let call = client.call("list plans", Families::list_plans, &request);
    let plans = call.await?.plans.into_iter().filter(|it| !it.built_in);
    objects.extend(plans.map(|it| Kind::Plan.named(it.name)));

    let request = api::GetBudgetRequest {};
    let call = client.call("read the budget", Families::get_budget, &request);
    match call.await {
        Ok(budget) => objects.extend((!budget.label.is_empty()).then(Object::budget)),
        Err(failure) if failure.code() == Code::Permission => {
            gaps.push("the budget is missing, if there is one".to_owned());
        }
        Err(failure) => return Err(failure),
    }
    Ok(objects)
}

fn documents(export: &Export) -> String {
    let manifests = export.manifests.iter();
    manifests.map(|it| &it.manifest.yaml).join("---\n")
}

/// Refuses a directory with files: a leftover from an earlier export would bring a deleted object back.
fn write(export: &Export, directory: &Path) -> Result<(), Failure> {
    let name = clean(&directory.display().to_string());
    let failed = |error| Failure::new(Code::Failed, format!("cannot write to {name}: {error}"));
    std::fs::create_dir_all(directory).map_err(failed)?;
    if directory.read_dir().map_err(failed)?.next().is_some() {
        return Err(Failure::new(Code::Conflict, format!("{name} is not empty"))
            .hint("give --dir a new or empty directory"));
    }
    for exported in &export.manifests {
        let path = directory.join(&exported.file_name);
        let mut file = Replacement::new(&path)?;
        file.write(exported.manifest.yaml.as_bytes())?;
        file.finish()?;
    }
    Ok(())
}
