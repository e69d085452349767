//! `muster notifications`: webhooks for events that need attention.

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use proto::api::{self, EventType, WebhookDeliveryState, WebhookFormat};
use proto::operator::{SUBSCRIBABLE, type_name};
use tokio::time::Instant;
use tonic::Status;

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Notifications, idempotency_key};
use crate::operator::files;
use crate::operator::watch::{Next, REOPEN, Retries};
use crate::output::{Output, notice};
use crate::render::notifications as render;
use crate::render::text::{clean, timestamp};

const ADD_EXAMPLES: &str = "\
Prints the signing secret, which cannot be shown again. The server's --webhook-hosts must allow the host.

Examples:
  muster notifications add pager --url https://hooks.example.com/muster > pager.secret
  muster notifications add chat --url-file slack-url --format slack --events rollout.halted,approval.needed";

const WATCH_EXAMPLES: &str = "\
Examples:
  muster notifications watch
  muster notifications watch --events data.lost,cluster.unhealthy -o json";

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
    /// Print the events that webhooks get as they happen, until interrupted
    #[command(after_help = WATCH_EXAMPLES)]
    Watch {
        /// Comma-separated events to print [default: all]
        #[arg(long, value_parser = events(), value_delimiter = ',', value_name = "EVENT")]
        events: Vec<EventType>,
        /// Begin after the event with this position, as `-o json` prints it [default: now]
        #[arg(long, value_name = "POSITION")]
        after: Option<String>,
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
        Command::Watch { events, after } => {
            let request = api::WatchEventsRequest {
                types: events.into_iter().map(i32::from).collect(),
                position: after.unwrap_or_default(),
            };
            watch(request, client, out).await
        }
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

/// Goes on from the last position whenever the stream breaks. Returns only with an error.
async fn watch(
    mut request: api::WatchEventsRequest,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let (mut service, mut retries) = (client.service::<Notifications>(), Retries::default());
    loop {
        let token = client.token();
        let ended = match service.watch_events(request.clone()).await {
            Ok(mut stream) => loop {
                let event = match stream.get_mut().message().await {
                    Ok(Some(event)) => event,
                    Ok(None) => break Status::unavailable("the server closed the watch"),
                    Err(status) => break status,
                };
                retries.received();
                if request.position.is_empty() {
                    notice("waiting for events");
                }
                print(&event, out)?;
                request.position = event.position;
            },
            Err(status) => status,
        };

        match retries.after(&ended, Instant::now()) {
            Next::Reopen { first: true } => notice("connection to the server lost, retrying"),
            Next::Reopen { first: false } => {}
            Next::Renew if client.await_renewal(&token).await? => {}
            Next::Renew | Next::Stop => return Err(client.failure("watch events", &ended)),
        }
        tokio::time::sleep(REOPEN).await;
    }
}

fn print(event: &api::Event, out: Output) -> Result<(), Failure> {
    match event.r#type() {
        _ if event.r#type == 0 => Ok(()),
        _ if out.is_machine_readable() => out.item(event),
        kind => {
            let (at, summary) = (timestamp(event.at_ms), clean(&event.summary));
            out.text(&format!("{at}  {:17}  {summary}", type_name(kind)))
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
