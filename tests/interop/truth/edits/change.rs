//! Rolls out one edit, and collects its outcome from Muster and from the backends.

use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};

use super::deployment::{Deployment, Layout, RECORD_BYTES, TRAFFIC};
use super::family::{Family, from_yaml};
use super::harm::{self, Harm, Harms};
use super::table::Outage;
use super::verdict::Outcome;
use crate::fleet::{ARRIVAL, ROLLOUT};
use crate::logs::listens;
use crate::truth::backend::Fault;
use crate::truth::configs::{PLAN, manifest};
use crate::truth::ledger::Time;
use crate::truth::operator;
use crate::truth::protection::items;
use crate::truth::said::{Said, Statement};

/// A return does not wait for metrics, so whether its certificate has them depends on how long it takes. This plan holds
/// each wave until the test has seen them.
const HELD_PLAN: &str = "held";
/// Enough for a rollout at the default export interval.
const SLOW_ROLLOUT: Duration = Duration::from_secs(420);
/// The records of this period show what a change has left behind.
const SAMPLE: Duration = Duration::from_secs(2);
/// A route that delivers nothing for this long is cut off.
const SILENCE: Duration = Duration::from_secs(25);
/// A request that waits for its retry can be overtaken for this long.
const STRAGGLERS: Duration = Duration::from_secs(5);

impl Deployment {
    pub fn edit(&mut self, next: Family, outage: Option<Outage>) -> Outcome {
        let applied = self.apply(&next);
        if outage == Some(Outage::UntilRestart) {
            self.backends[0].set(Some(Fault::Unavailable));
            eventually_blocking(ARRIVAL, "Muster to see the outage", || {
                holds(
                    operator::lists_losing_data(&self.site),
                    "no agent is listed",
                )
            });
        }
        let name = next.name.clone();
        let mut outcome = self.change(&["start", &name], PLAN, next, outage);
        let findings = items(&applied["results"][0]["findings"]);
        outcome.warnings.extend(findings.map(Value::to_string));
        outcome
    }

    /// Runs `rollout back` with these options, after which the collectors should work as under `earlier`.
    pub fn go_back(&mut self, options: &[&str], earlier: Family) -> Outcome {
        let name = self.family.name.clone();
        self.return_to(&[&["back", &name], options].concat(), earlier)
    }

    /// As [`Deployment::go_back`], with `rollout undo`.
    pub fn undo(&mut self, earlier: Family) -> Outcome {
        let name = self.family.name.clone();
        self.return_to(&["undo", &name], earlier)
    }

    fn return_to(&mut self, command: &[&str], earlier: Family) -> Outcome {
        let gate = json!({"checks": ["converged", "healthy", "no restart loop", "promote"]});
        let waves = json!([{"size": 1, "gate": gate}, {"size": "100%", "gate": gate}]);
        let plan = manifest("Plan", HELD_PLAN, json!({"waves": waves}));
        operator::apply(&self.site, &plan);
        self.change(command, HELD_PLAN, earlier, None)
    }

    /// As [`Deployment::edit`], with a patch in YAML and no outage.
    pub fn patch(&mut self, patch: &str) -> Outcome {
        self.edit(self.family.with(&from_yaml(patch)), None)
    }

    fn change(
        &mut self,
        command: &[&str],
        plan: &str,
        next: Family,
        outage: Option<Outage>,
    ) -> Outcome {
        let collector = self.pods[0].supervisor.collector();
        let id = self.begin_with(command, plan);
        let waited = self.follow(&id, collector);
        Outcome {
            waited,
            ..self.conclude(&id, next, outage)
        }
    }

    /// Runs a subcommand of `rollout` that starts one, and returns its ID.
    pub fn begin(&self, command: &[&str]) -> String {
        self.begin_with(command, PLAN)
    }

