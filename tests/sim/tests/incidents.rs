//! Random incidents: operators start, supersede, roll back and pin while hosts join, sleep and change roles.
//!
//! A failure prints its seed and a transcript, which can be saved as a scenario. `MUSTER_SIM_SEED=n` repeats one.

use sim::chance::Chance;

use crate::seeds::{number, seeds};
use crate::standalone::{self, Id, Script, host};

/// Output that some incident must produce, since a run in which nothing happens proves nothing.
const OUTCOMES: [&str; 7] = [
    "rollout.complete",
    "rollout.stop",
    "rollback.finish",
    "is paused",
    "is halted",
    "ops to revision",
    "refused",
];

struct Incident<'a> {
    script: &'a mut Script,
    chance: Chance,
    has_gateways: bool,
    /// `ops` has the higher precedence, and claims some agents of `web`.
    families: &'static [&'static str],
    transcript: String,
}

#[test]
fn invariants_hold_whatever_operators_and_hosts_do() {
    if let Some(seed) = number("MUSTER_SIM_SEED") {
        return println!("{}", run(seed));
    }
    let transcripts: String = seeds(60).map(run).collect();
    for outcome in OUTCOMES {
        assert!(
            transcripts.contains(outcome),
            "no incident shows `{outcome}`"
        );
    }
}

fn run(seed: u64) -> String {
    standalone::run(async |script| {
        let mut chance = Chance::new(seed);
        let mut incident = Incident {
            script,
            has_gateways: chance.one_in(2),
            families: chance.pick(&[&["web"][..], &["web"], &["web", "web", "ops"]]),
            chance,
            transcript: String::new(),
        };
        if let Err(violation) = incident.play().await {
            panic!(
                "{}\nMUSTER_SIM_SEED={seed}: {violation}",
                incident.transcript
            );
        }
        incident.transcript
    })
}

