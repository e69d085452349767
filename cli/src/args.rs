//! The top-level command line. Each command defines its options in its own module.

use clap::{Parser, Subcommand};
use client::connection::Connection;
use client::exit;
use client::operator::Operator;

const EXAMPLES: &str = "\
Look at the fleet:
  muster status                                the next four answers, in short
  muster agents list                           what runs?
  muster flows                                 is data flowing?
  muster leaks                                 is it protected?
  muster rollout list                          what is changing?

Mask everywhere:
  muster apply -f personal-data.yaml           store an overlay; nothing is delivered yet
  muster rollout start overlay/personal-data   preview, confirm and roll it out to every family

Change safely:
  muster edit hosts                            store a new revision of the family `hosts`
  muster rollout start hosts --wait            preview, confirm and roll it out in waves
  muster rollout undo hosts                    take it back

Add a source:
  muster add nginx-logs -l 'app = web'";

/// An open control plane for OpenTelemetry collectors.
#[derive(Parser)]
#[command(name = "muster", version, after_help = EXAMPLES, after_long_help = long_examples())]
#[command(propagate_version = false, max_term_width = 110)]
pub struct Cli {
    #[command(flatten)]
    pub connection: Connection,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand)]
pub enum Command {
    #[cfg(feature = "server")]
    #[command(flatten)]
    Server(ServerCommand),
    #[command(flatten)]
    Operator(Box<Operator>),
    /// Show the versions of this client and of the server
    Version(client::operator::version::VersionArgs),
    /// Print a completion script for a shell
    #[command(
        after_help = "Examples:\n  muster completion bash > /etc/bash_completion.d/muster\n  muster completion zsh > ~/.zfunc/_muster"
    )]
    Completion {
        /// Shell to generate completions for
        shell: clap_complete::Shell,
    },
    /// Print the CLI reference, or write the man pages (offline)
    Manual(crate::manual::ManualArgs),
}

#[cfg(feature = "server")]
#[derive(Subcommand)]
pub enum ServerCommand {
    /// Try Muster with a temporary server and a simulated fleet
    Demo(crate::demo::DemoArgs),
    /// Run the control plane in one process
    Serve(Box<crate::server::serve::ServeArgs>),
    /// Run a cluster node, which stores and replicates state
    Node(Box<crate::server::node::NodeArgs>),
    /// Run a stateless gateway that connects agents and operators to a cluster
    Gateway(Box<crate::server::gateway::GatewayArgs>),
    /// Run a multi-process test cluster on this machine
    LocalCluster(Box<crate::server::local_cluster::LocalClusterArgs>),
    /// Restore a backup into a new data directory (offline)
    Restore(Box<crate::server::restore::RestoreArgs>),
}

