//! `muster tenants`, and what `add`, `remove` and `rollout` do for a tenant.

pub mod sample;

use std::time::Duration;

use clap::Subcommand;
use otelconfig::add::tenant::PREFIX;
use proto::api::change_tenant_request::Change;
use proto::api::{self, TenantState};
use tokio::time::Instant;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Tenants};
use crate::output::{DeleteOptions, Output, confirm, notice, warn_unreadable};
use crate::render::tenants as render;
use crate::render::text::clean;

const POLL: Duration = Duration::from_secs(1);

/// The options of `add` and `remove` that only a family has.
pub const FAMILY_OPTIONS: [&str; 5] = ["family", "file", "plan", "reach", "revision"];

pub const EXAMPLES: &str = "\
A family grants namespaces to a team, which then changes its tenant with `muster add` and
`muster remove`, or applies it as a manifest.

Examples:
  muster tenants list
  muster tenants get orders
  muster add drop-text --tenant orders --set text=/healthz
  muster rollout undo tenant/orders";

#[derive(Subcommand)]
pub enum Command {
    /// List tenants and unused grants, with what became of their last change
    #[command(alias = "ls", after_help = "Example:\n  muster tenants list")]
    List,
    /// Show a tenant's grant, its steps with their rates and errors, and its versions
    #[command(after_help = "Example:\n  muster tenants get orders")]
    Get {
        /// Name of the tenant
        tenant: String,
    },
    /// Delete a tenant; the next rollout for tenants takes its steps out, and the grant stays
    #[command(
        after_help = "Example:\n  muster tenants delete orders --reason 'moved to its own gateway'"
    )]
    Delete {
        /// Name of the tenant
        tenant: String,
        #[command(flatten)]
        options: DeleteOptions,
    },
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::List => out.list(&list(client).await?, render::list),
        Command::Get { tenant } => show(&tenant, client, out).await,
        Command::Delete { tenant, options } => {
            confirm(
                options.yes,
                &format!("Delete tenant {}, with all its steps?", clean(&tenant)),
            )?;
            order(
                &tenant,
                Change::Delete(true),
                options.reason,
                None,
                client,
                out,
            )
            .await
        }
    }
}

/// The name in `tenant/NAME`.
pub fn named_in(subject: &str) -> Option<&str> {
    subject.strip_prefix(PREFIX)
}

pub fn no_own_rollout() -> Failure {
    Failure::usage("a tenant has no rollout of its own: its change leaves with those of other teams, by the family's plan")
        .hint("leave out --plan, --supersede and --break-glass")
}

pub async fn list(client: &Client) -> Result<api::ListTenantsResponse, Failure> {
    client
        .call(
            "list tenants",
            Tenants::list_tenants,
            &api::ListTenantsRequest {},
        )
        .await
}

/// The tenant that a command means. Only a team's role has a default, so an unset shell variable changes no one else's.
pub async fn chosen(
    named: Option<&str>,
    names_agents: bool,
    client: &Client,
) -> Result<Option<String>, Failure> {
    if named.is_some() || names_agents {
        return Ok(named.map(str::to_owned));
    }

    let listed = list(client).await?;
    let granted = listed
        .tenants
        .iter()
        .filter(|it| listed.limited && it.state() != TenantState::NotGranted);
    match &Vec::from_iter(granted.map(|it| it.name.as_str()))[..] {
        [] => Ok(None),
        [only] => Ok(Some((*only).to_owned())),
        all => Err(
            Failure::usage("your teams have several tenants").hint(format!(
                "pass --tenant with one of {}",
                clean(&all.join(", "))
            )),
        ),
    }
}

pub async fn get(name: &str, client: &Client) -> Result<api::TenantDetail, Failure> {
    let request = api::GetTenantRequest {
        name: name.to_owned(),
    };
    client
        .call(
            &format!("read tenant {name}"),
            Tenants::get_tenant,
            &request,
        )
        .await
}

pub async fn show(name: &str, client: &Client, out: Output) -> Result<(), Failure> {
    let detail = get(name, client).await?;
    warn_unreadable(&detail.unreadable);
    out.show(&detail, render::detail)
}

/// With `wait`, it follows the change for at most that time.
pub async fn order(
    name: &str,
    change: Change,
    note: String,
    wait: Option<Option<Duration>>,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let request = api::ChangeTenantRequest {
        name: name.to_owned(),
        change: Some(change),
        note,
        ..Default::default()
    };
    let response = client
        .call(
            &format!("change tenant {name}"),
            Tenants::change_tenant,
            &request,
        )
        .await?;
    finish(&response, wait, client, out).await
}

pub(super) async fn finish(
    response: &api::ChangeTenantResponse,
    wait: Option<Option<Duration>>,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let tenant = response.tenant.clone().unwrap_or_default();
    if !response.changed {
        notice("nothing was changed: the tenant already has that");
    }
    if let Some(timeout) = wait {
        return follow(&tenant.name, timeout, client, out).await;
    }

    out.show(&tenant, |it, _| render::status_line(it) + "\n")?;
    if is_moving(&tenant) {
        notice(format_args!(
            "follow it: muster rollout watch {PREFIX}{}",
            clean(&tenant.name)
        ));
    }
    Ok(())
}

fn is_moving(tenant: &api::Tenant) -> bool {
    matches!(
        tenant.state(),
        TenantState::Pending | TenantState::RollingOut
    )
}

/// Waits, and then shows the tenant.
pub async fn follow(
    name: &str,
    timeout: Option<Duration>,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    wait(name, timeout, client).await?;
    show(name, client, out).await
}

/// Reports the progress of a tenant's change, and fails unless that becomes live.
pub async fn wait(name: &str, timeout: Option<Duration>, client: &Client) -> Result<(), Failure> {
    let (began, mut seen, mut awaited) = (Instant::now(), None, None);
    loop {
        let all = list(client).await?.tenants;
        let Some(tenant) = all.into_iter().find(|it| it.name == name) else {
            // That reports an unknown name. A deleted tenant without a grant is no longer listed.
            return get(name, client).await.map(drop);
        };

        let not_live = |why: String| Failure::new(Code::NotCompleted, why);
        let line = render::status_line(&tenant);
        let first = *awaited.get_or_insert(tenant.requested);
        match tenant.state() {
            _ if tenant.requested < first => {
                return Err(not_live(format!("r{first} was undone; {line}")));
            }
            TenantState::Live | TenantState::Unused => return Ok(()),
            _ if !is_moving(&tenant) => return Err(not_live(line)),
            _ if timeout.is_some_and(|it| began.elapsed() >= it) => {
                return Err(not_live(format!("timed out; {line}")).hint(format!(
                    "follow it: muster rollout watch {PREFIX}{}",
                    clean(name)
                )));
            }
            _ => {}
        }

        // The summary of a pending change counts down, so that alone is no news.
        let progress = (
            tenant.state,
            tenant.leaves_ms == 0,
            (tenant.leaves_ms == 0).then_some(tenant.summary),
        );
        if seen.replace(progress.clone()) != Some(progress) {
            notice(line);
        }
        tokio::time::sleep(POLL).await;
    }
}
