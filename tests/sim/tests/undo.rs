//! `rollout undo`, and the return of agents to the family that they were taken from.

use proto::store::RolloutState;

use crate::standalone::{self, Script};

/// Returns the output of the last command.
async fn play(script: &mut Script, commands: &str) -> String {
    let mut output = String::new();
    for command in commands.split("; ") {
        output = script.execute(command).await.unwrap();
        assert!(!output.starts_with("refused"), "{command}: {output}");
    }
    output
}

/// Family `hosts` owns four hosts, of which the first three have `app=web`.
async fn four_hosts(script: &mut Script) {
    script.check_only_rules();
    play(script, "agents 3 role=agent app=web; agents 1 role=agent").await;
    play(
        script,
        "plan 1 soak 30s | 100%; family hosts 1: agent <- role = agent",
    )
    .await;
    play(script, "start hosts; run 3m").await;
}

#[test]
fn taken_agents_return_despite_a_freeze_a_restart_and_an_absence() {
    for command in ["undo web", "back web baseline"] {
        standalone::run(async |script| {
            four_hosts(script).await;
            play(
                script,
                "agents 1 role=other app=web; family web 9: nginx <- app = web",
            )
            .await;
            play(
                script,
                "start web reach 4; run 3m; sleep host-03; run 3m; freeze 30m sale",
            )
            .await;
            play(script, command).await;
            play(
                script,
                "run 15s; agents 1 role=agent app=web; restart-controller; run 4m",
            )
            .await;
            assert_eq!(script.rollout("web").state(), RolloutState::Completed);

            let owners = play(script, "wake host-03; run 2m; owners").await;
            let others: Vec<_> = owners
                .lines()
                .filter(|it| !it.ends_with("hosts/agent"))
                .collect();
            assert_eq!(others, ["host-05 web/nginx"]);
            assert_eq!(play(script, "runs").await, "revision 1: 5\nrevision 2: 1");
            assert_eq!(play(script, "undo web").await, "AlreadyUndone");
        });
    }
}

#[test]
fn a_repeated_undo_takes_back_one_change_whether_open_or_completed() {
    for (wait, action) in [("run 15s", "RollBack"), ("run 3m", "GoBack")] {
        standalone::run(async |script| {
            four_hosts(script).await;
            play(script, "start hosts; run 3m; start hosts").await;
            play(script, wait).await;
            assert_eq!(play(script, "undo hosts").await, action);
            assert_eq!(play(script, "undo hosts").await, "AlreadyUndone");
            assert_eq!(play(script, "run 4m; undo hosts").await, "AlreadyUndone");
            assert_eq!(play(script, "run 1m; runs").await, "revision 2: 4");
        });
    }
}

#[test]
fn undoing_an_overlay_returns_to_its_previous_version_or_removes_it() {
    for (versions, action) in [(1, "RemoveOverlay"), (2, "GoBack")] {
        standalone::run(async |script| {
            four_hosts(script).await;
            for _ in 0..versions {
                play(script, "overlay *; start overlay/mask; run 5m").await;
            }
            assert_eq!(play(script, "undo overlay/mask").await, action);
            assert_eq!(
                play(script, "run 5m; undo overlay/mask").await,
                "AlreadyUndone"
            );
            let documents = script.world.server.documents();
            assert_eq!(documents.adopted("hosts", "overlay/mask"), versions - 1);
        });
    }
}
