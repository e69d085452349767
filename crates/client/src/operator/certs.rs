//! `muster certs`: a minimal certificate authority for mutual TLS between nodes and gateways. It needs no server.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use tls::{Authority, IssueError, Name};

use crate::exit::{Code, Failure};
use crate::operator::files;
use crate::output::Output;

const NODE_VALIDITY: &str = "365d";
const CA_VALIDITY: &str = "3650d";

#[derive(Subcommand)]
pub enum Command {
    /// Create a cluster's certificate authority (CA). Keep DIR off the cluster's hosts: anyone with the CA key can join
    /// as a node
    #[command(after_help = "Example:\n  muster certs init --cluster prod --dir ./authority")]
    Init {
        /// Name of the cluster
        #[arg(long, env = "MUSTER_CLUSTER", value_name = "NAME")]
        cluster: String,
        /// Directory to write ca.pem and ca.key to
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// Validity period of the CA certificate
        #[arg(long, default_value = CA_VALIDITY, value_name = "DURATION", value_parser = proto::duration::parse)]
        expires_in: Duration,
    },
    /// Issue a certificate for a node or for gateways
    #[command(
        after_help = "Examples:\n  muster certs issue --cluster prod --dir ./authority --node 1 --out ./node-1\n  muster certs issue --cluster prod --dir ./authority --gateway --out ./gateway\n\nTo renew a certificate, issue it into the same directory. No restart is needed."
    )]
    Issue {
        /// Name of the cluster
        #[arg(long, env = "MUSTER_CLUSTER", value_name = "NAME")]
        cluster: String,
        /// CA directory created by `muster certs init`
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// Issue the certificate for this node ID
        #[arg(long, value_name = "N", conflicts_with = "gateway", required_unless_present = "gateway", value_parser = clap::value_parser!(u64).range(1..))]
        node: Option<u64>,
        /// Issue a gateway certificate, which gateways can share
        #[arg(long)]
        gateway: bool,
        /// Directory to write the certificate, key and ca.pem to
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        /// Validity period of the certificate
        #[arg(long, default_value = NODE_VALIDITY, value_name = "DURATION", value_parser = proto::duration::parse)]
        expires_in: Duration,
    },
}

pub fn run(command: Command, out: Output) -> Result<(), Failure> {
    let failed = |error: IssueError| Failure::new(Code::Failed, error.to_string());
    match command {
        Command::Init {
            cluster,
            dir,
            expires_in,
        } => {
            create_dir(&dir)?;
            let authority = Authority::new(&cluster, expires_in).map_err(failed)?;
            authority.write(&dir).map_err(failed)?;
            out.text(&format!(
                "created the CA for cluster {cluster} in {}; keep ca.key off the hosts\nnext: muster certs issue --cluster {cluster} --dir {} --node 1 --out node-1\n",
                dir.display(), dir.display()
            ))
        }
        Command::Issue {
            cluster,
            dir,
            node,
            gateway: _,
            out: into,
            expires_in,
        } => {
            let name = node.map_or(Name::Gateway, Name::Node);
            let authority = Authority::read(&dir, &cluster).map_err(failed)?;
            let issued = authority.issue(name, expires_in).map_err(failed)?;
            create_dir(&into)?;
            let (certificate, key) = issued.write(&into, name).map_err(failed)?;
            out.text(&format!(
                "{}: start it with\n  --peer-cert {} --peer-key {} --peer-ca {}\n",
                name.dns(&cluster),
                certificate.display(),
                key.display(),
                into.join("ca.pem").display()
            ))
        }
    }
}

fn create_dir(dir: &std::path::Path) -> Result<(), Failure> {
    std::fs::create_dir_all(dir).map_err(|error| files::failed("create", dir, &error))
}