    fn begin_with(&self, command: &[&str], plan: &str) -> String {
        let members = if self.family.agents.is_empty() {
            1
        } else {
            self.pods.len()
        };
        let reach = format!("--reach={members}");
        let command = [&["rollout"], command, &["--plan", plan, &reach, "--yes"]].concat();
        self.site.cli.json(&command)["id"].as_str().unwrap().into()
    }

    /// Waits until the rollout is in this state.
    pub fn until(&self, id: &str, state: &str) -> Value {
        eventually_blocking(ROLLOUT, state, || {
            let rollout = operator::rollout(&self.site, id);
            holds(rollout.state_name() == state, rollout.to_string()).map(|()| rollout)
        })
    }

    /// The outcome of a rollout that has just ended.
    pub fn conclude(&mut self, id: &str, next: Family, outage: Option<Outage>) -> Outcome {
        let rollout = operator::rollout(&self.site, id);
        let from = self.judged_until;
        let ended = self.ledger.now();
        let completed = rollout.state_name() == "completed";
        let preview = operator::call(
            &self.site,
            "FamilyService/GetPreview",
            &json!({"id": rollout["preview"]}),
        );
        let warnings = self.warnings(id, &preview, &rollout);

        let before = self.family.clone();
        if completed {
            self.family = next.clone();
        }
        if outage == Some(Outage::Afterwards) {
            self.build_backlog();
        }
        let (during, mut afterwards) = self.harms(ended, &before, &next);
        if completed {
            afterwards.insert(Harm::BrokenPromise, self.broken_promises(&preview));
        }
        afterwards.retain(|_, count| *count > 0);
        let stated = Statement::in_rollout(&operator::rollout(&self.site, id));
        let (refused, sources) = harm::refusals(&self.ledger.streams(), &(from..ended));
        let outcome = Outcome {
            id: id.into(),
            waited: false,
            refused,
            one_interval: sources.max(1) * TRAFFIC.records_in(before.export_interval()),
            turned_away: match self.layout {
                // Agents keep what their gateway turns away.
                Layout::Gateway => 0,
                _ => harm::turned_away(&self.ledger.streams(), &(from..ended)),
            },
            uncounted: false,
            completed,
            stated,
            warnings,
            during,
            afterwards,
        };
        items(&preview["effects"]).for_each(|it| println!("effect: {}", it["message"]));
        println!(
            "{ended:.1?}: {}{outcome:?}",
            self.site.cli.ok(&["rollout", "get", id])
        );
        outcome
    }

    /// Waits for the rollout's end. One that halts is rolled back. An outage ends with the process `collector`.
    /// Returns whether an offer waited for a backlog.
    fn follow(&self, id: &str, collector: Option<u32>) -> bool {
        let mut said = Said::default();
        let has_interval = self.family.spec.contains_key("telemetry");
        let limit = if has_interval { ROLLOUT } else { SLOW_ROLLOUT };
        eventually_blocking(limit, "the end of the rollout", || {
            if self.pods[0].supervisor.collector() != collector {
                self.backends[0].set(None);
            }
            let rollout = operator::rollout(&self.site, id);
            said.note_progress(&rollout);
            match rollout.state_name().as_str() {
                "completed" | "rolled back" => return Ok(()),
                "halted" | "paused" => operator::roll_back(&self.site, id),
                _ if is_ready_for_promotion(&rollout) => {
                    self.site.cli.ok(&["rollout", "promote", id]);
                }
                _ => {}
            }
            Err(format!(
                "{} {}",
                rollout.state_name(),
                rollout["waitingReasons"]
            ))
        });
        self.backends[0].set(None);
        said.waited
    }

    fn warnings(&self, id: &str, preview: &Value, rollout: &Value) -> Vec<String> {
        let certificate = match rollout.state_name() == "completed" {
            true => self.site.cli.json(&["rollout", "certificate", id]),
            false => Value::Null,
        };
        let lists = [
            &preview["findings"],
            &preview["restartRisks"],
            &preview["leftOut"],
            &rollout["recordedFailures"],
            &certificate["statement"]["caveats"],
        ];
        lists
            .into_iter()
            .flat_map(items)
            .map(Value::to_string)
            .collect()
    }

