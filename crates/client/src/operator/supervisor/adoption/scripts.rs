//! The scripts that adopt a host. Each value of a Supervisor's config is quoted on one line, so none can end a here-document.

use super::super::{CLEAR_PIPELINES, SupervisorArgs, config, config_with, quoted};
use super::with_paths;

const STATUS_FOR_ANY_VERSION: &str = "  # The script `start` leaves this out for a Supervisor that refuses it.\n  reports_remote_config: true\n";

/// `updater` are the options of `muster-updater`, or empty for a host without it.
pub(super) fn systemd(args: &SupervisorArgs, service: &str, updater: &str) -> String {
    let mut args = on_systemd(args, service);
    // It goes into a file, because `start` can pass the Supervisor's config in a variable, which holds only 128 KiB.
    let layer = args.start.take().unwrap_or_default();
    // The script writes these two lists, and puts the service's own entries first.
    args.config_file = args.local_files();
    args.collector_arg = args.arguments();
    args.safe_start = false;
    let [files, arguments] = [&mut args.config_file, &mut args.collector_arg]
        .map(|list| String::from_iter(list.drain(..).map(|it| format!("    - {}\n", quoted(&it)))));
    let config = config_with(&args, STATUS_FOR_ANY_VERSION);
    let (head, rest) = config.split_once("\nagent:\n").unwrap_or_default();
    let literal = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
    fill(
        include_str!("systemd.sh"),
        &[
            ("service", &literal(service)),
            ("executable", &literal(args.executable())),
            ("storage", &literal(&args.storage)),
            (
                "token",
                &literal(args.token_env.as_deref().unwrap_or_default()),
            ),
            ("head", &format!("{head}\n")),
            ("updater", &literal(updater)),
            ("start", include_str!("start.sh").trim_end()),
            ("files", &files),
            ("layer", &layer.settings),
            ("checksum", &literal(&layer.checksum)),
            (
                "clear",
                &literal(if layer.masks { CLEAR_PIPELINES } else { "" }),
            ),
            ("rest", &(arguments + rest.trim_end())),
        ],
    )
}

/// With the paths of upstream's package.
pub(super) fn on_systemd(args: &SupervisorArgs, service: &str) -> SupervisorArgs {
    with_paths(args, &format!("/usr/bin/{service}"), &storage(service))
}

/// Two collectors of one host must not share a UID.
fn storage(service: &str) -> String {
    match service {
        super::SERVICE => "/var/lib/opampsupervisor".to_owned(),
        other => format!("/var/lib/opampsupervisor-{other}"),
    }
}

/// With the paths of upstream's MSI.
pub(super) fn on_windows(args: &SupervisorArgs, service: &str) -> SupervisorArgs {
    let directory = r"C:\Program Files\OpenTelemetry Collector";
    let mut args = with_paths(
        args,
        &format!(r"{directory}\{service}.exe"),
        r"C:\ProgramData\opampsupervisor",
    );
    if args.config_file.is_empty() {
        args.config_file.push(format!(r"{directory}\config.yaml"));
    }
    args
}

pub(super) fn windows(args: &SupervisorArgs, service: &str) -> String {
    let args = on_windows(args, service);
    let files = String::from_iter(args.config_file.iter().map(|it| format!(" --config {it}")));
    let command = format!(
        "{}{files} {}",
        args.executable(),
        args.collector_arg.join(" ")
    );
    // PowerShell takes typographic quotes for plain ones.
    let literal = |text: &str| format!("'{}'", text.replace(['\'', '‘', '’', '‚', '‛'], "''"));
    fill(
        include_str!("windows.ps1"),
        &[
            ("service", &literal(service)),
            ("command", &literal(&command)),
            (
                "token",
                &literal(args.token_env.as_deref().unwrap_or_default()),
            ),
            ("config", config(&args).trim_end()),
        ],
    )
}

/// Replaces each `@@name@@` in one pass, so that a value is never searched for names.
fn fill(template: &str, values: &[(&str, &str)]) -> String {
    let value = |part| {
        values
            .iter()
            .find(|(name, _)| *name == part)
            .map_or(part, |it| it.1)
    };
    template.split("@@").map(value).collect()
}
