//! Accepts the spellings that users of kubectl try first. A command line that is valid as it stands is never changed.

use std::ffi::OsString;

use clap::builder::{StringValueParser, TypedValueParser};
use clap::{Arg, ArgMatches, Command};
use client::exit::Failure;

const FAMILY_PREFIX: &str = "family/";

/// The IDs of the arguments that take a family's name.
const FAMILY_ARGUMENTS: [&str; 3] = ["family", "families", "rollout"];

/// Commands of kubectl that have another name here, and what to run.
const ELSEWHERE: [(&str, &str); 9] = [
    ("create", "`muster apply -f FILE` creates objects"),
    (
        "logs",
        "`muster agents errors` shows what collectors have logged",
    ),
    ("events", "`muster audit list` shows what has happened"),
    ("config", "`muster context` manages servers and credentials"),
    ("patch", "`muster edit NAME` changes an object"),
    ("explain", "`muster manual` prints the reference"),
    ("cluster-info", "run `muster cluster status`"),
    ("auth", "`muster whoami` shows your roles"),
    ("wait", "`muster rollout watch NAME` waits for a rollout"),
];

/// Turns `get agents` into `agents list`, `describe family/logs` into `families get logs`, and so on.
pub fn translate(root: &Command, mut words: Vec<OsString>) -> Result<Vec<OsString>, Failure> {
    let Some(first) = next_operand(root, &words, 1) else {
        return Ok(words);
    };
    let command = words[first].to_string_lossy().into_owned();

    if root.find_subcommand(&command).is_none() {
        if let Some((_, advice)) = ELSEWHERE.iter().find(|(name, _)| *name == command) {
            return Err(Failure::usage(format!("there is no command `{command}`")).hint(*advice));
        }
        put_kind_first(root, &mut words, first)?;
    }
    rename_verb(root, &mut words, first)?;
    Ok(words)
}

/// The position of the first word from `start` on that is neither an option of `command` nor its value.
fn next_operand(command: &Command, words: &[OsString], start: usize) -> Option<usize> {
    let takes_value = |word: &str| {
        let is_named = |it: &Arg| {
            word.strip_prefix("--")
                .is_some_and(|long| it.get_long() == Some(long))
                || it
                    .get_short()
                    .is_some_and(|short| word == format!("-{short}"))
        };
        command
            .get_arguments()
            .any(|it| is_named(it) && it.get_action().takes_values())
    };

    let mut at = start;
    loop {
        let word = words.get(at)?.to_string_lossy();
        if !word.starts_with('-') {
            return Some(at);
        }
        at += 1 + usize::from(takes_value(&word));
    }
}

/// `VERB KIND` and `VERB KIND/NAME` become `KIND VERB` and `KIND VERB NAME`.
fn put_kind_first(root: &Command, words: &mut Vec<OsString>, first: usize) -> Result<(), Failure> {
    let verb = words[first].to_string_lossy().into_owned();
    if !["get", "describe", "list", "delete", "top", "label"].contains(&verb.as_str()) {
        return Ok(());
    }

    let second = next_operand(root, words, first + 1);
    let object = second
        .map(|at| words[at].to_string_lossy().into_owned())
        .unwrap_or_default();
    let (kind, name) = object.split_once('/').unwrap_or((&object, ""));
    let group = root.find_subcommand(kind).filter(|it| it.has_subcommands());
    let Some((second, group)) = second.zip(group) else {
        let kinds = "agents, families, overlays, rollouts, plans, policies or tokens";
        return Err(
            Failure::usage(format!("`muster {verb}` needs a kind of object"))
                .hint(format!("name one of {kinds}, or run `muster status`")),
        );
    };

    words.remove(second);
    let spelled = [group.get_name(), &verb, name]
        .into_iter()
        .filter(|it| !it.is_empty());
    words.splice(first..=first, spelled.map(OsString::from));
    Ok(())
}

/// Gives the verb after `words[first]` the name that it has here.
fn rename_verb(root: &Command, words: &mut Vec<OsString>, first: usize) -> Result<(), Failure> {
    let group = root
        .find_subcommand(&words[first])
        .filter(|it| it.has_subcommands());
    let Some((group, at)) = group.zip(next_operand(root, words, first + 1)) else {
        return Ok(());
    };
    let verb = words[at].to_string_lossy().into_owned();

    // Of the options, only those of `list` have values that could be taken for a name.
    let mut options = root.clone();
    if let Some(list) = group.find_subcommand("list") {
        options = options.args(
            list.get_arguments()
                .filter(|it| !it.is_positional())
                .cloned(),
        );
    }
    let name = next_operand(&options, words, at + 1);
    let wants_help = words.iter().any(|it| it == "-h" || it == "--help");
    let needs_name = group
        .find_subcommand("get")
        .is_none_or(|it| it.get_positionals().any(Arg::is_required_set));

    let renamed = match verb.as_str() {
        "get" | "describe" if name.is_none() && needs_name && !wants_help => "list",
        "describe" => "get",
        "status"
            if words
                .iter()
                .any(|it| it.to_string_lossy().starts_with("--timeout")) =>
        {
            "watch"
        }
        "history" if group.get_name() == "rollout" => {
            if let Some(name) = name {
                words.insert(name, "--family".into());
            }
            "list"
        }
        "restart" if group.get_name() == "rollout" => {
            return Err(Failure::usage("there is no command `rollout restart`")
                .hint("`muster agents restart -l SELECTOR` restarts collectors"));
        }
        _ => return Ok(()),
    };

    if group.find_subcommand(renamed).is_some() {
        words[at] = renamed.into();
    }
    Ok(())
}

