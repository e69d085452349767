//! `muster sources` and `muster adopt`. A source, such as a Git repository, owns families and plans, which then can
//! be changed only through that source.

use clap::{Args, Subcommand};
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Client, Families, idempotency_key};
use crate::output::{Output, confirm};
use crate::render::text::clean;
use crate::render::{applied, sources as render};

const ADOPT_EXAMPLES: &str = "\
Objects owned by a source can be changed only with `muster apply -f DIR --source NAME`. Transferring
ownership sends nothing to agents.

Examples:
  muster adopt pii-redaction web --source platform-git
  muster adopt pii-redaction plan/careful --source platform-git
  muster adopt overlay/personal-data policy/no-pii --source security-git
  muster adopt pii-redaction --to-api";

#[derive(Subcommand)]
pub enum Command {
    /// List sources and the objects they own
    #[command(alias = "ls", after_help = "Example:\n  muster sources list")]
    List,
    /// Set whether a source can start rollouts, and which tokens can apply it
    #[command(
        after_help = "Examples:\n  muster sources set platform-git --plan careful\n  muster sources set platform-git --drafts-only\n  muster sources set platform-git --by ci"
    )]
    Set(SetArgs),
    /// Delete a source; use --orphan if it still owns objects
    #[command(
        after_help = "The objects that it owns are unchanged, and agents keep their current config.\n\nExamples:\n  muster sources delete platform-git\n  muster sources delete platform-git --orphan --yes"
    )]
    Delete(DeleteArgs),
}

#[derive(Args)]
pub struct DeleteArgs {
    /// Name of the source
    name: String,
    /// Release the source's objects so that they can be edited directly
    #[arg(long)]
    orphan: bool,
    /// Skip the confirmation prompt
    #[arg(long, short = 'y')]
    yes: bool,
}

#[derive(Args)]
#[command(group(clap::ArgGroup::new("what").required(true).multiple(true)))]
pub struct SetArgs {
    /// Name of the source
    name: String,
    /// Allow the source to start rollouts, using this plan
    #[arg(
        long,
        group = "what",
        conflicts_with = "drafts_only",
        value_parser = clap::builder::NonEmptyStringValueParser::new()
    )]
    plan: Option<String>,
    /// Only let the source store revisions; operators start the rollouts
    #[arg(long, group = "what")]
    drafts_only: bool,
    /// Allow only the operator token with this name to apply the source (repeatable)
    #[arg(long, value_name = "TOKEN", group = "what", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    by: Vec<String>,
    /// Allow any operator with edit permission to apply the source
    #[arg(long, group = "what", conflicts_with = "by")]
    by_anybody: bool,
}

#[derive(Args)]
#[command(after_help = ADOPT_EXAMPLES)]
pub struct AdoptArgs {
    /// Objects to transfer: a family name, tenant/NAME, overlay/NAME, policy/NAME, plan/NAME or budget/fleet
    #[arg(required = true, value_name = "FAMILY|KIND/NAME")]
    objects: Vec<String>,
    /// Source that will own the objects
    #[arg(
        long,
        value_name = "NAME",
        required_unless_present = "to_api",
        conflicts_with = "to_api",
        value_parser = clap::builder::NonEmptyStringValueParser::new()
    )]
    source: Option<String>,
    /// Release the objects from their source so that they can be edited directly
    #[arg(long)]
    to_api: bool,
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::List => {
            let call = client.call(
                "list sources",
                Families::list_sources,
                &api::ListSourcesRequest {},
            );
            out.list(&call.await?, render::sources)
        }
        Command::Set(args) => {
            let action = format!("set source {}", args.name);
            let request = api::SetSourceRequest {
                name: args.name,
                keep_plan: args.plan.is_none() && !args.drafts_only,
                plan: args.plan.unwrap_or_default(),
                appliers: args.by,
                anybody: args.by_anybody,
                idempotency_key: idempotency_key(),
            };
            let call = client.call(&action, Families::set_source, &request);
            out.show(&call.await?, |response, _| render::set(response))
        }
        Command::Delete(DeleteArgs { name, orphan, yes }) => {
            let question = match orphan {
                true => format!(
                    "Delete source {} and release the objects it owns?",
                    clean(&name)
                ),
                false => format!("Delete source {}?", clean(&name)),
            };
            confirm(yes, &question)?;
            let action = format!("delete source {name}");
            let request = api::DeleteSourceRequest {
                name,
                orphan,
                idempotency_key: idempotency_key(),
            };
            let response = client
                .call(&action, Families::delete_source, &request)
                .await?;
            out.show(&response, |response, style| {
                let released = format!("is no longer managed by {}", clean(&request.name));
                applied::transferred(response, &released, style)
            })
        }
    }
}

