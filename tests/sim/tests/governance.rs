//! Random incidents across three families with approvals, an overlay and freezes, checked by `standalone/rules.rs`.
//!
//! A failure prints its seed and a transcript. `MUSTER_SIM_SEED=n` repeats one.

use sim::chance::Chance;

use crate::seeds::{number, seeds};
use crate::standalone::{self, Bug, Id, Script, host};

/// Output that some incident must produce, since a run in which nothing happens proves nothing.
const OUTCOMES: [&str; 7] = [
    "rollout.complete",
    "rollback.finish",
    "crashed with the new config",
    "no agent was updated",
    "Completed in",
    "during freeze",
    "requires approval",
];

const FAMILIES: [&str; 3] = ["web", "prod", "ops"];

/// `web` with one role, a renamed one and a split one.
const WEB: [&str; 3] = [
    "family web 1 ownerChange auto: agent <- team = web",
    "family web 1 ownerChange auto: node <- team = web",
    "family web 1 ownerChange auto: agent <- team = web, zone = a; edge after agent <- team = web, zone = b",
];

struct Incident<'a> {
    script: &'a mut Script,
    chance: Chance,
    transcript: String,
}

#[test]
fn the_rules_hold_whatever_operators_and_hosts_do() {
    let run = |seed| run(seed, None).unwrap_or_else(|why| panic!("{why}"));
    if let Some(seed) = number("MUSTER_SIM_SEED") {
        return println!("{}", run(seed));
    }
    let transcripts: String = seeds(40).map(run).collect();
    for outcome in OUTCOMES {
        assert!(
            transcripts.contains(outcome),
            "no incident shows `{outcome}`"
        );
    }
}

/// The first seed on which the bug breaks a rule must break this one, and pass without the bug.
fn is_caught(bug: Bug, rule: &str) {
    let mut broken = (0..300).filter_map(|seed| Some((seed, run(seed, Some(bug)).err()?)));
    let (seed, why) = broken.next().expect("some seed shows the bug");
    let violation = why.lines().last().unwrap_or_default();
    println!("{bug:?}: {violation}");
    assert!(violation.contains(&format!(": {rule}: ")), "{why}");
    run(seed, None).unwrap_or_else(|why| panic!("{why}"));
}

#[test]
fn a_role_that_passes_without_agents_is_caught() {
    is_caught(Bug::EmptyRolePasses, "proven");
}

#[test]
fn a_failure_that_a_supersede_drops_is_caught() {
    is_caught(Bug::FailureDropped, "remembered");
}

#[test]
fn an_overlay_without_a_familys_approvals_is_caught() {
    is_caught(Bug::ApprovalsSkipped, "authority");
}

#[test]
fn a_rollback_that_leaves_superseded_agents_is_caught() {
    is_caught(Bug::SupersededLeftBehind, "return");
}

fn run(seed: u64, bug: Option<Bug>) -> Result<String, String> {
    standalone::run(async |script| {
        script.check_only_rules();
        bug.into_iter()
            .for_each(|bug| script.world.server.plant(bug));
        let mut incident = Incident {
            script,
            chance: Chance::new(seed),
            transcript: String::new(),
        };
        match incident.play().await {
            Ok(()) => Ok(incident.transcript),
            Err(why) => Err(format!(
                "{}\nMUSTER_SIM_SEED={seed}: {why}",
                incident.transcript
            )),
        }
    })
}

