//! A server with tokens and a masking overlay, one team, and pods that get traffic from their first moment.

use std::net::SocketAddr;
use std::sync::Arc;

use serde_json::{Value, json};
use system_tests::cli::{Cli, Output};
use system_tests::server::free_address;
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};
use tokio::runtime::{Builder, Runtime};

use crate::fleet::{ARRIVAL, arrives};
use crate::peers::{Plain, Setup, Supervisor, programs};
use crate::site::Site;
use crate::truth::backend::Backend;
use crate::truth::configs::{self, Addresses, FAMILY, PLAN, Shape, manifest};
use crate::truth::ledger::{Ledger, Record, Stream};
use crate::truth::sources::{Input, Source, Traffic};
use crate::truth::{operator, protection};

const TEAM: &str = "payments";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It has only Muster's config.
    Managed,
    /// It runs a local file until its first offer.
    Adopted,
    /// Adopted, with `--safe-start`.
    Safe,
    /// It only reports, and has the overlay in its own config.
    Rendered,
}

enum Process {
    Supervised(Supervisor),
    Plain(Plain),
}

pub struct Pod {
    pub name: String,
    source: Source,
    process: Process,
}

impl Pod {
    /// Stops it gracefully, under traffic.
    pub fn delete(self) {
        match self.process {
            Process::Supervised(mut it) => it.terminate(),
            Process::Plain(it) => it.stop(),
        }
        drop(self.source);
    }
}

pub struct Company {
    pub site: Site,
    /// An editor of the team that owns every family.
    pub team: Cli,
    pub ledger: Arc<Ledger>,
    pub runtime: Runtime,
    backend: SocketAddr,
    agent_token: String,
    /// Exports every 2 s, and a short apply timeout.
    is_quick: bool,
}

impl Company {
    /// With the native engine and short intervals.
    pub fn quick() -> Self {
        let spec = json!({"sensitive": {"action": "mask", "native": ["*"], "patterns": ["email"]}});
        let mut it = Self::start(&manifest("Overlay", "personal-data", spec).to_string());
        it.is_quick = true;
        it
    }

