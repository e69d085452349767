//! Three families of hosts and pods, with a record of what each collector really did.

use std::collections::BTreeSet;

use control::documents::lookup;
use control::ops::{self, Caller};
use fleet::governance::actor::Role;
use otelconfig::value::Value;
use partition::client::Located;
use partition::control::Documents;
use proto::api;
use proto::store::{Rollout, RolloutState};
use proto::uid::Uid;
use sim::quarter::{Company, Host, MANIFESTS, OVERLAY, Storage, family, run_with};
use sim::time::wall_ms;

use super::history::{FAMILIES, FIRST_POD, History, Link, Moment, app};

pub const HOSTS: usize = 12;

const HELD: &str = "apiVersion: muster/v1
kind: Plan
metadata: {name: held}
spec: {waves: [{size: 1, soak: 0s, gate: {checks: [converged, healthy, promote]}}, {size: 100%, soak: 0s}]}
";

pub struct Operator;

impl Caller for Operator {
    fn name(&self) -> &str {
        "operator"
    }

    fn role(&self) -> Role {
        Role::Editor
    }
}

pub struct World<'c> {
    pub company: &'c mut Company,
    pub links: [Link; HOSTS],
    /// Each Supervisor's storage from before masking.
    pub backups: Vec<Storage>,
    pub history: History,
    /// By uid, each release that it has run, and whether with masking.
    pub ran: BTreeSet<(String, String, bool)>,
    /// The silent agents that the server does not know to be lost yet, and since when.
    pub unnoticed: Vec<(Located, u64)>,
    releases: u64,
    /// Each host's agent and config when it was last seen, and whether that leaks.
    last_configs: [(Option<Uid>, String, bool); HOSTS],
}

