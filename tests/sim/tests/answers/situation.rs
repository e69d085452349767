//! Takes a server, one family and its two collectors through the steps of a case.

use control::ops;
use otelconfig::read::merge::over;
use otelconfig::value::{Map, Value};
use proto::api;
use proto::store::{Rollout, RolloutState};
use proto::yaml::to_yaml;
use sim::time::{sleep_ms, spawn};

use super::cases::{Defaults, Host, Step, parse_map};
use super::collector::Collector;
use crate::standalone::{Script, Server, host};

pub const FAMILY: &str = "shop";
pub const OVERLAY: &str = "overlay/pii";

/// The interval of polls and exports.
const TICK_S: u64 = 2;
/// Long enough for the server to learn of a change on a host.
const SETTLE_S: u64 = 3 * TICK_S;
const ROLLOUT_TIMEOUT_S: u64 = 90;

pub struct Situation<'s> {
    script: &'s mut Script,
    /// The collector that the answers are about.
    pub subject: Collector,
    /// An ordinary collector, so that a rollout can complete without the subject.
    peer: Collector,
    family: Map,
    role: String,
    config: Map,
    pub overlay: Map,
    /// Of each version of the overlay that a step has stored.
    pub previews: Vec<api::OverlayPreview>,
}

impl<'s> Situation<'s> {
    /// Rolls out the default config.
    pub async fn new(script: &'s mut Script, defaults: &Defaults, subject: &Host) -> Self {
        for client in script.world.server.cx.clients() {
            let partition = client.local().unwrap();
            drop(spawn(control::leaks::record(
                partition,
                Default::default(),
                Default::default(),
            )));
        }
        let mut it = Situation {
            script,
            subject: Collector::new(1, defaults, subject),
            peer: Collector::new(2, defaults, &Host::default()),
            family: defaults.family.clone(),
            role: "agent".to_owned(),
            config: defaults.config.clone(),
            overlay: defaults.overlay.clone(),
            previews: vec![],
        };
        it.script.apply(defaults.manifests.clone()).await.unwrap();
        it.command(&format!("plan {}", defaults.plan))
            .await
            .unwrap();
        it.run(TICK_S).await;
        Box::pin(it.take(&Step::Config(Map::new()))).await.unwrap();
        it
    }

    pub fn server(&self) -> &Server {
        &self.script.world.server
    }

    /// The error says why the server refused the step, or did not complete it.
    pub async fn take(&mut self, step: &Step) -> Result<(), String> {
        match step {
            Step::Config(patch) => {
                self.apply_config(patch).await?;
                self.complete(FAMILY).await?;
            }
            Step::Rename(role) => {
                self.role.clone_from(role);
                self.apply_config(&Map::new()).await?;
                self.complete(FAMILY).await?;
            }
            Step::Overlay(patch) => {
                self.apply_overlay(patch).await?;
                let preview = self.preview_overlay().await?;
                self.previews.push(preview);
                self.complete(OVERLAY).await?;
            }
            Step::Local(file) => {
                self.subject.local.clone_from(file);
                self.subject.restart();
            }
            Step::Dormant(file) => self.subject.dormant = Some(file.clone()),
            Step::Override(file) => {
                self.subject.overrides.clone_from(file);
                self.subject.restart();
            }
            Step::Pin => {
                let stable = self.server().documents().families[FAMILY].value.stable;
                let name = host(self.subject.id);
                self.command(&format!("pin {FAMILY} {stable} host.name = {name}"))
                    .await?;
            }
            Step::Match => self.subject.matches = true,
            Step::Leave => self.subject.agent.leaving = true,
        }
        self.run(SETTLE_S).await;
        Ok(())
    }

    pub async fn run(&mut self, seconds: u64) {
        for _ in 0..seconds / TICK_S {
            sleep_ms(TICK_S * 1_000).await;
            for collector in [&mut self.subject, &mut self.peer] {
                Box::pin(collector.tick(&self.script.world.server)).await;
            }
        }
    }

    pub async fn apply_config(&mut self, patch: &Map) -> Result<(), String> {
        let config = over(self.config.clone(), patch);
        let (role, text) = (&self.role, to_yaml(&Value::Map(config.clone())));
        let roles = format!(
            "roles: [{{name: {role}, selector: app = shop, localConfig: merge, config: {text:?}}}]"
        );
        self.apply("Family", FAMILY, over(parse_map(&roles), &self.family))
            .await?;
        self.config = config;
        Ok(())
    }

    pub async fn apply_overlay(&mut self, patch: &Map) -> Result<(), String> {
        let spec = over(self.overlay.clone(), patch);
        let name = OVERLAY.trim_start_matches("overlay/");
        self.apply("Overlay", name, spec.clone()).await?;
        self.overlay = spec;
        Ok(())
    }

    pub async fn preview_overlay(&self) -> Result<api::OverlayPreview, String> {
        let request = api::PreviewRequest {
            family: OVERLAY.to_owned(),
            ..Default::default()
        };
        let preview = Box::pin(ops::preview(&self.server().cx, request)).await;
        Ok(preview.map_err(refusal)?.overlay.unwrap())
    }

    /// Starts the latest revision, and returns its rollout once that stops running or times out.
    pub async fn roll_out(&mut self, name: &str) -> Result<Rollout, String> {
        self.command(&format!("start {name} revision latest reach confirmed"))
            .await?;
        for _ in 0..ROLLOUT_TIMEOUT_S / TICK_S {
            self.run(TICK_S).await;
            let state = self.script.rollout(name).state();
            if !matches!(state, RolloutState::Planned | RolloutState::Running) {
                break;
            }
        }
        Ok(self.script.rollout(name))
    }

    /// As `roll_out`, but any state other than completed is an error.
    pub async fn complete(&mut self, name: &str) -> Result<Rollout, String> {
        let rollout = self.roll_out(name).await?;
        if rollout.state() == RolloutState::Completed {
            return Ok(rollout);
        }
        let status = self.command(&format!("status {name}")).await?;
        Err(format!("{status} ({})", rollout.cause))
    }

    async fn apply(&self, kind: &str, name: &str, spec: Map) -> Result<(), String> {
        let header = format!("{{apiVersion: muster/v1, kind: {kind}, metadata: {{name: {name}}}}}");
        let mut manifest = parse_map(&header);
        manifest.insert("spec".to_owned(), Value::Map(spec));
        let yaml = to_yaml(&Value::Map(manifest));
        self.script.apply(yaml).await.map_err(refusal)
    }

    /// Runs a command of the scenarios.
    async fn command(&mut self, command: &str) -> Result<String, String> {
        let output = one_line(&Box::pin(self.script.execute(command)).await?);
        match output.starts_with("refused") {
            true => Err(output),
            false => Ok(output),
        }
    }
}

fn refusal(error: ops::Error) -> String {
    one_line(&format!("refused: {}", partition::chain(&error)))
}

fn one_line(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}