    /// With the default intervals. Returns once the overlay `personal-data` is stable.
    pub fn start(overlay: &str) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let (site, ledger) = (Site::with(&["--require-tokens"]), Arc::new(Ledger::new()));
        let token = |options: &[&str]| {
            site.cli
                .ok(&[&["tokens", "create"], options].concat())
                .trim()
                .to_owned()
        };
        let editor = token(&["ci", "--kind=operator", "--role=editor", "--team", TEAM]);
        let it = Company {
            team: site.cli.with_token(&editor),
            agent_token: token(&["pods", &format!("--label=team={TEAM}")]),
            backend: Backend::start("vendor", vec![FAMILY.into()], &runtime, ledger.clone())
                .address,
            site,
            ledger,
            runtime,
            is_quick: false,
        };
        let holding = Shape {
            hold: true,
            ..Shape::ONE_POD
        };
        operator::apply(&it.site, &holding.plan());
        it.site
            .cli
            .apply(it.site.file("overlay.yaml", overlay).as_ref());
        it.until(&start(&it.site.cli, "overlay/personal-data"), "completed");
        it
    }

    /// One logs pipeline. The local files have edition 0.
    pub fn config(&self, edition: usize) -> Value {
        let to = Addresses {
            backend: self.backend,
            gateway: self.backend,
        };
        configs::logs_to("otlp_http", configs::to_backend(to, None), edition)
    }

    /// The team applies a family, for the pods whose names begin with its name.
    pub fn apply(&self, name: &str, precedence: usize, config: &Value, local: &str) {
        self.apply_for((name, name), precedence, config, local);
    }

    pub fn apply_for(
        &self,
        (name, prefix): (&str, &str),
        precedence: usize,
        config: &Value,
        local: &str,
    ) {
        let selector = format!("label:team = {TEAM}, host.name = {prefix}*");
        let role = json!({"name": "agent", "selector": selector, "localConfig": local, "config": format!("{config:#}")});
        let telemetry = if self.is_quick {
            json!({"interval": "2s"})
        } else {
            json!(true)
        };
        let spec = json!({"precedence": precedence, "telemetry": telemetry, "roles": [role]});
        let mut family = manifest("Family", name, spec);
        family["metadata"]["owner"] = TEAM.into();
        self.team
            .apply(self.site.file("family.yaml", &family.to_string()).as_ref());
    }

    /// Starts the first pod of `FAMILY`, and completes the family's first rollout.
    pub fn manage(&self, kind: Kind, local: &str) -> Pod {
        let pod = self.pod(&format!("{FAMILY}-first"), kind);
        arrives(&self.site.cli, &pod.name);
        self.apply(FAMILY, 1, &self.config(0), local);
        self.until(&start(&self.team, FAMILY), "completed");
        pod
    }

    /// Waits until the rollout stops, which must be in this state.
    pub fn until(&self, id: &str, state: &str) -> Value {
        let rollout = eventually_blocking(7 * ARRIVAL, "the rollout to stop", || {
            let rollout = operator::rollout(&self.site, id);
            let ends = ["completed", "halted", "paused", "rolled back"];
            holds(ends.iter().any(|it| rollout.state_name() == *it), &rollout).map(|()| rollout)
        });
        assert_eq!(rollout.state_name(), state, "{rollout:#}");
        self.log(&format!("the rollout of {} is {state}", rollout["family"]));
        rollout
    }

    pub fn pod(&self, name: &str, kind: Kind) -> Pod {
        self.pod_at(name, kind, &self.site.ws_url())
    }

    /// Starts a pod that looks for Muster at `endpoint`, and does not wait for it.
    pub fn pod_at(&self, name: &str, kind: Kind, endpoint: &str) -> Pod {
        self.log(&format!("{name} starts"));
        let file = self
            .site
            .file(&format!("{name}.yaml"), &format!("{:#}", self.config(0)));
        let mut env = vec![("METRICS_PORT", free_address().port().to_string())];
        let (listener, process) = if kind == Kind::Rendered {
            let listener = free_address();
            env.push(("AGENT_OTLP_ENDPOINT", listener.to_string()));
            env.push(("AGENT_TOKEN", self.agent_token.clone()));
            self.render(name, &file, endpoint);
            (
                listener,
                Process::Plain(Plain::start(&programs().join("otelcol-test"), &file, &env)),
            )
        } else {
            let local = format!("--config-file={file}");
            let mut options = Vec::from_iter((kind != Kind::Managed).then_some(local.as_str()));
            options.extend((kind == Kind::Safe).then_some("--safe-start"));
            options.extend(self.is_quick.then_some("--apply-timeout=8s"));
            let token = Some(self.agent_token.as_str());
            let supervisor = self.site.spawn_with(name, &options, env, |setup, home| {
                Supervisor::start_with_own_metrics(
                    Setup {
                        endpoint,
                        token,
                        ..setup
                    },
                    home,
                )
            });
            (supervisor.otlp, Process::Supervised(supervisor))
        };
        let stream = Stream {
            name: name.into(),
            ..Stream::default()
        };
        let (ledger, runtime) = (self.ledger.clone(), self.runtime.handle().clone());
        Pod {
            name: name.into(),
            source: Source::start(
                Input::HttpLogs(listener),
                Traffic::steady(50),
                stream,
                ledger,
                runtime,
            ),
            process,
        }
    }

    fn render(&self, name: &str, file: &str, endpoint: &str) {
        let command = format!(
            "supervisor-config --version=0.158 --for=extension --token-env=AGENT_TOKEN --endpoint={endpoint} --attribute=host.name={name} -f"
        );
        let reporting = self
            .site
            .cli
            .ok(&Vec::from_iter(command.split(' ').chain([file])));
        std::fs::write(file, reporting).unwrap();
        self.site
            .cli
            .ok(&["overlays", "render", "-f", file, "--write"]);
    }

    /// The records of this pod that were sent with an address, and have arrived.
    pub fn planted(&self, pod: &str) -> Vec<Record> {
        let streams = self.ledger.streams();
        let records = &streams.iter().find(|it| it.name == pod).unwrap().records;
        Vec::from_iter(
            records
                .iter()
                .step_by(10)
                .filter(|it| !it.arrivals.is_empty())
                .cloned(),
        )
    }

    pub fn until_masked(&self, pod: &Pod) {
        eventually_blocking(2 * ARRIVAL, "a masked record", || {
            holds(
                self.planted(&pod.name).last().is_some_and(|it| !it.exposed),
                &pod.name,
            )
        });
    }

    /// The next full second, in Unix milliseconds.
    pub fn next_second(&self) -> u64 {
        self.ledger
            .unix_ms(self.ledger.now())
            .next_multiple_of(1000)
    }

    /// Prints and returns what the API and `muster leaks` say about a period, once its counts have arrived.
    pub fn period(&self, since_ms: u64, until_ms: u64, options: &[&str]) -> (Value, Output) {
        protection::until_complete(&self.site, until_ms);
        let leaks = protection::statement(
            &self.site,
            &json!({"sinceMs": since_ms, "untilMs": until_ms}),
        );
        let [since, until] = [since_ms, until_ms].map(|ms| {
            let seconds = (ms / 1000).try_into().unwrap();
            prost_types::Timestamp { seconds, nanos: 0 }.to_string()
        });
        let output = self
            .site
            .cli
            .run(&[&["leaks", "--since", &since, "--until", &until], options].concat());
        self.log(&format!(
            "exit code {}\n{}{}",
            output.code, output.stdout, output.stderr
        ));
        println!("verdict: {}", leaks["verdict"]);
        protection::items(&leaks["period"]["gaps"]).for_each(|it| println!("gap: {it}"));
        (leaks, output)
    }

    pub fn log(&self, event: &str) {
        let now = self.ledger.now();
        println!(
            "{:6.1} s  {}  {event}",
            now.as_secs_f64(),
            self.ledger.unix_ms(now)
        );
    }
}

/// Starts a rollout, and returns its ID.
pub fn start(cli: &Cli, family: &str) -> String {
    let started = cli.json(&["rollout", "start", family, "--plan", PLAN, "--yes"]);
    started["id"].as_str().unwrap().to_owned()
}
