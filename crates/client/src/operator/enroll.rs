//! `muster enroll`: trades an enrolment token for this host's own credential, and writes the Supervisor config.

use std::path::PathBuf;

use proto::api;

use crate::connection::Connection;
use crate::exit::{Code, Failure};
use crate::operator::client::{Admin, Client};
use crate::operator::files::Replacement;
use crate::operator::supervisor::start::LocalFiles;
use crate::operator::supervisor::{self, SupervisorArgs};
use crate::output::Output;
use crate::render::text::clean;

pub const EXAMPLES: &str = "\
Pass the enrolment token with --token-file or MUSTER_TOKEN. The config holds the credential and has mode 0600, so run this
as the Supervisor's user.

Example:
  muster enroll --server https://muster.example:4321 --token-file enrolment.token \\
      --version 0.165 --endpoint wss://muster.example:4320/v1/opamp --out /etc/otelcol/supervisor.yaml";

#[derive(clap::Args)]
pub struct EnrollArgs {
    /// File to write the Supervisor config to
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Replace an existing file. The credential in it stays valid until it is revoked
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    supervisor: SupervisorArgs,
}

#[derive(serde::Serialize)]
struct Enrolled {
    credential: String,
    file: String,
}

pub async fn run(args: EnrollArgs, connection: &Connection, out: Output) -> Result<(), Failure> {
    let mut config = args.supervisor;
    config.check()?;
    config.refuse_clear_token()?;
    if config.token_env.is_some() {
        return Err(Failure::usage(
            "--token-env does not apply: the credential is written into the config",
        ));
    }
    if !connection.has_token() {
        return Err(Failure::usage("no enrolment token was given")
            .hint("pass --token-file FILE, or set MUSTER_TOKEN"));
    }
    let path = args.out.display().to_string();
    if args.out.exists() && !args.force {
        return Err(
            Failure::new(Code::Conflict, format!("{path} already exists"))
                .hint("pass --force to replace it with a new credential"),
        );
    }
    // The Supervisor has another working directory, so it needs absolute paths.
    let files = [
        &mut config.ca_file,
        &mut config.client_cert,
        &mut config.client_key,
    ];
    for file in files.into_iter().flatten() {
        *file = std::path::absolute(&*file)
            .map_err(|error| Failure::usage(format!("{}: {error}", file.display())))?;
    }
    config.queue_budget =
        (config.queue_budget).or_else(|| supervisor::measured_budget(&config.storage));
    let local = LocalFiles::read(&config, &config.config_file).await;

    // Created before enrolling, so that an unwritable path does not waste a credential.
    let mut file = Replacement::new(&args.out)?;
    let client = Client::connect(connection).await?;
    let request = api::EnrollRequest {
        host: std::fs::read_to_string("/proc/sys/kernel/hostname")
            .map(|name| name.trim().to_owned())
            .unwrap_or_default(),
        mask: local.as_ref().map(LocalFiles::request),
    };
    let issued = client
        .call("enrol this host", Admin::enroll, &request)
        .await;
    let issued = issued.map_err(|failure| match (failure.code(), &local) {
        (Code::Permission, _) => failure.hint("this needs a valid enrolment token; an admin can create one:\nmuster tokens create NAME --kind enrolment"),
        (_, Some(local)) => local.explained(failure),
        (_, None) => failure,
    })?;
    if let Some(local) = local {
        let masked = issued.masked.as_ref().ok_or_else(|| {
            Failure::new(
                Code::Conflict,
                "the server is too old to mask the local config",
            )
            .hint("upgrade it, or pass --unmasked")
        })?;
        config.start = local.layer(&config, masked)?;
    }
    config.credential = Some(issued.secret);
    file.write(supervisor::config(&config).as_bytes())?;
    file.finish()?;
    let enrolled = Enrolled {
        credential: issued.credential,
        file: path,
    };
    out.show(&enrolled, |enrolled, _| {
        let Enrolled { credential, file } = enrolled;
        format!("wrote {file} with credential {}", clean(credential))
    })
}
