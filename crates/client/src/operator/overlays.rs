//! `muster overlays`: inspects and deletes overlays, which add components to many families.

mod render_file;

use clap::Subcommand;
use proto::api;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Overlays, idempotency_key};
use crate::operator::export;
use crate::operator::list_watch::{self, WatchOption};
use crate::operator::moment::revision;
use crate::operator::object::Kind;
use crate::output::{DeleteOptions, Output, confirm, notice};
use crate::render::overlays::{self as render, PREFIX};
use crate::render::text::{clean, clean_lines};

pub const EXAMPLES: &str = "\
Store an overlay with `muster apply`. The commands preview, approve, reject and rollout take
overlay/NAME in place of a family.

Examples:
  muster overlays list
  muster overlays get personal-data
  muster rollout start overlay/personal-data --wait";

const DELETE_EXAMPLES: &str = "\
Stores a revision that selects no family. Families keep the overlay until that revision is rolled out.

Examples:
  muster overlays delete personal-data --reason 'the applications mask addresses now'
  muster rollout start overlay/personal-data";

#[derive(Subcommand)]
pub enum Command {
    /// List overlays and how many families have them
    #[command(alias = "ls", after_help = "Example:\n  muster overlays list")]
    List(WatchOption),
    /// Show one overlay: its revisions and the families that have it
    #[command(
        after_help = "Examples:\n  muster overlays get personal-data\n  muster overlays get personal-data -o wide"
    )]
    Get {
        /// Name of the overlay
        #[arg(value_parser = name)]
        overlay: String,
    },
    /// Print a revision as a manifest that `muster apply` accepts
    #[command(
        after_help = "Examples:\n  muster overlays export personal-data > overlay.yaml\n  muster overlays export personal-data --revision 1"
    )]
    Export {
        /// Name of the overlay
        #[arg(value_parser = name)]
        overlay: String,
        /// Revision to print [default: the latest, or the stable one if that failed or was undone]
        #[arg(long, value_name = "N", value_parser = revision, default_value = "0", hide_default_value = true)]
        revision: u64,
        /// Print the components and tests that `sensitive` generated, in place of its patterns
        #[arg(long)]
        generated: bool,
    },
    /// Write the stable overlays into a config that Git or another tool delivers
    Render(render_file::RenderArgs),
    /// Prepare the removal of an overlay; a rollout then takes it out of every family
    #[command(after_help = DELETE_EXAMPLES)]
    Delete {
        /// Name of the overlay
        #[arg(value_parser = name)]
        overlay: String,
        #[command(flatten)]
        options: DeleteOptions,
    },
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::List(WatchOption { watch }) => {
            let request = api::ListOverlaysRequest {};
            let read = async || {
                client
                    .call("list overlays", Overlays::list_overlays, &request)
                    .await
            };
            match watch {
                true => list_watch::run(read, |_| Vec::new(), out).await,
                false => out.list(&read().await?, render::list),
            }
        }
        Command::Get { overlay } => out.show(&read(&overlay, 0, client).await?, render::detail),
        Command::Export {
            overlay,
            revision,
            generated: true,
        } => {
            let detail = read(&overlay, revision, client).await?;
            if detail.generated.is_empty() {
                let what = format!(
                    "overlay {} has no `sensitive`, so nothing is generated",
                    clean(&overlay)
                );
                return Err(Failure::new(Code::NotFound, what));
            }
            out.show(&detail, |it, _| clean_lines(&it.generated))
        }
        Command::Export {
            overlay, revision, ..
        } => export::one(Kind::Overlay.named(overlay), revision, client, out).await,
        Command::Render(args) => render_file::run(args, client, out).await,
        Command::Delete { overlay, options } => delete(overlay, options, client, out).await,
    }
}

pub async fn read(
    name: &str,
    version: u64,
    client: &Client,
) -> Result<api::OverlayDetail, Failure> {
    let action = format!("read overlay {name}");
    let name = name.to_owned();
    let request = api::GetOverlayRequest { name, version };
    client.call(&action, Overlays::get_overlay, &request).await
}

async fn delete(
    name: String,
    options: DeleteOptions,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    confirm(options.yes, &format!("Delete overlay {}?", clean(&name)))?;
    let action = format!("delete overlay {name}");
    let request = api::DeleteOverlayRequest {
        name,
        reason: options.reason,
        idempotency_key: idempotency_key(),
    };
    let call = client.call(&action, Overlays::delete_overlay, &request);
    let response = call.await?;
    out.show(&response, crate::render::applied::applied)?;
    // Without a new version, no family had the overlay and it is gone already.
    if response.results.iter().any(|result| result.revision != 0) {
        notice(format_args!(
            "families keep it until the removal is rolled out, and rendered files until you render them again; next: muster rollout start {PREFIX}{}",
            clean(&request.name)
        ));
    }
    Ok(())
}

/// Also accepts `overlay/NAME`, which is how the other commands print an overlay.
fn name(text: &str) -> Result<String, std::convert::Infallible> {
    Ok(text.strip_prefix(PREFIX).unwrap_or(text).to_owned())
}
