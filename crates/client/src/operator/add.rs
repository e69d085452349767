//! `muster add`: gives some agents a recipe, through a rollout or by editing a manifest file.

mod sample;

use std::path::{Path, PathBuf};

use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::change::{self, ChangeArgs};
use crate::operator::client::{Authoring, Client};
use crate::operator::{manifests, result, tenants};
use crate::output::{Output, notice};
use crate::render::recipes;
use crate::render::text::{clean, plural};

const EXAMPLES: &str = "\
The command finds the agents' family and its backend, prints the preview and prompts for confirmation.
It stores nothing before that. It then follows the rollout and says whether records arrive. It exits
with 7 unless the rollout completes. Repeating it changes nothing.

Examples:
  muster add                                             # list the recipes
  muster add nginx-logs --questions
  muster add nginx-logs -l 'app = web'
  muster add log-file -l 'app = shop' --name shop --set 'path=/var/log/shop/*.log'
  muster add nginx-logs -l 'app = web' --sample access.log   # see what these lines would become
  muster add drop-text --set text=/healthz               # with a team's token: a step of its tenant
  muster add drop-logs --family hosts/agent --set below=warn
  muster add nginx-logs -l 'app = web' -f hosts.yaml     # edit the file, and store nothing
  muster add ./recipes/haproxy.yaml -l 'app = proxy'     # your own recipe";

#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct AddArgs {
    /// A built-in recipe, or the path of a recipe file [default: list the recipes]
    recipe: Option<String>,
    /// Print the questions of a built-in recipe, and change nothing
    #[arg(long, requires = "recipe")]
    questions: bool,
    /// Agents that get it [default: all of --family]
    #[arg(short = 'l', long, requires = "recipe")]
    selector: Option<String>,
    /// Only agents of this family or role [default: the one that has the matching agents]
    #[arg(long, value_name = "FAMILY[/ROLE]", requires = "recipe")]
    family: Option<String>,
    /// Add it as a step of this tenant [default: the only one of your team, unless agents are selected]
    #[arg(long, value_name = "NAME", requires = "recipe", conflicts_with_all = tenants::FAMILY_OPTIONS, conflicts_with_all = ["selector", "backend"])]
    tenant: Option<String>,
    /// Answer one of the recipe's questions; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = answer)]
    set: Vec<(String, String)>,
    /// Name of the add-on and its components [default: the recipe's]
    #[arg(long)]
    name: Option<String>,
    /// Exporter or pipeline of the role to use, if there are several
    #[arg(long, value_name = "ID")]
    backend: Option<String>,
    /// Overwrite a different add-on or component of that name
    #[arg(long)]
    replace: bool,
    /// Edit this manifest and the configs that it references, instead of the stored family
    #[arg(short, long, requires = "recipe", conflicts_with_all = change::ROLLOUT_OPTIONS)]
    file: Option<PathBuf>,
    /// Print the records that the lines of this file, or of stdin for -, would become and how they differ from today, and change nothing
    #[arg(long, value_name = "FILE", requires = "recipe")]
    sample: Option<PathBuf>,
    #[command(flatten)]
    change: ChangeArgs,
}

pub async fn run(args: AddArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let Some(recipe) = args.recipe.as_deref().filter(|_| !args.questions) else {
        return describe(args.recipe.as_deref(), client, out).await;
    };
    let names_agents = args.selector.is_some() || args.family.is_some() || args.file.is_some();
    if let Some(tenant) = tenants::chosen(args.tenant.as_deref(), names_agents, client).await? {
        return Box::pin(add_step(tenant, recipe, &args, client, out)).await;
    }

    let request = request(recipe, &args)?;
    let rendered = client
        .call(&format!("add {recipe}"), Authoring::render_recipe, &request)
        .await?;
    if let Some(file) = &args.sample {
        change::warn(&rendered.warnings);
        return sample::run(file, &args.change, rendered, client, out).await;
    }

    let (name, role) = (
        clean(&rendered.name),
        clean(&format!("{}/{}", rendered.family, rendered.role)),
    );
    notice(match rendered.changed {
        true => format!(
            "adding {name} to {} of {role}",
            plural(rendered.agents, "agent")
        ),
        false => format!("{role} already has {name}"),
    });
    change::warn(&rendered.warnings);

    if let (Some(path), Some(before), Some(after)) =
        (&args.file, &request.manifest, &rendered.manifest)
    {
        return change::write_files(path, before, after, args.change.dry_run, out);
    }
    let note = format!("Add {}", rendered.name);
    let Some(rollout) =
        Box::pin(change::roll_out(&rendered, note, &args.change, client, out)).await?
    else {
        return Ok(());
    };

    if args.change.no_wait {
        notice(format_args!(
            "check it: muster rollout result {}",
            clean(&rendered.family)
        ));
    } else {
        let result = result::read(&rollout, client).await?;
        match out.is_machine_readable() {
            true => out.item(&result)?,
            false => out.show(&result, recipes::result)?,
        }
    }
    notice(format_args!(
        "remove it: muster remove {name} --family {role}"
    ));
    Ok(())
}

async fn add_step(
    tenant: String,
    recipe: &str,
    args: &AddArgs,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let step = api::TenantStep {
        name: args.name.clone().unwrap_or_default(),
        recipe: recipe.to_owned(),
        answers: args.set.iter().cloned().collect(),
        ..Default::default()
    };
    if let Some(file) = &args.sample {
        let rendered = tenants::sample::stand_in(&tenant, step, client).await?;
        return sample::run(file, &args.change, rendered, client, out).await;
    }

    let request = api::ChangeTenantRequest {
        name: tenant,
        change: Some(api::change_tenant_request::Change::Add(step)),
        replace: args.replace,
        ..Default::default()
    };
    change::tenant::edit(request, &format!("add {recipe}"), &args.change, client, out).await
}

async fn describe(recipe: Option<&str>, client: &Client, out: Output) -> Result<(), Failure> {
    let all = client
        .call(
            "list the recipes",
            Authoring::list_recipes,
            &api::ListRecipesRequest {},
        )
        .await?;
    let Some(id) = recipe else {
        return out.show(&all, recipes::list);
    };
    match all.recipes.iter().find(|it| it.id == id) {
        Some(found) => out.show(found, recipes::questions),
        None => Err(Failure::new(
            Code::NotFound,
            format!("there is no built-in recipe `{id}`"),
        )
        .hint("list them with `muster add`")),
    }
}

fn request(recipe: &str, args: &AddArgs) -> Result<api::RenderRecipeRequest, Failure> {
    // An unset shell variable must not select the whole family.
    if args
        .selector
        .as_ref()
        .or(args.family.as_ref())
        .is_none_or(|it| it.trim().is_empty())
    {
        return Err(Failure::usage("no agents are selected")
            .hint("pass -l SELECTOR, or only --family FAMILY"));
    }
    let mut request = api::RenderRecipeRequest {
        answers: args.set.iter().cloned().collect(),
        selector: args.selector.clone().unwrap_or_default(),
        family: args.family.clone().unwrap_or_default(),
        name: args.name.clone().unwrap_or_default(),
        backend: args.backend.clone().unwrap_or_default(),
        replace: args.replace,
        revision: args.change.revision,
        for_sample: args.sample.is_some(),
        ..Default::default()
    };
    match recipe.contains(['/', '\\', '.']) {
        true => request.recipe_yaml = manifests::read_file(Path::new(recipe))?,
        false => request.recipe = recipe.to_owned(),
    }
    request.manifest = args.file.as_deref().map(change::read_file).transpose()?;
    Ok(request)
}

fn answer(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.to_owned()))
}
