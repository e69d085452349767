//! The commands of scenarios and incidents.
//!
//! | Commands | Effect |
//! |---|---|
//! | `agents N KEY=VALUE…`, `family`, `plan`, `budget` | Define the fleet; `tests/sim/tests/standalone/manifests.rs` has the short forms |
//! | `overlay GLOB` | Store a new version of `overlay/mask` |
//! | `undo FAMILY` | Undo its last change |
//! | `start FAMILY`, `back FAMILY REVISION`, `approve FAMILY` | Start a new revision, return to an earlier one, or approve the latest |
//! | `pause`, `resume`, `halt`, `rollback`, `pass`, `fail`, `promote` | Act on the newest rollout |
//! | `pin FAMILY REVISION HOST-OR-SELECTOR`, `unpin`, `freeze DURATION NAME [FAMILY]` | Hold agents or waves |
//! | `label`, `stop`, `unstop`, `retry`, `forget`, `reenrol`, `accept` | Act on hosts, named as `host-03` or `all` |
//! | `sleep`, `wake`, `leave`, `clone`, `unhealthy` | What hosts do by themselves |
//! | `bad FAILURE HOST…`, `repair HOST…` | Make hosts fail with the next revision, or stop that |
//! | `restart-controller`, `restore`, `evidence off` | Disturb the server |
//! | `run DURATION` | Lets time pass, and prints the controller's audit events |
//! | `status`, `list BUCKET`, `schedule`, `history`, `runs`, `versions`, `offers`, `owners` | Print the state |

use std::collections::BTreeMap;

use control::controller::Verb;
use control::documents::refusals;
use control::ops::{self, Caller};
use fleet::desired_state::PinTarget;
use fleet::governance::actor::Role;
use primitives::selector::Selector;
use proto::{api, store};
use sim::time::{now_ms, sleep_ms, wall_ms};

use super::agent::{POLL_SECONDS, Reaction, uid};
use super::invariants::{Checker, Violation};
use super::rules::{OVERLAY, Rules};
use super::{Agent, Id, World, host, hosts, manifests, report};

pub(super) const OPERATOR: &str = "operator";

pub struct Script {
    pub world: World,
    checker: Checker,
    rules: Rules,
    /// `checker` is off, because it knows neither overlays nor automatic changes of owner.
    only_rules: bool,
    families: BTreeMap<String, Family>,
    plan: String,
    /// How hosts will fail with the next revision that is started.
    failures: Vec<(Id, Reaction)>,
    /// In the order of their start. Transcripts call them ro-1, ro-2 and so on.
    rollouts: Vec<String>,
    /// By host, since the last `offers`.
    offers: BTreeMap<Id, u32>,
    seconds: u32,
    events_read: usize,
}

struct Family {
    definition: String,
    /// The definition is stored as a revision that has not been started.
    is_applied: bool,
}

pub(super) struct Operator;

impl Caller for Operator {
    fn name(&self) -> &str {
        OPERATOR
    }

    fn role(&self) -> Role {
        Role::Editor
    }
}

impl Script {
    pub(super) fn new(world: World) -> Self {
        Script {
            world,
            checker: Checker::default(),
            rules: Rules::default(),
            only_rules: false,
            families: BTreeMap::new(),
            plan: String::new(),
            failures: vec![],
            rollouts: vec![],
            offers: BTreeMap::new(),
            seconds: 0,
            events_read: 0,
        }
    }

    pub fn check_only_rules(&mut self) {
        self.only_rules = true;
    }

    /// Returns the command's output.
    pub async fn execute(&mut self, command: &str) -> Result<String, Violation> {
        let (verb, rest) = command.split_once(' ').unwrap_or((command, ""));
        let mut output = match verb {
            "run" => self.run(duration_ms(rest)).await?,
            "agents" => self.add_agents(rest).await?,
            "status" => report::status(&self.world, &self.rollout(rest)),
            "list" => report::list(&self.world, &self.rollout(""), rest),
            "history" => report::history(&self.world, &self.rollout("")),
            "schedule" => {
                ops::schedule_lines(&self.world.server.documents().domain(&self.rollout("")))
                    .join("\n")
            }
            "runs" => report::revisions(&self.world),
            "owners" => report::owners(&self.world),
            "versions" => report::versions(&self.world),
            "offers" => report::offers(&std::mem::take(&mut self.offers)),
            _ => {
                self.checker.operator_acts();
                let done = Box::pin(self.act(verb, rest)).await;
                // Lets the partitions take the new desired state.
                sleep_ms(1).await;
                if let (Err(ops::Error::Refused(refusals::Refused::NoAgents { .. })), "back") =
                    (&done, verb)
                {
                    return Err("return: it is refused without agents".to_owned());
                }
                done.unwrap_or_else(|error| format!("refused: {}", partition::chain(&error)))
            }
        };
        for (number, id) in (1..).zip(&self.rollouts) {
            output = output.replace(id, &format!("ro-{number}"));
        }
        // The rest were started by an overlay's rollout.
        for id in self
            .world
            .server
            .documents()
            .rollouts
            .values()
            .map(|it| &it.value.id)
        {
            output = output.replace(id, "child");
        }
        Ok(output)
    }