pub fn run<T: Send>(seed: u64, story: impl AsyncFnOnce(&mut World<'_>) -> T) -> T {
    run_with(FAMILIES, seed, 0, async |company| {
        company.apply(HELD).await;
        company.hosts.extend((FAMILIES..HOSTS).map(new_host));
        let mut world = World {
            company,
            links: [Link::Up; HOSTS],
            backups: vec![],
            history: History::default(),
            ran: BTreeSet::new(),
            unnoticed: vec![],
            releases: 0,
            last_configs: Default::default(),
        };

        world.pass(4).await;
        world.backups = world
            .company
            .hosts
            .iter()
            .map(|it| it.storage.clone())
            .collect();
        Box::pin(story(&mut world)).await
    })
}

pub fn new_host(number: usize) -> Host {
    let mut host = Host::new(number, number >= FIRST_POD);
    host.family = number % FAMILIES;
    // The pods of app-0 have WebSockets, those of app-2 poll, and app-1 has one of each.
    host.polls = [8, 10, 11].contains(&number);
    host
}

/// Each release exports to a host of its own.
pub fn release_in(config: &str) -> &str {
    let after = config.split_once("https://").map_or("", |it| it.1);
    after.split_once(".example.com").map_or("", |it| it.0)
}

/// Whether a record can leave a collector unmasked. This shares no code with the server's judgement.
fn leaks(config: &str) -> bool {
    let config = proto::yaml::parse(config).unwrap_or_default();
    let has = |pipeline: &Value, stage: &str, prefix: &str| {
        let ids = pipeline
            .at(&[stage])
            .and_then(Value::as_list)
            .unwrap_or_default();
        ids.iter()
            .filter_map(Value::as_str)
            .any(|it| it.starts_with(prefix))
    };
    let pipelines = config.at(&["service", "pipelines"]).and_then(Value::as_map);
    let exporting = Vec::from_iter(
        pipelines
            .into_iter()
            .flat_map(|it| it.values())
            .filter(|it| has(it, "exporters", "otlphttp")),
    );

    let log = proto::yaml::to_yaml(
        config
            .at(&["service", "telemetry", "logs"])
            .unwrap_or(&Value::Null),
    );
    let has_open_log = log.contains("debug") || log.contains("vendor.test");
    exporting
        .iter()
        .any(|it| has_open_log || !has(it, "processors", "sensitive_data/pii"))
}

impl World<'_> {
    pub fn documents(&self) -> Documents {
        self.company.cx.control.read().clone()
    }

    pub fn located(&self, host: usize) -> Located {
        let host = &self.company.hosts[host];
        (self.company.partition_of(host), host.uid)
    }

    /// The rollout that an operator means by this name.
    pub fn rollout(&self, family: &str) -> Rollout {
        lookup::rollout(&self.documents(), family)
            .cloned()
            .unwrap_or_default()
    }

    /// The release of each of a family's collectors, with `*` if it masks.
    pub fn runs(&self, family: usize) -> Vec<String> {
        let hosts = self.company.hosts.iter().filter(|it| it.family == family);
        let mut all = Vec::from_iter(hosts.map(|it| {
            let mark = if it.running().contains("sensitive_data/pii") {
                "*"
            } else {
                ""
            };
            format!("{}{mark}", release_in(it.running()))
        }));
        all.sort();
        all
    }

    /// Stops a pod for good. One that polls is lost afterwards.
    pub async fn stop_pod(&mut self, pod: usize, then: Link) {
        self.company.stop(pod).await;
        self.links[pod] = then;
        if self.company.hosts[pod].polls {
            self.unnoticed.push((self.located(pod), wall_ms()));
        }
    }

    pub async fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds.div_ceil(2) {
            self.notice_silences().await;
            self.record();
            self.company.step_first(HOSTS).await;
        }
        self.record();
    }

    async fn notice_silences(&mut self) {
        let lost_after_ms = self.company.partitions[0].lost_after_ms();
        let is_lost = |(_, since_ms): &mut (Located, u64)| wall_ms() >= *since_ms + lost_after_ms;
        for (agent, _) in Vec::from_iter(self.unnoticed.extract_if(.., is_lost)) {
            self.company.mark_lost(agent).await;
        }
    }

    fn record(&mut self) {
        for (host, link) in self.links.into_iter().enumerate() {
            let (uid, config) = (
                self.company.hosts[host].uid,
                self.company.hosts[host].running(),
            );
            let last = &mut self.last_configs[host];
            if (last.0, &*last.1) != (Some(uid), config) {
                *last = (Some(uid), config.to_owned(), leaks(config));
                self.ran.insert((
                    uid.to_string(),
                    release_in(config).to_owned(),
                    config.contains("sensitive_data/pii"),
                ));
            }

            let leaks = link == Link::Unmanaged || link != Link::Off && last.2;
            self.history.moments.push(Moment {
                host,
                at_ms: wall_ms(),
                link,
                leaks,
            });
        }
    }

    /// Stores a family's next release. `edit` changes its manifest.
    pub async fn apply_release(
        &mut self,
        number: usize,
        edit: impl Fn(String) -> String,
    ) -> ops::Result<()> {
        self.releases += 1;
        let manifest = family(
            number % FAMILIES,
            &format!("endpoint: 'https://r{}.example.com'", self.releases),
        );
        self.company.try_apply(&edit(manifest)).await
    }

    pub async fn release(&mut self, number: usize, plan: &str) -> ops::Result<Rollout> {
        self.apply_release(number, |it| it).await?;
        self.start(&app(number), plan).await
    }

    /// It replaces any open rollout.
    pub async fn start(&self, family: &str, plan: &str) -> ops::Result<Rollout> {
        self.start_request(api::StartRolloutRequest {
            family: family.to_owned(),
            plan: plan.to_owned(),
            ..Default::default()
        })
        .await
    }

    pub async fn start_request(&self, request: api::StartRolloutRequest) -> ops::Result<Rollout> {
        let request = api::StartRolloutRequest {
            supersede: "restart".to_owned(),
            ..request
        };
        Box::pin(ops::start(&self.company.cx, request, &Operator)).await
    }

    pub async fn start_masking(&self, patterns: &str) -> ops::Result<Rollout> {
        self.company
            .apply(&MANIFESTS.replace("[email]", patterns))
            .await;
        self.start(OVERLAY, "sim").await
    }

    /// Rolls a version of the overlay out without a further command. Returns how many seconds that took.
    pub async fn mask(&mut self, patterns: &str) -> Result<u64, String> {
        self.start_masking(patterns)
            .await
            .map_err(|it| partition::chain(&it))?;
        self.finish(OVERLAY, RolloutState::Completed).await
    }

    /// Returns after how many seconds the rollout reached that state.
    pub async fn finish(&mut self, family: &str, state: RolloutState) -> Result<u64, String> {
        for seconds in (0..300).step_by(2) {
            if self.rollout(family).state() == state {
                return Ok(seconds);
            }
            self.pass(2).await;
        }

        let (cx, documents) = (&self.company.cx, self.documents());
        let open = documents.rollouts.open().map(|it| &it.value);
        let open = open.map(|it| {
            format!(
                "{} r{} {:?}: {} {:?}",
                it.family,
                it.to,
                it.state(),
                it.cause,
                cx.waiting.of(&it.id)
            )
        });
        Err(format!(
            "{family} is not {state:?}: {:#?}",
            Vec::from_iter(open)
        ))
    }
}
