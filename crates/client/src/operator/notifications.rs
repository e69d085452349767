//! `muster notifications`: webhooks for events that need attention.

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use proto::api::{self, EventType, WebhookDeliveryState, WebhookFormat};
use proto::operator::{SUBSCRIBABLE, type_name};

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Notifications, idempotency_key};
use crate::operator::files;
use crate::output::{Output, notice};
use crate::render::notifications as render;
use crate::render::text::clean;

const ADD_EXAMPLES: &str = "\
Prints the signing secret, which cannot be shown again. The server's --webhook-hosts must allow the host.

Examples:
  muster notifications add pager --url https://hooks.example.com/muster > pager.secret
  muster notifications add chat --url-file slack-url --format slack --events rollout.halted,approval.needed";

#[derive(Subcommand)]
pub enum Command {
    /// Add a webhook
    #[command(after_help = ADD_EXAMPLES)]
    Add(AddArgs),
    /// List webhooks
    #[command(alias = "ls", after_help = "Example:\n  muster notifications list")]
    List,
    /// Remove a webhook and its pending deliveries
    #[command(after_help = "Example:\n  muster notifications remove pager")]
    Remove {
        /// Webhook name
        name: String,
    },
    /// Send a test event once, and exit with 1 if it is not delivered
    #[command(after_help = "Example:\n  muster notifications test pager")]
    Test {
        /// Webhook name
        name: String,
    },
    /// List pending and recent deliveries, newest first
    #[command(
        after_help = "Examples:\n  muster notifications deliveries\n  muster notifications deliveries pager --limit 10"
    )]
    Deliveries {
        /// Webhook name [default: all]
        name: Option<String>,
        /// Maximum number of deliveries to show
        #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=1000))]
        limit: u32,
    },
}

#[derive(Args)]
#[command(group(ArgGroup::new("receiver").required(true).args(["url", "url_file"])))]
pub struct AddArgs {
    /// Webhook name
    name: String,
    /// URL of the receiver. Prefer --url-file for a secret URL, such as Slack's
    #[arg(long)]
    url: Option<String>,
    /// File containing the URL, or - for stdin
    #[arg(long, value_name = "FILE")]
    url_file: Option<PathBuf>,
    /// Format of the request body
    #[arg(long, value_enum, default_value_t = Body::Json)]
    format: Body,
    /// Comma-separated events to send [default: all]
    #[arg(long, value_parser = events(), value_delimiter = ',', value_name = "EVENT")]
    events: Vec<EventType>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Body {
    Json,
    Slack,
}

fn events() -> impl TypedValueParser<Value = EventType> {
    PossibleValuesParser::new(SUBSCRIBABLE.map(type_name)).try_map(|name| {
        let event = SUBSCRIBABLE.into_iter().find(|it| type_name(*it) == name);
        event.ok_or("not an event")
    })
}

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::Add(args) => add(args, client, out).await,
        Command::List => {
            let list = client.call(
                "list webhooks",
                Notifications::list_webhooks,
                &api::ListWebhooksRequest {},
            );
            out.list(&list.await?, render::webhooks)
        }
        Command::Remove { name } => {
            let request = api::RemoveWebhookRequest {
                name: name.clone(),
                idempotency_key: idempotency_key(),
            };
            let action = format!("remove webhook {name}");
            let removed = client.call(&action, Notifications::remove_webhook, &request);
            out.show(&removed.await?, |_, _| format!("webhook {name} removed"))
        }
        Command::Test { name } => test(name, client, out).await,
        Command::Deliveries { name, limit } => {
            let request = api::ListDeliveriesRequest {
                webhook: name.unwrap_or_default(),
                page_size: limit,
                page_token: String::new(),
            };
            let list = client.call("list deliveries", Notifications::list_deliveries, &request);
            out.list(&list.await?, render::deliveries)
        }
    }
}

async fn test(name: String, client: &Client, out: Output) -> Result<(), Failure> {
    let request = api::TestWebhookRequest { name: name.clone() };
    let action = format!("test webhook {name}");
    let delivery = client
        .call(&action, Notifications::test_webhook, &request)
        .await?;
    if delivery.state() == WebhookDeliveryState::Delivered {
        return out.show(&delivery, |delivery, _| {
            format!("delivered to {name}: HTTP {}", delivery.http_status)
        });
    }
    out.show(&delivery, |_, _| String::new())?;
    let error = clean(&delivery.error);
    let message = format!("the test of webhook {name} failed: {error}");
    Err(Failure::new(Code::Failed, message))
}

async fn add(args: AddArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let from_file = args.url_file.as_deref().map(files::read_text).transpose()?;
    let format = match args.format {
        Body::Json => WebhookFormat::Json,
        Body::Slack => WebhookFormat::Slack,
    };
    let request = api::AddWebhookRequest {
        name: args.name,
        url: from_file.or(args.url).unwrap_or_default(),
        format: format.into(),
        events: args.events.into_iter().map(i32::from).collect(),
        idempotency_key: idempotency_key(),
    };
    let action = format!("add webhook {}", request.name);
    let added = client
        .call(&action, Notifications::add_webhook, &request)
        .await?;
    notice(format!(
        "webhook {0} added; its signing secret is shown only once. Try it with `muster notifications test {0}`",
        request.name
    ));
    out.show(&added, |added, _| added.secret.clone())
}