impl Incident<'_> {
    async fn play(&mut self) -> Result<(), String> {
        let setup = self.setup();
        self.execute(&setup).await?;
        for _ in 0..self.chance.between(4, 12) {
            let commands = format!(
                "{}\nrun {}s",
                self.action(),
                self.chance.pick(&[15, 45, 60, 180])
            );
            self.execute(&commands).await?;
        }
        Ok(())
    }

    async fn execute(&mut self, commands: &str) -> Result<(), String> {
        for command in commands.lines().filter(|line| !line.is_empty()) {
            self.transcript += &format!("$ {command}\n");
            let output = self.script.execute(command).await?;
            self.transcript
                .extend(output.lines().map(|line| format!("  {line}\n")));
        }
        Ok(())
    }

    /// A fleet whose family has one to three stable revisions.
    fn setup(&mut self) -> String {
        let mut commands = vec![
            "agents 7 role=agent zone=a\nagents 13 role=agent zone=b".to_owned(),
            "family ops 2: agent <- role = agent, zone = a".to_owned(),
            self.family(["gateway", "agent", "batch"], "role = agent"),
            "plan 1 soak 10s | 100% soak 10s".to_owned(),
        ];
        commands.extend(
            self.has_gateways
                .then(|| "agents 4 role=gateway zone=a\nagents 3 role=batch zone=b".to_owned()),
        );
        commands.extend((0..self.chance.between(1, 3)).map(|_| "start web\nrun 2m".to_owned()));
        commands.extend(self.chance.one_in(4).then(|| "budget 25%".to_owned()));
        commands.join("\n")
    }

    fn family(&self, [gateway, agent, batch]: [&str; 3], agents: &str) -> String {
        match self.has_gateways {
            true => format!(
                "family web 1: {gateway} <- role = gateway; {agent} after {gateway} <- {agents}; {batch} <- role = batch"
            ),
            false => format!("family web 1: {agent} <- {agents}"),
        }
    }

    fn action(&mut self) -> String {
        let family = self.chance.pick(self.families);
        match self.chance.below(48) {
            0..5 => self.start(family),
            5..10 => {
                let failure = self.chance.pick(&[
                    "crash",
                    "reject",
                    "unhealthy",
                    "ignore",
                    "fall-back",
                    "loop",
                ]);
                let hosts = if self.chance.one_in(2) {
                    "all".to_owned()
                } else {
                    self.hosts(1)
                };
                format!("bad {failure} {hosts}\n{}", self.start(family))
            }
            10..15 => format!(
                "back {family} {} reach confirmed supersede restart",
                self.chance.between(1, 3)
            ),
            15..23 => {
                let verb = self.chance.pick(&[
                    "halt", "pause", "resume", "resume", "resume", "rollback", "rollback",
                    "rollback",
                ]);
                format!("{verb} {family}")
            }
            23..25 => format!(
                "agents 5 role={} zone={}",
                self.chance.pick(&["agent", "gateway", "batch"]),
                self.chance.pick(&["a", "b"])
            ),
            25..27 => format!("sleep {}", self.hosts(4)),
            27..31 => "wake all".to_owned(),
            31 => format!(
                "pin web {} role = {}",
                self.chance.below(2),
                self.chance.pick(&["agent", "gateway"])
            ),
            32 => format!("pin web {} {}", self.chance.below(2), self.hosts(1)),
            33..35 => "unpin".to_owned(),
            35..37 => format!(
                "label {} role={}",
                self.hosts(3),
                self.chance.pick(&["agent", "gateway", "batch", "none"])
            ),
            37..40 => self.restore_labels(),
            40 => format!("stop {}", self.hosts(2)),
            41..43 => self.for_hosts("unstop", |record| record.stopped),
            43 => self.for_hosts("retry", |record| !record.refused.is_empty()),
            44 => "restart-controller".to_owned(),
            45 => "freeze 1m night".to_owned(),
            _ => {
                let names = [["gateway", "gw"], ["agent", "node"], ["batch", "jobs"]]
                    .map(|names| self.chance.pick(&names));
                let agents = self.chance.pick(&[
                    "role = agent",
                    "role = agent, zone = b",
                    "role in (agent, none)",
                ]);
                self.family(names, agents)
            }
        }
    }

    fn start(&mut self, family: &str) -> String {
        let waves = self.chance.pick(&[
            "1 soak 1h | 100% soak 10s",
            "1 soak 10s | 50% soak 10s | 100% soak 10s",
            "1 soak 10s | 50% soak 1h | 100% soak 10s",
            "1 soak 10s | 50% soak 10s maxInFlight 2 | 100% maxInFlight 3",
        ]);
        let on_stop = self.chance.pick(&[
            "",
            "",
            ", onStop: hold",
            ", onStop: roll back the wave",
            ", onStop: roll back all",
        ]);
        let supersede = self.chance.pick(&["restart", "restart", "continue"]);
        format!("plan {waves}{on_stop}\nstart {family} reach confirmed supersede {supersede}")
    }

    fn hosts(&mut self, count: usize) -> String {
        let all: Vec<Id> = self.script.world.agents.keys().copied().collect();
        (0..count)
            .map(|_| host(self.chance.pick(&all)))
            .collect::<Vec<_>>()
            .join(" ")
    }

    fn for_hosts(&self, verb: &str, filter: fn(&proto::store::Agent) -> bool) -> String {
        let world = &self.script.world;
        let ids = world
            .agents
            .keys()
            .filter(|id| world.server.record(**id).as_ref().is_some_and(filter));
        ids.map(|id| format!("{verb} {}\n", host(*id))).collect()
    }

    /// Gives each relabelled host the label of the role that owns it.
    fn restore_labels(&self) -> String {
        let world = &self.script.world;
        let commands = world.agents.iter().filter_map(|(id, agent)| {
            let label = match world.server.delivery(*id)?.role.as_str() {
                "gateway" | "gw" => "gateway",
                "agent" | "node" => "agent",
                _ => "batch",
            };
            (agent.labels["role"] != label).then(|| format!("label {} role={label}\n", host(*id)))
        });
        commands.collect()
    }
}