impl Incident<'_> {
    async fn play(&mut self) -> Result<(), String> {
        let setup = [
            "agents 3 team=web zone=a\nagents 3 team=web zone=b\nagents 3 team=prod zone=a\nagents 2 team=ops zone=b",
            WEB[0],
            "family prod 2 approvals 1: agent <- team = prod",
            "family ops 3 ownerChange auto: agent <- team = ops",
            "plan 1 soak 10s | 100% soak 10s\nstart web\nstart ops\nrun 70s",
        ];
        self.execute(&setup.join("\n")).await?;
        // The overlay's first versions need no approval if `prod` becomes active after them.
        let history = self.chance.pick(&[
            "",
            "overlay *\nstart overlay/mask\nrun 150s",
            "overlay *\nstart overlay/mask\nrun 150s\noverlay *\nstart overlay/mask\nrun 150s",
            "overlay *\nstart overlay/mask\nrun 5s\npause overlay/mask",
        ]);
        self.execute(&format!("{history}\nstart prod\napprove prod\nrun 70s"))
            .await?;
        for _ in 0..self.chance.between(8, 16) {
            let (action, seconds) = (self.action(), self.chance.pick(&[5, 15, 30, 70]));
            self.execute(&format!("{action}\nrun {seconds}s")).await?;
        }
        self.execute("run 2m").await
    }

    async fn execute(&mut self, commands: &str) -> Result<(), String> {
        for command in commands.lines().filter(|line| !line.is_empty()) {
            self.transcript += &format!("$ {command}\n");
            let output = self.script.execute(command).await?;
            let lines = output.lines().map(|line| format!("  {line}\n"));
            self.transcript.extend(lines);
        }
        Ok(())
    }

    fn action(&mut self) -> String {
        let family = self.chance.pick(&["web", "web", "web", "prod", "ops"]);
        let subject = self.chance.pick(&[family, family, "overlay/mask"]);
        let supersede = self.chance.pick(&["restart", "continue"]);
        let options = format!("reach confirmed supersede {supersede}");
        match self.chance.below(32) {
            0..4 => format!("{}\nstart {family} {options}", self.plan()),
            4..6 => {
                let failure =
                    self.chance
                        .pick(&["crash-once", "crash-once", "reject", "unhealthy"]);
                let hosts = self.hosts(4);
                format!(
                    "{}\nbad {failure} {hosts}\nstart {family} {options}",
                    self.plan()
                )
            }
            // A failed check, and then a retried job or a fix that fails too.
            6..9 => {
                let next = self
                    .chance
                    .pick(&["start web revision latest", "start web"]);
                let end = self.chance.pick(&["rollback web", ""]);
                format!(
                    "plan 1 soak 10s | 100% soak 10s person sre\nstart web {options}\nrun 50s\nfail\nrun 2s\n\
                     plan 1 soak 10s | 100% soak 10s\n{next} {options}\nrun 10s\n{end}"
                )
            }
            9..11 => format!("back {family} {} {options}", self.chance.between(1, 3)),
            11 => format!("back overlay/mask 1 {options}"),
            12 => format!(
                "overlay {}\nstart overlay/mask {options}",
                self.chance.pick(&["*", "*", "web"])
            ),
            13..15 => format!(
                "approve {}",
                self.chance.pick(&["prod", "overlay/mask", "ops"])
            ),
            15..19 => format!(
                "{} {subject}",
                self.chance
                    .pick(&["resume", "resume", "halt", "pause", "rollback"])
            ),
            19 => self.chance.pick(&["pass", "fail"]).to_owned(),
            20..22 => format!(
                "freeze 2m night {}\n{}",
                self.chance.pick(&["", family]),
                self.move_host()
            ),
            22..24 => self.move_host(),
            24 => format!("pin {family} {} {}", self.chance.below(3), self.hosts(1)),
            25 => self
                .chance
                .pick(&["unpin", "retry all", "wake all"])
                .to_owned(),
            26 => format!("sleep {}", self.hosts(2)),
            27..29 => {
                let before = self.chance.pick(&["", "freeze 20s night\n"]);
                let end = self
                    .chance
                    .pick(&["", "back web 1 supersede restart\nrun 30s"]);
                format!("{before}start web {options}\nrun 2s\nleave all\nrun 90s\n{end}\nwake all")
            }
            29 => format!("agents 2 team={} zone=a", self.chance.pick(&FAMILIES)),
            30 => format!("{}\nstart web {options}", self.chance.pick(&WEB)),
            _ => {
                let selector = self.chance.pick(&["zone = a", "zone = b", "team = ops"]);
                format!("family ops 3 ownerChange auto: agent <- {selector}\nstart ops {options}")
            }
        }
    }

    fn plan(&mut self) -> String {
        let waves = self.chance.pick(&[
            "1 soak 20s | 100% soak 10s",
            "1 soak 20s | 50% soak 1h | 100% soak 10s",
            "1 soak 20s | 100% soak 10s person sre",
        ]);
        format!("plan {waves}{}", self.chance.pick(&["", ", onStop: hold"]))
    }

    fn move_host(&mut self) -> String {
        let (host, team) = (self.hosts(1), self.chance.pick(&FAMILIES));
        match self.chance.below(4) {
            0 => format!("reenrol {host}"),
            1 => format!("label {host} team={team}\naccept {host}"),
            _ => format!("label {host} team={team}"),
        }
    }

    fn hosts(&mut self, count: usize) -> String {
        let all: Vec<Id> = self.script.world.agents.keys().copied().collect();
        let hosts = (0..count).map(|_| host(self.chance.pick(&all)));
        hosts.collect::<Vec<_>>().join(" ")
    }
}