fn long_examples() -> String {
    format!("{EXAMPLES}\n\n{}", exit::HELP)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn parse(line: &str) -> Result<Cli, clap::Error> {
        Cli::try_parse_from(line.split_whitespace())
    }

    #[test]
    fn command_line_is_well_formed() {
        Cli::command().debug_assert();
    }

    #[test]
    fn server_option_is_global_and_defaults_to_loopback() {
        assert_eq!(
            parse("muster agents list").unwrap().connection.server(),
            "http://127.0.0.1:4321"
        );
        for line in [
            "muster --server http://a:1 agents list",
            "muster agents list --server http://a:1",
        ] {
            assert_eq!(parse(line).unwrap().connection.server(), "http://a:1");
        }
    }

    #[test]
    fn unknown_format_is_refused_as_usage() {
        let error = parse("muster agents list -o xml").err().unwrap();
        assert_eq!(error.exit_code(), i32::from(exit::Code::Usage as u8));
    }

    #[test]
    fn rollback_and_halt_need_a_rollout() {
        assert!(parse("muster rollout halt").is_err());
        assert!(parse("muster rollout rollback f --reason why").is_ok());
    }

    #[test]
    fn backup_needs_a_file_and_restore_a_directory() {
        assert!(parse("muster backup").is_err());
        assert!(parse("muster backup verify").is_err());
        assert!(parse("muster restore f.bak").is_err());
    }

    #[test]
    fn every_command_of_the_manual_parses() {
        for line in [
            "muster agents list -l a --text t --sort -name --state failed --limit 10 -o wide",
            "muster agents list --rollout r --bucket rejected",
            "muster agents get web-1 --effective",
            "muster agents history web-1 --limit 5",
            "muster agents label web-1 env=prod old-",
            "muster agents restart web-1 web-2",
            "muster agents restart -l env --yes",
            "muster agents forget web-1",
            "muster agents retry -l env",
            "muster agents errors -l env",
            "muster agents count --by env",
            "muster apply -f a.yaml -f dir --dry-run --note n",
            "muster apply -f -",
            "muster families list",
            "muster families get f --revision 3",
            "muster families diff f --from 1 --to 2",
            "muster families deactivate f --yes --reason r",
            "muster families delete f --yes --reason r",
            "muster preview f --revision 2 --plan careful",
            "muster rollout start f --plan p --preview i --reach 9 --revision 2 --yes --wait",
            "muster rollout list --family f --open",
            "muster rollout get f",
            "muster rollout watch f",
            "muster rollout pause f",
            "muster rollout resume f",
            "muster tokens create t --kind agent --label env=prod --expires-in 30d",
            "muster tokens list",
            "muster tokens revoke t",
            "muster audit list --object family/ --actor alice --since 2h",
            "muster audit verify",
            "muster backup f.bak",
            "muster backup f.bak --key-file k",
            "muster backup verify f.bak --key-file k",
            "muster restore f.bak --data-dir d --key-file k",
            "muster agents owner web-1 web-2 --accept --reason r",
            "muster agents owner -l env --keep --yes",
            "muster agents stop web-1 --reason r --yes",
            "muster agents start -l env --reason r",
            "muster agents at 14:02 web-1",
            "muster agents at 2h -l env",
            "muster apply -f d --source git --keep-gone --commit abc --activate",
            "muster plans list",
            "muster sources list",
            "muster sources set git --plan careful --by ci",
            "muster adopt f plan/careful --source git",
            "muster adopt f --to-api",
            "muster preview f --revision r3 --back",
            "muster approve f --revision r4 --plan careful --hash 01ab --reason r",
            "muster reject f --revision 4 --reason r",
            "muster rollout start f --plan urgent --break-glass r --supersede continue",
            "muster rollout back f r3 --yes --wait --reach 9 --supersede restart",
            "muster rollout back f 3 --preview i",
            "muster rollout list --unreviewed",
            "muster rollout pass f --check platform --reason r",
            "muster rollout fail f",
            "muster rollout review f --note n",
            "muster freeze set w --for 2h --reason r --family f --family g",
            "muster freeze end w",
            "muster freeze list --past",
            "muster pin set p --family f --agent web-1 --for 30d --reason r --revision 3 --owner o",
            "muster pin set p --family f -l env --until 2026-11-27 --reason r",
            "muster pin remove p",
            "muster pin list --family f",
            "muster audit list --since 14:00 --until 14:05 --action rollout.",
            "muster audit export --since 30d --until 1d",
            "muster audit check audit.jsonl",
            "muster supervisor-config --version 0.160 --ca-file /etc/ca.pem",
            "muster completion bash",
            "muster overlays get overlay/o",
            "muster overlays export o --revision r2",
            "muster policies delete p --yes --reason r",
            "muster compliance -l env --rule policy/p --limit 5",
            "muster rollout start overlay/o --skip f,g --skip h --reason r",
            "muster rollout start f --without-region eu --reason r",
            "muster rollout skip overlay/o f g --reason r",
        ] {
            if let Err(error) = parse(line) {
                panic!("{line}: {error}");
            }
        }
    }

    #[test]
    fn bucket_means_nothing_without_a_rollout() {
        assert!(parse("muster agents list --bucket rejected").is_err());
    }

    #[test]
    fn incomplete_or_invalid_arguments_are_refused() {
        for line in [
            "muster preview f --back",
            "muster rollout start f --supersede later",
            "muster rollout start f --break-glass",
            "muster rollout start f --break-glass=",
            "muster rollout back",
            "muster edit",
            "muster edit agent/web-1",
            "muster export plan/",
            "muster context set -prod",
            "muster rollout back f old",
            "muster rollout review f",
            "muster approve",
            "muster rollout start overlay/o --skip f",
            "muster rollout start f --reason r",
            "muster rollout skip overlay/o f",
            "muster rollout skip overlay/o --reason r",
            "muster audit check",
            "muster audit list --until soon",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn help_shows_the_exit_codes() {
        assert!(
            Cli::command()
                .render_long_help()
                .to_string()
                .contains("stale preview")
        );
    }

    fn check(path: &str, command: &clap::Command) {
        let help = command.clone().render_help().to_string();
        assert!(
            help.contains(&format!("\n  {path} ")) || help.contains(&format!("\n  {path}\n")),
            "no example of `{path}` in its --help"
        );
        for subcommand in command.get_subcommands() {
            check(&format!("{path} {}", subcommand.get_name()), subcommand);
        }
    }

    #[test]
    fn help_of_every_operator_command_has_an_example_of_it() {
        for command in Cli::command().get_subcommands() {
            let server = ["serve", "node", "gateway", "local-cluster"];
            if !server.contains(&command.get_name()) {
                check(&format!("muster {}", command.get_name()), command);
            }
        }
    }
}