pub async fn adopt(args: AdoptArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let request = request(args)?;
    let response = client
        .call("transfer ownership", Families::adopt, &request)
        .await?;
    let outcome = match request.source.as_str() {
        "" => "is no longer managed by a source".to_owned(),
        source => format!("is now managed by {}", clean(source)),
    };
    out.show(&response, |response, style| {
        applied::transferred(response, &outcome, style)
    })
}

/// Objects are written as `kind/name`, as `apply` prints them. A bare name is a family.
fn request(args: AdoptArgs) -> Result<api::AdoptRequest, Failure> {
    let mut request = api::AdoptRequest {
        source: args.source.unwrap_or_default(),
        idempotency_key: idempotency_key(),
        ..Default::default()
    };
    for object in args.objects {
        match object.split_once('/') {
            None => request.families.push(object),
            Some(("family", name)) => request.families.push(name.to_owned()),
            Some(("plan", name)) => request.plans.push(name.to_owned()),
            Some(("overlay", name)) => request.overlays.push(name.to_owned()),
            Some(("policy", name)) => request.policies.push(name.to_owned()),
            Some(("tenant", name)) => request.tenants.push(name.to_owned()),
            Some(("budget", "fleet")) => request.budget = true,
            Some((kind, _)) => {
                return Err(Failure::usage(format!(
                    "`{object}`: cannot transfer a {kind}, only families, tenants, overlays, policies, plans and budget/fleet"
                ))
                .hint("specify a family as NAME and the others as KIND/NAME, such as plan/careful"));
            }
        }
    }
    Ok(request)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::exit::Code;

    #[derive(Parser)]
    struct Adopt {
        #[command(flatten)]
        args: AdoptArgs,
    }

    #[derive(Parser)]
    struct Set {
        #[command(flatten)]
        args: SetArgs,
    }

    fn adopt(line: &str) -> Option<AdoptArgs> {
        let line = format!("adopt {line}");
        Some(Adopt::try_parse_from(line.split_whitespace()).ok()?.args)
    }

    #[test]
    fn objects_are_named_as_apply_prints_them() {
        let sent = request(adopt("web family/pii plan/careful --source git").unwrap()).unwrap();
        assert_eq!(sent.families, ["web", "pii"]);
        assert_eq!(
            (sent.plans, sent.source),
            (vec!["careful".to_owned()], "git".to_owned())
        );
        assert_eq!(request(adopt("web --to-api").unwrap()).unwrap().source, "");
        let rules = request(adopt("overlay/mask policy/no-pii --to-api").unwrap()).unwrap();
        assert_eq!([rules.overlays, rules.policies], [["mask"], ["no-pii"]]);
        let all = request(adopt("budget/fleet --source git").unwrap()).unwrap();
        assert!(all.budget && all.families.is_empty());
        let refused = request(adopt("budget/zone --to-api").unwrap()).unwrap_err();
        assert_eq!(refused.code(), Code::Usage);
    }

    #[test]
    fn adopt_needs_objects_and_exactly_one_new_owner() {
        for refused in ["web", "--source git", "web --source git --to-api"] {
            assert!(adopt(refused).is_none(), "{refused}");
        }
    }

    #[test]
    fn source_has_a_plan_or_writes_drafts() {
        for (line, good) in [
            ("git", false),
            ("git --plan careful", true),
            ("git --drafts-only", true),
            ("git --plan careful --drafts-only", false),
            ("git --plan=", false),
        ] {
            let line = format!("set {line}");
            let parsed = Set::try_parse_from(line.split_whitespace());
            assert_eq!(parsed.is_ok(), good, "{line}");
        }
    }
}
