//! The CLI reference, man pages and shell completions, generated from the help texts.

use std::path::PathBuf;

use anyhow::Context;
use clap::{Arg, Command};
use client::exit::Failure;
use client::output::{Format, Output};
use itertools::Itertools;

#[derive(clap::Args)]
#[command(after_help = "Example:\n  muster manual --man-dir ~/.local/share/man/man1")]
pub struct ManualArgs {
    /// Write man pages to this directory instead of printing Markdown
    #[arg(long, value_name = "DIR")]
    man_dir: Option<PathBuf>,
}

pub fn run(args: &ManualArgs, root: Command) -> Result<(), Failure> {
    let Some(directory) = &args.man_dir else {
        return Output::new(Format::Table).text(&markdown(root));
    };
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(unhidden(root), directory))
        .with_context(|| format!("cannot write man pages to {}", directory.display()))
        .map_err(Failure::from)
}

pub fn completion(shell: clap_complete::Shell, mut root: Command) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut root, "muster", &mut script);
    Output::new(Format::Table).text(&String::from_utf8_lossy(&script))
}

/// Help leaves out the rarer verbs, but a reference has them all.
fn unhidden(command: Command) -> Command {
    command.hide(false).mut_subcommands(unhidden)
}

fn markdown(root: Command) -> String {
    let mut root = root.disable_help_subcommand(true);
    root.build();
    let mut blocks = vec![
        "# CLI reference".to_owned(),
        "Generated from `muster --help` by `make docs`. The options of `muster` itself apply to every command.".to_owned(),
    ];
    describe(&root, "muster", &mut blocks);
    blocks.join("\n\n") + "\n"
}

fn describe(command: &Command, path: &str, blocks: &mut Vec<String>) {
    let depth = path.split(' ').count();
    blocks.push(format!("{} {path}", "#".repeat(depth.max(2))));
    blocks.extend(
        command
            .get_long_about()
            .or(command.get_about())
            .map(ToString::to_string),
    );
    blocks.push(code(command.clone().render_usage()));
    let aliases = command.get_all_aliases().join("`, `");
    blocks.extend((!aliases.is_empty()).then(|| format!("Alias: `{aliases}`")));

    let links = command.get_subcommands().map(|subcommand| {
        let name = subcommand.get_name();
        let about = subcommand.get_about().map(ToString::to_string);
        (
            format!("[{name}](#{}-{name})", path.replace(' ', "-")),
            about.unwrap_or_default(),
        )
    });
    blocks.extend(table("Command", links));
    let arguments = command
        .get_arguments()
        .filter(|arg| !arg.is_hide_set() && arg.get_id() != "help")
        .filter(|arg| depth == 1 || !arg.is_global_set());
    blocks.extend(table("Argument", arguments.map(argument)));
    blocks.extend(
        command
            .get_after_long_help()
            .or(command.get_after_help())
            .map(code),
    );

    for subcommand in command.get_subcommands() {
        describe(
            subcommand,
            &format!("{path} {}", subcommand.get_name()),
            blocks,
        );
    }
}

fn argument(arg: &Arg) -> (String, String) {
    let short = arg.get_short().filter(|_| arg.get_long().is_some());
    let short = short
        .map(|short| format!("`-{short}`, "))
        .unwrap_or_default();
    let help = arg.get_long_help().or(arg.get_help());
    let mut text = help.map(ToString::to_string).unwrap_or_default();
    let mut add = |label: &str, values: Vec<&str>| {
        if values.iter().any(|value| !value.is_empty()) {
            text = format!(
                "{}. {label}: `{}`",
                text.trim_end_matches('.'),
                values.join("`, `")
            );
        }
    };
    if arg.get_action().takes_values() {
        let possible = arg.get_possible_values();
        add(
            "Values",
            possible.iter().map(|value| value.get_name()).collect(),
        );
        // A hidden default is a placeholder such as 0, and the help text describes the real one.
        if !arg.is_hide_default_value_set() {
            let defaults = arg.get_default_values().iter();
            add(
                "Default",
                defaults.filter_map(|value| value.to_str()).collect(),
            );
        }
    }
    add(
        "Environment",
        arg.get_env()
            .and_then(|name| name.to_str())
            .into_iter()
            .collect(),
    );
    let aliases = arg.get_all_aliases().into_iter().flatten();
    let aliases = String::from_iter(aliases.map(|it| format!(", `--{it}`")));
    (format!("{short}`{arg}`{aliases}"), text)
}

fn table(title: &str, rows: impl Iterator<Item = (String, String)>) -> Option<String> {
    let cell = |text: String| text.replace('|', "\\|").replace('\n', " ");
    let rows = rows
        .map(|(name, text)| format!("| {} | {} |", cell(name), cell(text)))
        .join("\n");
    (!rows.is_empty()).then(|| format!("| {title} | Description |\n|---|---|\n{rows}"))
}

fn code(text: impl std::fmt::Display) -> String {
    format!("```text\n{text}\n```")
}

#[cfg(test)]
mod tests {
    #[test]
    fn other_names_are_in_the_reference_but_not_in_help() {
        let root = <crate::args::Cli as clap::CommandFactory>::command();
        let mut rollout = root.find_subcommand("rollout").unwrap().clone();
        let (help, page) = (rollout.render_help().to_string(), super::markdown(root));
        assert!(
            help.contains("\n  undo ") && !help.contains("alias"),
            "{help}"
        );
        for verb in ["rollback", "back", "halt", "pass"] {
            assert!(!help.contains(&format!("\n  {verb} ")), "{help}");
            assert!(
                page.contains(&format!("### muster rollout {verb}\n")),
                "{verb}"
            );
        }
        assert!(page.contains("Alias: `status`"));
    }

    #[test]
    fn the_cli_reference_is_up_to_date() {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/cli.md");
        let page = std::fs::read_to_string(page).unwrap();
        assert!(
            page == super::markdown(<crate::args::Cli as clap::CommandFactory>::command()),
            "run `make docs`"
        );
    }
}
