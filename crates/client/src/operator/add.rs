//! `muster add`: gives some agents a recipe, through a rollout or by editing a manifest file.

use std::path::{Path, PathBuf};

use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::client::{Authoring, Client, Families, Rollouts, idempotency_key};
use crate::operator::files::Replacement;
use crate::operator::rollout::{self, Until};
use crate::operator::{manifests, result, start, watch};
use crate::output::{Output, can_ask, notice};
use crate::render::text::{clean, plural, shell_quote};
use crate::render::{frame, recipes};

const EXAMPLES: &str = "\
The command finds the agents' family and its backend, prints the preview and prompts for confirmation.
It then follows the rollout and says whether records arrive. It exits with 7 unless the rollout
completes. Repeating it changes nothing.

Examples:
  muster add                                             # list the recipes
  muster add nginx-logs --questions
  muster add nginx-logs -l 'app = web'
  muster add log-file -l 'app = shop' --name shop --set 'path=/var/log/shop/*.log'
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
    #[arg(short, long, requires = "recipe", conflicts_with_all = ["plan", "reach", "no_wait"])]
    file: Option<PathBuf>,
    /// Rollout plan [default: waves of 1, 1%, 10%, 50%, rest]
    #[arg(long)]
    plan: Option<String>,
    /// Confirm the preview's agent count (required above the reach limit)
    #[arg(long, value_name = "N")]
    reach: Option<u64>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    /// Return as soon as the rollout has started
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    until: Until,
}

pub async fn run(args: AddArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let Some(recipe) = args.recipe.as_deref().filter(|_| !args.questions) else {
        return describe(args.recipe.as_deref(), client, out).await;
    };
    let request = request(recipe, &args)?;
    let rendered = client
        .call(&format!("add {recipe}"), Authoring::render_recipe, &request)
        .await?;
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
    for warning in &rendered.warnings {
        notice(format_args!("warning: {}", clean(warning)));
    }
    if let (Some(path), Some(before), Some(after)) =
        (&args.file, &request.manifest, &rendered.manifest)
    {
        return save(path, before, after);
    }
    let started = match (rendered.changed, rendered.rollout.as_str()) {
        (true, _) => Box::pin(roll_out(&args, &rendered, client, out)).await?,
        (false, "") => return Ok(()),
        (false, open) => rollout::read(client, open).await?,
    };
    Box::pin(follow(started, &args, client, out)).await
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
        ..Default::default()
    };
    match recipe.contains(['/', '\\', '.']) {
        true => request.recipe_yaml = manifests::read_file(Path::new(recipe))?,
        false => request.recipe = recipe.to_owned(),
    }
    if let Some(path) = &args.file {
        if !path.is_file() {
            return Err(Failure::usage(format!("{} is not a file", path.display()))
                .hint("pass the family's manifest to -f"));
        }
        request.manifest = manifests::read_all(std::slice::from_ref(path))?.pop();
    }
    Ok(request)
}

/// Writes only files that were read, and replaces none until all are written.
fn save(path: &Path, before: &api::Manifest, after: &api::Manifest) -> Result<(), Failure> {
    let mut edits = Vec::new();
    if after.yaml != before.yaml {
        edits.push((path.canonicalize()?, &after.yaml));
    }
    for (name, old) in &before.files {
        if let Some(new) = after.files.get(name).filter(|it| *it != old) {
            let config = path.with_file_name(name).canonicalize()?;
            if let Some(other) = manifests::sharing::other_manifest(&config, &path.canonicalize()?)
            {
                let why = format!(
                    "{} also uses `{name}`, so an edit would change other agents",
                    other.display()
                );
                return Err(
                    Failure::new(Code::Failed, clean(&why)).hint("give this role its own copy")
                );
            }
            edits.push((config, new));
        }
    }
    let mut written = Vec::new();
    for (target, text) in &edits {
        let mut file = Replacement::new(target)?;
        file.write(text.as_bytes())?;
        file.keep_access()?;
        written.push((target, file));
    }
    for (target, file) in written {
        file.finish()?;
        notice(format_args!("edited {}", target.display()));
    }
    notice(format_args!(
        "review it: muster diff -f {}",
        shell_quote(&before.path)
    ));
    Ok(())
}

async fn roll_out(
    args: &AddArgs,
    rendered: &api::RenderRecipeResponse,
    client: &Client,
    out: Output,
) -> Result<api::Rollout, Failure> {
    if !args.yes && !can_ask() {
        return Err(Failure::usage(
            "starting a rollout needs confirmation, but there is no terminal",
        )
        .hint("pass --yes, or -f FILE to edit a manifest"));
    }
    let family = &rendered.family;
    let apply = api::ApplyRequest {
        manifests: Vec::from_iter(rendered.manifest.clone()),
        note: format!("Add {}", rendered.name),
        expected_revisions: [(family.clone(), rendered.latest_revision)].into(),
        idempotency_key: idempotency_key(),
        ..Default::default()
    };
    let applied = client
        .call(&format!("store family {family}"), Families::apply, &apply)
        .await?;
    let mut request = api::StartRolloutRequest {
        family: family.clone(),
        revision: applied.results.first().map_or(0, |it| it.revision),
        plan: args.plan.clone().unwrap_or_default(),
        reach: args.reach.unwrap_or_default(),
        idempotency_key: idempotency_key(),
        ..Default::default()
    };
    start::confirm_preview(&mut request, args.yes, client, out).await?;
    client
        .call(
            &format!("start a rollout of {family}"),
            Rollouts::start_rollout,
            &request,
        )
        .await
}

async fn follow(
    started: api::Rollout,
    args: &AddArgs,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let (id, family) = (clean(&started.id), clean(&started.family));
    if args.no_wait {
        out.show(&started, frame::detail)?;
        notice(format_args!("check it: muster rollout result {family}"));
    } else {
        watch::run(started, args.until, client, out).await?;
        let result = result::read(&id, client).await?;
        match out.is_machine_readable() {
            true => out.item(&result)?,
            false => out.show(&result, recipes::result)?,
        }
    }
    notice(format_args!("undo it: muster rollout undo {family}"));
    Ok(())
}

fn answer(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.to_owned()))
}
