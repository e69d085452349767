//! Adds or removes one step of a tenant.

use otelconfig::add::tenant::PREFIX;
use proto::api;

use super::ChangeArgs;
use crate::exit::Failure;
use crate::operator::client::{Client, Tenants};
use crate::operator::tenants::finish;
use crate::output::{Output, confirm, notice};
use crate::render::text::{clean, clean_patch};

/// Prints the patch, asks, and makes the change. `action` completes the error message "cannot …".
pub async fn edit(
    mut request: api::ChangeTenantRequest,
    action: &str,
    args: &ChangeArgs,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let name = clean(&request.name);
    if args.dry_run || !args.yes {
        request.dry_run = true;
        let planned = client
            .call(action, Tenants::change_tenant, &request)
            .await?;
        if args.dry_run {
            out.show(&planned, |it, _| clean_patch(&it.patch))?;
            notice("dry run: nothing was changed");
            return Ok(());
        }
        if planned.changed {
            notice(clean_patch(&planned.patch).trim_end());
            confirm(false, &format!("Change tenant {name}?"))?;
        }
    }

    request.dry_run = false;
    let response = client
        .call(action, Tenants::change_tenant, &request)
        .await?;
    finish(
        &response,
        (!args.no_wait).then_some(args.until.timeout),
        client,
        out,
    )
    .await?;
    if response.changed {
        notice(format_args!("undo it: muster rollout undo {PREFIX}{name}"));
    }
    Ok(())
}
