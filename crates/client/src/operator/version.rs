//! `muster version`.

use proto::api;
use serde::Serialize;

use crate::connection::Connection;
use crate::exit::Failure;
use crate::operator::client::{Admin, Client};
use crate::output::Output;
use crate::render::table::facts;
use crate::render::text::clean;

#[derive(clap::Args)]
#[command(after_help = "Examples:\n  muster version\n  muster version --client")]
pub struct VersionArgs {
    /// Print only the client's version, without contacting a server
    #[arg(long)]
    client: bool,
}

#[derive(Serialize)]
struct Versions<'a> {
    client: &'a str,
    server: Option<String>,
}

/// Prints the client's version even if the server's cannot be read.
pub async fn run(args: VersionArgs, build: &str, connection: &Connection) -> Result<(), Failure> {
    let server = match args.client {
        true => None,
        false => Some(server_version(connection).await),
    };
    let versions = Versions {
        client: build,
        server: server.iter().flatten().next().cloned(),
    };
    Output::new(connection.output).show(&versions, |versions, _| {
        let server = clean(versions.server.as_deref().unwrap_or_default());
        facts([("client", build.to_owned()), ("server", server)])
    })?;
    server.transpose().map(drop)
}

async fn server_version(connection: &Connection) -> Result<String, Failure> {
    let client = Client::connect(connection).await?;
    let request = api::ServerInfoRequest {};
    let call = client.call("read the server's version", Admin::server_info, &request);
    Ok(call.await?.version)
}