/// Lets every argument that takes a family take `family/NAME` too.
pub fn with_family_prefix(command: Command) -> Command {
    let strip = |name: String| name.strip_prefix(FAMILY_PREFIX).unwrap_or(&name).to_owned();
    let is_text = |arg: &Arg| arg.get_value_parser().type_id() == std::any::TypeId::of::<String>();

    let command = command.mut_args(|arg| {
        match FAMILY_ARGUMENTS.contains(&arg.get_id().as_str()) && is_text(&arg) {
            true => arg.value_parser(StringValueParser::new().map(strip)),
            false => arg,
        }
    });
    command.mut_subcommands(with_family_prefix)
}

/// Whether `--family` has a value that can also be read as FAMILY/ROLE.
pub fn may_name_a_role(matches: &ArgMatches) -> bool {
    if let Some((_, inner)) = matches.subcommand() {
        return may_name_a_role(inner);
    }
    let values = matches.try_get_raw("family").ok().flatten();
    values
        .into_iter()
        .flatten()
        .any(|it| it.to_string_lossy().starts_with(FAMILY_PREFIX))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::args::Cli;

    fn translated(line: &str) -> Result<String, Failure> {
        let words = std::iter::once("muster")
            .chain(line.split(' '))
            .map(OsString::from);
        let words = translate(&Cli::command(), words.collect())?;
        Ok(words[1..].join(" ".as_ref()).to_string_lossy().into_owned())
    }

    #[test]
    fn spellings_of_kubectl_become_valid_commands() {
        for (typed, expected) in [
            ("get agents", "agents list"),
            (
                "--server http://a:1 get -o json agents -l env",
                "--server http://a:1 agents list -o json -l env",
            ),
            ("get agent web-1", "agents get web-1"),
            ("get family/logs -o yaml", "families get logs -o yaml"),
            ("get rollouts --family logs", "rollout list --family logs"),
            ("get tokens", "tokens list"),
            ("get budget", "budget get"),
            (
                "describe overlay personal-data",
                "overlays get personal-data",
            ),
            ("agents describe web-1", "agents get web-1"),
            ("delete family logs --yes", "families delete logs --yes"),
            ("top agents", "agents top"),
            ("label agent web-1 env=prod", "agents label web-1 env=prod"),
            (
                "rollout status logs --timeout=1m",
                "rollout watch logs --timeout=1m",
            ),
            ("rollout history", "rollout list"),
            (
                "rollout history family/logs",
                "rollout list --family family/logs",
            ),
        ] {
            assert_eq!(translated(typed).unwrap(), expected);
            let words = std::iter::once("muster").chain(expected.split(' '));
            assert!(
                Cli::command().try_get_matches_from(words).is_ok(),
                "{expected}"
            );
        }
    }

    #[test]
    fn valid_commands_stay_and_unknown_ones_get_advice() {
        for line in [
            "agents get --effective web-1",
            "agents get --help",
            "agents history get",
            "budget get",
            "edit get",
            "--help",
        ] {
            assert_eq!(translated(line).unwrap(), line);
        }
        for line in ["get", "get pods", "logs web-1", "rollout restart logs"] {
            assert!(translated(line).is_err(), "{line}");
        }
    }

    #[test]
    fn every_family_argument_takes_the_prefix() {
        for (line, id) in [
            ("rollout status family/logs", "rollout"),
            ("rollout start family/logs", "family"),
            ("flows --family family/logs", "family"),
            (
                "freeze set f --for 1h --reason r --family family/logs",
                "families",
            ),
        ] {
            let words = std::iter::once("muster").chain(line.split(' '));
            let matches = with_family_prefix(Cli::command()).get_matches_from(words);
            let innermost =
                std::iter::successors(Some(&matches), |it| Some(it.subcommand()?.1)).last();
            assert_eq!(
                innermost.unwrap().get_one::<String>(id).unwrap(),
                "logs",
                "{line}"
            );
        }
    }
}
