//! The layout of `muster --help`, which groups the commands by task.

use clap::Command;
use itertools::Itertools;

#[rustfmt::skip]
const GROUPS: [(&str, &[&str]); 8] = [
    ("Start", &["demo", "serve", "connect", "supervisor-config", "enroll", "context", "login", "logout", "whoami"]),
    ("Write", &["add", "remove", "lint", "diff", "test", "apply", "edit", "export", "families", "overlays", "secrets", "tenants"]),
    ("Roll out", &["preview", "rollout", "plans", "budget", "upgrade"]),
    ("Inspect", &["status", "agents", "flows", "leaks", "compliance", "coverage", "audit"]),
    ("Control", &["approve", "reject", "freeze", "pin", "policies", "sources", "adopt"]),
    ("Operate", &["node", "gateway", "cluster", "local-cluster", "backup", "restore"]),
    ("Access", &["tokens", "certs", "notifications"]),
    ("About", &["version", "manual", "completion"]),
];

const OPTIONS: &str = "\
`muster COMMAND --help` describes a command, and the options that all share:
  --server, --context, --token, --token-file, --token-command, --ca-file, -o, --no-configs";

/// A build without the server lacks some of the commands.
pub fn grouped(root: Command) -> Command {
    let header = *root.get_styles().get_header();
    let mut commands = format!("{header}Commands:{header:#}\n");
    for (task, names) in GROUPS {
        let exists = |name: &&str| root.find_subcommand(name).is_some();
        let names = names.iter().copied().filter(exists).join(", ");
        commands += &format!("  {task:<10}{names}\n");
    }
    root.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{commands}\n{OPTIONS}{{after-help}}"
    ))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::args::Cli;

    #[test]
    fn help_fits_a_screen_and_names_every_command_and_global_option() {
        let root = Cli::command();
        let help = grouped(root.clone()).render_long_help().to_string();
        assert!(help.lines().count() <= 70, "{help}");
        for command in root.get_subcommands().map(Command::get_name) {
            let groups = GROUPS.iter().filter(|(_, names)| names.contains(&command));
            assert_eq!(groups.count(), 1, "{command}");
        }
        for option in root.get_arguments().filter(|it| !it.is_hide_set()) {
            let flag = match option.get_short() {
                Some(short) => format!("-{short}"),
                None => format!("--{}", option.get_long().unwrap()),
            };
            assert!(OPTIONS.split([' ', ',']).any(|it| it == flag), "{flag}");
        }
    }
}
