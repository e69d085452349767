//! docs/quickstart.md, as printed.

use system_tests::manual::follow;
use system_tests::network::in_own_network;

use crate::peers::{programs, supervisor_version};

#[test]
fn the_quickstart_redacts_the_logs_of_a_real_collector_and_rolls_back_a_typo() {
    // Before entering the namespace, where they could not be downloaded.
    let version = supervisor_version(programs());
    let programs = [
        ("opampsupervisor", programs().join("opampsupervisor")),
        ("otelcol-contrib", programs().join("otelcol-test")),
    ];
    in_own_network(async {
        let output = follow(
            "quickstart.md",
            &programs,
            &[("SUPERVISOR_VERSION", &version)],
        );
        let logged: Vec<_> = output
            .lines()
            .filter(|line| line.starts_with("login by"))
            .collect();
        assert_eq!(
            logged,
            [
                "login by user@example.com",
                "login by ****",
                "login by ****"
            ],
            "{output}"
        );
        for expected in [
            "has invalid keys: protocosl",
            "r2 → r3 rolled back",
            "exit code 7",
            "records a second from 1 of 1 agent",
            "order by ****",
            "Shares:  protected 100%",
            "1 agent is on the previous config again",
        ] {
            assert!(output.contains(expected), "no `{expected}` in:\n{output}");
        }
        // Previews go to the other stream.
        assert!(output.lines().count() < 50, "too much to read:\n{output}");
    });
}
