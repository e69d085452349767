//! `muster remove`: takes a source, a filter or a backend out of a family, through a rollout or by editing a manifest file.

use std::path::{Path, PathBuf};

use formats::recipe::{self, RemovalError};
use otelconfig::family::split_owner;
use proto::api;

use crate::connection::Connection;
use crate::exit::{Code, Failure};
use crate::operator::change::{self, ChangeArgs};
use crate::operator::client::{Authoring, Client};
use crate::operator::tenants;
use crate::output::{Output, notice, warn_unreadable};
use crate::render::recipes;
use crate::render::text::clean;

const EXAMPLES: &str = "\
The command prints the preview, prompts for confirmation and follows the rollout. Whatever was added
later stays. It exits with 3 if the family has no such name, and with 7 unless the rollout completes.
Repeating it changes nothing. With -f, it needs no server.

Examples:
  muster remove --family hosts                  # list what there is, with rates
  muster remove nginx --family hosts
  muster remove filter/noise --family hosts/agent
  muster remove exporter:otlp --family hosts    # a receiver has the same ID
  muster remove noise                           # with a team's token: a step of its tenant
  muster remove nginx -f hosts.yaml             # edit the file, and store nothing";

#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RemoveArgs {
    /// An add-on, a component's ID, or the name that a recipe was added with [default: list them]
    name: Option<String>,
    /// Family or role that has it [default: the only family in the file]
    #[arg(long, value_name = "FAMILY[/ROLE]", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    family: Option<String>,
    /// Remove a step of this tenant [default: the only one of your team, unless a family is named]
    #[arg(long, value_name = "NAME", conflicts_with_all = tenants::FAMILY_OPTIONS)]
    tenant: Option<String>,
    /// Edit this manifest and the configs that it references, instead of the stored family
    #[arg(short, long, conflicts_with_all = change::ROLLOUT_OPTIONS)]
    file: Option<PathBuf>,
    #[command(flatten)]
    change: ChangeArgs,
}

pub async fn run(args: RemoveArgs, connection: &Connection, out: Output) -> Result<(), Failure> {
    if let Some(path) = &args.file {
        return from_file(path, &args, out);
    }
    let client = &Client::connect(connection).await?;
    if let Some(tenant) =
        tenants::chosen(args.tenant.as_deref(), args.family.is_some(), client).await?
    {
        return Box::pin(remove_step(tenant, &args, client, out)).await;
    }

    let no_family = || {
        Failure::usage("no family is named").hint("pass --family FAMILY, --tenant NAME or -f FILE")
    };
    let owner = args.family.clone().ok_or_else(no_family)?;
    let Some(name) = &args.name else {
        return list(owner, args.change.revision, client, out).await;
    };

    let request = api::RenderRemovalRequest {
        name: name.clone(),
        family: owner,
        revision: args.change.revision,
    };
    let rendered = client
        .call(
            &format!("remove {name}"),
            Authoring::render_removal,
            &request,
        )
        .await?;
    let (name, family) = (clean(&rendered.name), clean(&rendered.family));
    notice(match rendered.changed {
        true => format!("removing {name} from {family}/{}", clean(&rendered.role)),
        false => format!("{family} no longer has {name}"),
    });
    change::warn(&rendered.warnings);

    let note = format!("Remove {}", rendered.name);
    if Box::pin(change::roll_out(&rendered, note, &args.change, client, out))
        .await?
        .is_some()
    {
        notice(format_args!("undo it: muster rollout undo {family}"));
    }
    Ok(())
}

async fn remove_step(
    tenant: String,
    args: &RemoveArgs,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let Some(name) = &args.name else {
        return tenants::show(&tenant, client, out).await;
    };
    let request = api::ChangeTenantRequest {
        name: tenant,
        change: Some(api::change_tenant_request::Change::Remove(name.clone())),
        ..Default::default()
    };
    change::tenant::edit(
        request,
        &format!("remove {name}"),
        &args.change,
        client,
        out,
    )
    .await
}

async fn list(family: String, revision: u64, client: &Client, out: Output) -> Result<(), Failure> {
    let action = format!("list the pieces of {family}");
    let request = api::ListPiecesRequest {
        family,
        revision,
        with_rates: true,
    };
    let response = client
        .call(&action, Authoring::list_pieces, &request)
        .await?;

    warn_unreadable(&response.unreadable);
    out.show(&response, recipes::pieces)
}

fn from_file(path: &Path, args: &RemoveArgs, out: Output) -> Result<(), Failure> {
    let before = change::read_file(path)?;
    let owner = match &args.family {
        Some(named) => named.clone(),
        None => only_family(&before)?,
    };
    let Some(name) = &args.name else {
        return list_file(&before, &owner, out);
    };

    let removal = recipe::remove(&before, &owner, name).map_err(|error| {
        let code = match error {
            RemovalError::NotFound(_) => Code::NotFound,
            RemovalError::Refused(_) => Code::Conflict,
        };
        Failure::new(code, clean(&format!("cannot remove {name}: {error}")))
    })?;
    notice(clean(&format!(
        "removing {} from role {}",
        removal.name, removal.role
    )));
    change::warn(&removal.warnings);
    change::write_files(path, &before, &removal.manifest, args.change.dry_run, out)
}

fn list_file(file: &api::Manifest, owner: &str, out: Output) -> Result<(), Failure> {
    let failed = |why: String| Failure::new(Code::Failed, clean(&why));
    let (family, role) = split_owner(owner);
    let spec = recipe::family_in(file, family).map_err(failed)?;
    let roles = recipe::roles_of(&spec, role).map_err(failed)?;

    let response = api::ListPiecesResponse {
        pieces: roles
            .into_iter()
            .flat_map(recipe::inventory)
            .map(|it| it.to_api())
            .collect(),
        ..Default::default()
    };
    out.show(&response, recipes::pieces)
}

fn only_family(file: &api::Manifest) -> Result<String, Failure> {
    let documents = manifest::parse(&file.path, &file.yaml, &file.files).map_err(|mistakes| {
        let first = mistakes.first().map(ToString::to_string);
        Failure::new(Code::Failed, clean(&first.unwrap_or_default()))
    })?;

    let mut names = Vec::new();
    for document in documents {
        if let manifest::Manifest::Family(family) = document {
            names.push(family.name);
        }
    }
    match <[String; 1]>::try_from(names) {
        Ok([only]) => Ok(only),
        Err(names) => Err(Failure::usage(clean(&format!(
            "{} has {} families",
            file.path,
            names.len()
        )))
        .hint("pass a manifest with one, or --family FAMILY")),
    }
}