    async fn act(&mut self, verb: &str, rest: &str) -> ops::Result<String> {
        let (name, tail) = rest.split_once(' ').unwrap_or((rest, ""));
        match verb {
            "start" | "back" => return self.start(name, tail, verb == "back").await,
            "undo" => return self.undo(name).await,
            "pause" => return self.steer(Verb::Pause, name).await,
            "resume" => return self.steer(Verb::Resume, name).await,
            "halt" => return self.steer(Verb::Halt, name).await,
            "rollback" => return self.steer(Verb::RollBack, name).await,
            "family" => {
                let family = Family {
                    definition: tail.to_owned(),
                    is_applied: false,
                };
                self.families.insert(name.to_owned(), family);
            }
            "plan" if matches!(rest, "default" | "urgent") => self.plan = rest.to_owned(),
            "plan" => {
                self.plan = "custom".to_owned();
                self.apply(manifests::plan(&self.plan, rest)).await?;
            }
            "budget" => self.apply(manifests::budget(rest)).await?,
            "overlay" => {
                let documents = self.world.server.documents();
                let latest = documents.head(OVERLAY).map_or(0, |it| it.value.latest);
                self.apply(manifests::overlay(rest, latest + 1)).await?;
            }
            "approve" => {
                let request = api::ApproveRequest {
                    family: name.to_owned(),
                    ..Default::default()
                };
                ops::approval::approve(&self.world.server.cx, &request, "reviewer").await?;
            }
            "pass" | "fail" => self.answer(verb == "fail").await?,
            "promote" => self.promote().await?,
            "pin" => self.pin(name, tail).await?,
            "unpin" => self.unpin().await?,
            "freeze" => self.freeze(tail, duration_ms(name)).await?,
            "restart-controller" => self.world.server.restart_controller(),
            "evidence" => self.world.server.set_scanning(name == "on"),
            "restore" => {
                let id = self.rollout("").id;
                self.world.server.restore(&id).await;
            }
            _ => {
                let mut refused = Vec::new();
                for id in self.hosts(rest) {
                    refused.extend(self.act_on_host(verb, id, rest).await?);
                }
                return Ok(refused
                    .iter()
                    .map(|it| format!("refused: {it}\n"))
                    .collect());
            }
        }
        Ok(String::new())
    }

    /// Returns why an operator's command was refused, if it was.
    async fn act_on_host(
        &mut self,
        verb: &str,
        id: Id,
        arguments: &str,
    ) -> ops::Result<Vec<String>> {
        let (last, world) = (self.world.server.delivery(id), &mut self.world);
        match verb {
            "bad" => self.failures.push((id, reaction(arguments))),
            "repair" => world.reactions.retain(|(host, ..), _| *host != id),
            "wake" => world.agent(id).offline = false,
            "unhealthy" => world.agent(id).health.healthy = false,
            "sleep" => world.agent(id).offline = true,
            "leave" => world.agent(id).leaving = true,
            "clone" => world.server.edit(id, |it| it.duplicate = true).await,
            _ => {
                let refused = Box::pin(hosts::command(world, verb, id, arguments)).await?;
                if !refused.is_empty() {
                    return Ok(refused);
                }
            }
        }
        self.rules.host_changed(world, id, verb, last);
        if !self.only_rules && !matches!(verb, "bad" | "repair" | "wake" | "unhealthy") {
            self.checker.host_changed(world, id, verb);
        }
        Ok(vec![])
    }

    /// The hosts among these words: `host-03`, or `all`.
    fn hosts(&self, words: &str) -> Vec<Id> {
        let is_named = |id: &Id| {
            words
                .split(' ')
                .any(|word| word == "all" || word == host(*id))
        };
        let hosts: Vec<Id> = self.world.agents.keys().copied().filter(is_named).collect();
        assert!(!hosts.is_empty(), "`{words}` names no host");
        hosts
    }

    /// The newest rollout of a family, or of all.
    pub fn rollout(&self, family: &str) -> store::Rollout {
        let documents = self.world.server.documents();
        let mut newest_first = self
            .rollouts
            .iter()
            .rev()
            .map(|id| &*documents.rollouts[id].value);
        newest_first
            .find(|it| family.is_empty() || it.family == family)
            .cloned()
            .unwrap_or_default()
    }

