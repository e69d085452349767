//! What `make run` shows: personal data is masked across teams, a typo rolls back, and a new source sends records.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use system_tests::cli::Cli;
use system_tests::server::binary;
use system_tests::wait::{SOON, eventually_blocking, holds};

/// Two demos that start at once would both find the default ports free. Tests can be separate processes, so this locks a file.
fn turn() -> std::fs::File {
    let file = std::fs::File::open(std::env::current_exe().unwrap()).unwrap();
    file.lock().unwrap();
    file
}

#[test]
fn the_demo_stops_the_typo_ignores_the_users_settings_and_leaves_nothing_behind() {
    let (_turn, directory) = (turn(), tempfile::tempdir().unwrap());
    let demo = Command::new(binary())
        .args(["demo", "--exit"])
        .current_dir(directory.path())
        .env("TMPDIR", directory.path())
        .env("MUSTER_DATA_DIR", directory.path().join("production"))
        .env("MUSTER_TOKEN_FILE", directory.path().join("missing"))
        .output()
        .unwrap();
    let printed = String::from_utf8([demo.stdout, demo.stderr].concat()).unwrap();
    assert!(demo.status.success(), "{printed}");
    for expected in [
        "simulated agents",
        "1 agent is on the previous config again",
        "× the memory of",
        "ip-10-30-0-118 ",
        "has invalid keys: spike_limit_precentage",
        "family checkout done",
        "Found: ",
        "Protected: ",
        "records a second from 2 of 2 agents",
        "Console: http://127.0.0.1:",
        "checkout.log: permission denied",
        "data refused due to high memory usage",
    ] {
        assert!(printed.contains(expected), "no `{expected}` in {printed}");
    }
    assert!(printed.lines().count() < 80, "{printed}");
    assert_eq!(directory.path().read_dir().unwrap().count(), 0);
}

/// Its server ends with it.
struct Demo(Child);

impl Drop for Demo {
    fn drop(&mut self) {
        let _ended = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// The sum of LOGS/S in the rows of `muster flows` that have `part`.
fn logs_per_second(flows: &str, part: &str) -> f64 {
    let rate = |row: &str| {
        let row = row.replace(',', "");
        let mut numbers = row.split(' ').filter_map(|it| it.parse::<f64>().ok());
        // The first is the number of agents.
        numbers.nth(1)
    };
    flows
        .lines()
        .filter(|row| row.contains(part))
        .filter_map(rate)
        .sum()
}

#[test]
fn the_fleet_that_stays_up_has_rates_that_add_up_and_a_certificate() {
    let (_turn, directory) = (turn(), tempfile::tempdir().unwrap());
    let log = directory.path().join("demo.log");
    let _demo = Command::new(binary())
        .args(["demo", "--agents=10"])
        .env("TMPDIR", directory.path())
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&log).unwrap())
        .spawn()
        .map(Demo)
        .unwrap();
    let printed = eventually_blocking(Duration::from_secs(180), "the three jobs", || {
        let printed = std::fs::read_to_string(&log).unwrap();
        holds(printed.contains("The fleet stays up"), &printed).map(|()| printed)
    });
    let console = printed.lines().find_map(|it| it.strip_prefix("Console: "));
    let cli = Cli::new(console.unwrap().trim_end_matches('/'));

    eventually_blocking(SOON, "the gateways to send what they get", || {
        let flows = cli
            .ok(&["flows"])
            .replace("\nkubernetes/gateway", "\nfrom-gateway");
        let [entering, leaving] =
            ["kubernetes/gateway at ", "from-gateway"].map(|it| logs_per_second(&flows, it));
        holds((entering - leaving).abs() < 0.02 * entering, &flows)
    });

    let page = format!("--html={}", directory.path().join("page.html").display());
    let certificate = cli.run(&["rollout", "certificate", "overlay/personal-data", &page]);
    assert!(
        certificate.stdout.contains("Z. In all, ")
            && certificate.stderr.contains("verified: the signature and "),
        "{certificate:?}"
    );

    let leaks = cli.ok(&["leaks"]);
    assert!(leaks.starts_with("Protected: "), "{leaks}");
}