    /// Queues 5 MB, slowly enough that a `batch` processor makes small requests of them.
    fn build_backlog(&self) {
        self.backends[0].set(Some(Fault::Unavailable));
        for _ in 0..50 {
            self.sources[0].send(&[RECORD_BYTES; 100]);
            sleep(Duration::from_millis(150));
        }
        self.backends[0].set(None);
    }

    /// Lets the queues drain. Returns the harm until the change `ended`, and that since.
    fn harms(&mut self, ended: Time, before: &Family, next: &Family) -> (Harms, Harms) {
        sleep(SAMPLE);
        let until = self.ledger.now();
        let from = std::mem::replace(&mut self.judged_until, until);
        let (routes, either) = (&self.family.routes, [&before.routes, &next.routes]);
        let silent = || harm::silent_routes(&self.ledger.streams(), routes, until);
        let judge = || {
            let streams = self.ledger.streams();
            [
                harm::of_records(&streams, &(from..ended), &either),
                harm::of_records(&streams, &(ended..until), &[routes]),
            ]
        };
        wait_at_most(SILENCE, || silent().is_empty());
        wait_at_most(STRAGGLERS, || {
            judge().iter().all(|it| !it.contains_key(&Harm::Loss))
        });
        let [mut during, mut afterwards] = judge();
        if !self.is_masked {
            during.remove(&Harm::Unmasked);
            afterwards.remove(&Harm::Unmasked);
        }
        afterwards.insert(Harm::Cutoff, silent().len());
        for at in self.stray_keys().into_iter().filter(|at| *at >= from) {
            let harms = if at < ended {
                &mut during
            } else {
                &mut afterwards
            };
            *harms.entry(Harm::StrayKey).or_default() += 1;
        }
        (during, afterwards)
    }

    /// For each backend that has seen the key of another, the last time.
    pub fn stray_keys(&self) -> Vec<Time> {
        let mut times = Vec::new();
        for backend in &self.backends {
            let others = self.backends.iter().filter(|it| it.name != backend.name);
            times.extend(others.filter_map(|it| backend.last_saw_key_of(it)));
        }
        times
    }

    fn broken_promises(&self, preview: &Value) -> usize {
        let running: Value = from_yaml(&self.pods[0].config());
        let pipelines = items(&preview["effects"])
            .filter(|it| it["kind"] == "EFFECT_KIND_PIPELINE_REMOVED")
            // A pipeline that only stops delivering, or that a local file may keep, is not promised to stop.
            .filter(|it| {
                let message = it["message"].as_str().unwrap();
                !message.contains("no longer deliver") && !message.contains("unless a local")
            })
            .filter_map(|it| running["service"]["pipelines"].get(it["subject"].as_str()?))
            .filter(|it| it["receivers"] != json!(["nop"]));
        let may_listen = json!(self.family.config).to_string().contains("$SPARE");
        pipelines.count() + usize::from(!may_listen && listens(self.spare))
    }
}

/// Whether a wave waits only for its promotion, and its checks have judged every member.
fn is_ready_for_promotion(rollout: &Value) -> bool {
    let waves = items(&rollout["roles"]).flat_map(|role| items(&role["waves"]));
    let mut checks = waves.flat_map(|it| [&it["evidence"]["flow"], &it["evidence"]["leaks"]]);
    let mut reasons = items(&rollout["waitingReasons"]);
    reasons.any(|it| it.to_string().contains("REASON_KIND_PROMOTION"))
        && checks.all(|it| it.is_null() || it["waiting"] == 0)
}

/// Running out of time is no failure here: the caller then finds the harm.
pub fn wait_at_most(limit: Duration, is_done: impl Fn() -> bool) {
    let started = Instant::now();
    while !is_done() && started.elapsed() < limit {
        sleep(Duration::from_millis(250));
    }
}