    /// `20 role=agent zone=a`
    async fn add_agents(&mut self, arguments: &str) -> Result<String, Violation> {
        let (count, _) = arguments.split_once(' ').expect("a count and labels");
        let first = self.checker.hosts + 1;
        self.checker.hosts += count.parse::<Id>().expect("a count");
        for id in first..=self.checker.hosts {
            self.world
                .agents
                .insert(id, Agent::new(id, labels(arguments)));
            self.check_in(id).await?;
        }
        Ok(format!("{} to {}", host(first), host(self.checker.hosts)))
    }

    /// Returns the controller's audit events.
    async fn run(&mut self, ms: u64) -> Result<String, Violation> {
        let (began, mut lines) = (now_ms(), vec![]);
        while now_ms() < began + ms {
            sleep_ms(1_000).await;
            self.seconds += 1;
            for event in self.world.server.control_log.events(self.events_read) {
                self.events_read += 1;
                self.rules.event(&self.world, &event)?;
                if !self.only_rules {
                    self.checker.event(&self.world, &event)?;
                }
                if event.actor == "controller" {
                    lines.push(format!(
                        "+{} s {}",
                        (now_ms() - began) / 1_000,
                        report::event(&event)
                    ));
                }
            }
            let polls = |(id, agent): &(&Id, &Agent)| {
                !agent.offline && (self.seconds + **id).is_multiple_of(POLL_SECONDS)
            };
            let due: Vec<Id> = self
                .world
                .agents
                .iter()
                .filter(polls)
                .map(|(id, _)| *id)
                .collect();
            for id in due {
                self.check_in(id).await?;
            }
            self.rules.tick(&self.world);
        }
        self.rules.at_rest(&self.world)?;
        if !self.only_rules {
            self.checker.at_rest(&self.world)?;
        }
        Ok(lines.join("\n"))
    }

    async fn check_in(&mut self, id: Id) -> Result<(), Violation> {
        let offer = self.world.check_in(id).await;
        if self.world.agents[&id].has_crashed() {
            self.rules.crashed(&self.world, id);
        }
        let Some(offer) = offer else {
            return Ok(());
        };
        *self.offers.entry(id).or_default() += 1;
        self.rules.offer(&self.world, &offer)?;
        match self.only_rules {
            true => Ok(()),
            false => self.checker.offer(&self.world, &offer),
        }
    }

    pub async fn apply(&self, yaml: String) -> ops::Result<()> {
        let request = api::ApplyRequest {
            manifests: vec![api::Manifest {
                yaml,
                ..Default::default()
            }],
            ..Default::default()
        };
        let no_collectors = |_| std::future::ready(Default::default());
        Box::pin(ops::apply(
            &self.world.server.cx,
            &request,
            &Operator,
            no_collectors,
        ))
        .await
        .map(drop)
    }

    /// Applies the family's definition as a new revision, unless a refused start has already done so.
    async fn next_revision(&mut self, name: &str) -> ops::Result<u64> {
        let latest = self
            .world
            .server
            .documents()
            .families
            .get(name)
            .map_or(0, |doc| doc.value.latest);
        let family = self.families.get_mut(name).expect("the family is defined");
        if std::mem::replace(&mut family.is_applied, true) {
            return Ok(latest);
        }
        let yaml = manifests::family(name, &family.definition, latest + 1);
        self.apply(yaml).await?;
        Ok(self.world.server.documents().families[name].value.latest)
    }

    /// `options` are `revision N`, `revision latest`, `reach N`, `reach confirmed` and `supersede HOW`. To go `back`, they follow the revision.
    async fn start(&mut self, family: &str, options: &str, back: bool) -> ops::Result<String> {
        let words: Vec<&str> = options.split(' ').collect();
        let option = |name| {
            words
                .windows(2)
                .find(|pair| pair[0] == name)
                .map_or("", |pair| pair[1])
        };
        let revision = match (back, option("revision")) {
            (true, _) if words[0] == "baseline" => 0,
            (true, _) => words[0].parse().expect("a revision"),
            (false, "latest") => 0,
            (false, "") if family == OVERLAY => 0,
            (false, "") => self.next_revision(family).await?,
            (false, number) => number.parse().expect("a revision"),
        };
        let plan = if back {
            String::new()
        } else {
            self.plan.clone()
        };
        let (family, supersede) = (family.to_owned(), option("supersede").to_owned());
        let failures = self
            .failures
            .drain(..)
            .map(|(id, how)| ((id, family.clone(), revision), how));
        self.world.reactions.extend(failures);
        let cx = &self.world.server.cx;
        let request = api::PreviewRequest {
            family,
            revision,
            plan,
            back,
            supersede,
            baseline: back && revision == 0,
            with_defaults: false,
        };
        let preview = Box::pin(ops::preview(cx, request)).await?;
        let reach = match option("reach") {
            "confirmed" => preview.members,
            number => number.parse().unwrap_or(0),
        };
        let request = api::StartRolloutRequest {
            preview: preview.id,
            reach,
            ..Default::default()
        };
        let rollout = Box::pin(ops::start(cx, request, &Operator)).await?;
        if let Some(family) = self.families.get_mut(&rollout.family) {
            family.is_applied &= back;
        }
        self.rollouts.push(rollout.id.clone());
        let (id, family) = (rollout.id, rollout.family);
        let warning = preview.before_canary.unwrap_or_default().message;
        Ok(format!("{id}: {family} to revision {revision}\n{warning}"))
    }

    async fn undo(&mut self, family: &str) -> ops::Result<String> {
        let request = api::UndoRolloutRequest {
            id: family.to_owned(),
            ..Default::default()
        };
        let undone = Box::pin(ops::undo(&self.world.server.cx, &request, &Operator)).await?;
        let started = undone
            .rollout
            .map(|it| it.id)
            .filter(|id| !self.rollouts.contains(id));
        self.rollouts.extend(started);
        Ok(format!("{:?}", undone.action))
    }

    async fn answer(&self, fail: bool) -> ops::Result<()> {
        let request = api::AnswerCheckRequest {
            id: self.rollout("").id,
            fail,
            ..Default::default()
        };
        ops::manual_checks::answer(&self.world.server.cx, &request, "reviewer")
            .await
            .map(drop)
    }

    async fn promote(&self) -> ops::Result<()> {
        let request = api::PromoteRolloutRequest {
            id: self.rollout("").id,
            ..Default::default()
        };
        ops::promote(&self.world.server.cx, &request, OPERATOR)
            .await
            .map(drop)
    }

    async fn steer(&self, verb: Verb, family: &str) -> ops::Result<String> {
        let request = api::RolloutVerb {
            id: self.rollout(family).id,
            ..Default::default()
        };
        let rollout =
            Box::pin(ops::steer(&self.world.server.cx, verb, &request, &Operator)).await?;
        Ok(report::state(&rollout))
    }

    /// `arguments` are a revision, then a host or a selector.
    async fn pin(&self, family: &str, arguments: &str) -> ops::Result<()> {
        let (revision, agents) = arguments.split_once(' ').expect("a revision and agents");
        let target = match agents.starts_with("host-") {
            true => PinTarget::Agent(*uid(self.hosts(agents)[0]).as_bytes()),
            false => PinTarget::Selected(Selector::parse(agents).expect("a selector")),
        };
        let request = api::SetPinRequest {
            name: format!("pin-{}", self.world.server.documents().pins.len()),
            family: family.to_owned(),
            revision: revision.parse().expect("a revision"),
            reason: "testing".to_owned(),
            until_ms: wall_ms() + duration_ms("24h"),
            ..Default::default()
        };
        ops::pins::set(
            &self.world.server.cx,
            &request,
            &target,
            OPERATOR,
            |_, _| None,
        )
        .await
        .map(drop)
    }

    async fn unpin(&mut self) -> ops::Result<()> {
        for pin in self.world.server.documents().live_pins() {
            let request = api::RemovePinRequest {
                name: pin.value.name.clone(),
                ..Default::default()
            };
            ops::pins::remove(&self.world.server.cx, &request, OPERATOR).await?;
            self.checker.pin_ended(&pin.value);
        }
        Ok(())
    }

    /// `words` are a name, then the families that it is limited to.
    async fn freeze(&self, words: &str, ms: u64) -> ops::Result<()> {
        let mut words = words.split_whitespace().map(str::to_owned);
        let request = api::SetFreezeRequest {
            name: words.next().expect("a name"),
            families: words.collect(),
            reason: "peak sales".to_owned(),
            until_ms: wall_ms() + ms,
            ..Default::default()
        };
        ops::freezes::set(&self.world.server.cx, &request, OPERATOR)
            .await
            .map(drop)
    }
}

pub(super) fn labels(words: &str) -> BTreeMap<String, String> {
    let pairs = words.split(' ').filter_map(|word| word.split_once('='));
    pairs
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

fn reaction(words: &str) -> Reaction {
    match words.split(' ').next() {
        Some("reject") => Reaction::Reject,
        Some("crash") => Reaction::Crash,
        Some("unhealthy") => Reaction::Unhealthy,
        Some("ignore") => Reaction::Ignore,
        Some("fall-back") => Reaction::FallBack,
        Some("loop") => Reaction::RestartLoop,
        Some("crash-once") => Reaction::CrashOnce,
        Some("install") => Reaction::FailInstall,
        Some("download") => Reaction::BreakDownload,
        _ => panic!("`{words}` names no failure"),
    }
}

fn duration_ms(text: &str) -> u64 {
    let (number, unit) = text.split_at(text.len() - 1);
    let factor = match unit {
        "h" => 3_600_000,
        "m" => 60_000,
        _ => 1_000,
    };
    number.parse::<u64>().expect("a number") * factor
}
