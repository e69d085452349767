//! Ten configs deliver the same data at every step of adoption. Each test has its own network, so collectors keep their default ports.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::{HeaderMap, Uri};
use serde_json::{Value, json};
use system_tests::network::in_own_network;
use system_tests::wait::{eventually_blocking, holds};

use crate::fleet::{ARRIVAL, ROLLOUT, watch};
use crate::logs::{export, listens, send_records};
use crate::peers::{Plain, QUICK, built, newest_programs, programs};
use crate::site::Site;

const OTLP: &str = "127.0.0.1:4318";
const SELECTOR: &str = "--selector=role = web";

fn without_times(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(without_times),
        Value::Object(fields) => {
            fields.retain(|key, _| !key.ends_with("UnixNano"));
            fields.values_mut().for_each(without_times);
        }
        _ => {}
    }
    // The order of data points and attributes comes from Go's maps.
    value
        .as_array_mut()
        .into_iter()
        .for_each(|it| it.sort_by_key(Value::to_string));
}

struct Host {
    site: Site,
    env: Vec<(&'static str, String)>,
    requests: Arc<Mutex<Vec<String>>>,
    shows: Vec<String>,
}

impl Host {
    async fn new(shows: Vec<String>) -> Self {
        let (site, requests) = (Site::start(), Arc::<Mutex<Vec<String>>>::default());
        let (listener, seen) = (
            tokio::net::TcpListener::bind("127.0.0.1:9000")
                .await
                .unwrap(),
            requests.clone(),
        );
        let record = move |uri: Uri, headers: HeaderMap, body: String| async move {
            let mut body = serde_json::from_str(&body).unwrap();
            without_times(&mut body);
            // The span metrics connector also flushes when it has nothing.
            if body == json!({}) {
                return;
            }
            seen.lock()
                .unwrap()
                .push(format!("{uri} {:?} {body}", headers.get("authorization")));
        };
        tokio::spawn(async { axum::serve(listener, axum::Router::new().fallback(record)).await });
        let env = vec![
            ("BACKEND", "http://127.0.0.1:9000".to_owned()),
            ("API_KEY", format!("key-{}", uuid::Uuid::new_v4())),
            ("LOG_FILE", site.file("app.log", "")),
        ];
        Host {
            site,
            env,
            requests,
            shows,
        }
    }

    /// A Supervisor can miss the collector's feature gates, and then exits for lack of `nop`. A service manager starts it again, too.
    fn start(&self, program: &Path, config: &str) -> Plain {
        let start = || Plain::start(program, &self.site.file("running.yaml", config), &self.env);
        let mut running = start();
        eventually_blocking(ROLLOUT, "the collector", || {
            if running.has_ended() {
                running = start();
            }
            holds(listens(OTLP.parse().unwrap()), "no listener")
        });
        running
    }

    /// Sends the same data each time, and returns the backend's requests.
    fn delivered(&self) -> Vec<String> {
        let otlp = OTLP.parse().unwrap();
        // A receiver remembers a file by its first bytes, so it must see it empty first.
        std::thread::sleep(Duration::from_secs(2));
        self.site
            .file("app.log", "warn from a file\nwarn unfinished");
        send_records(
            otlp,
            &["user=jane paid", "ping"].map(|it| json!({"body": {"stringValue": it}})),
        );
        let span = |(code, name): (u8, &str)| json!({"traceId": format!("{code:032}"), "spanId": format!("{code:016}"), "name": name, "status": {"code": code}});
        let (spans, service) = (
            [(1, "worked"), (2, "failed")].map(span),
            json!({"key": "service.name", "value": {"stringValue": "shop"}}),
        );
        export(
            otlp,
            "traces",
            &json!({"resourceSpans": [{"resource": {"attributes": [service]}, "scopeSpans": [{"spans": spans}]}]}),
        );
        eventually_blocking(ARRIVAL, "the data", || {
            let all = self.requests.lock().unwrap().concat();
            holds(
                self.shows
                    .iter()
                    .map(String::as_str)
                    .chain(["paid", "failed"])
                    .all(|it| all.contains(it)),
                all,
            )
        });
        // For whatever should not arrive.
        std::thread::sleep(Duration::from_secs(2));
        self.site.file("app.log", "");
        let mut requests = std::mem::take(&mut *self.requests.lock().unwrap());
        requests.sort();
        requests
    }

    /// The manifest, once an agent is known to run the same.
    fn import(&self, file: &str) -> String {
        eventually_blocking(ARRIVAL, "the comparison", || {
            let manifest = self
                .site
                .cli
                .ok(&["families", "import", "--from", file, SELECTOR]);
            holds(manifest.contains(": 0 differences"), &manifest).map(|()| manifest)
        })
    }
}

/// The config's text, and what its data shows.
fn case(name: &str) -> (String, Vec<String>) {
    let all = proto::yaml::parse(include_str!("../adopted/configs.yaml")).unwrap();
    let [base, own] =
        [&["base"][..], &[name, "config"]].map(|keys| all.at(keys).unwrap().as_map().unwrap());
    let config = otelconfig::value::Value::Map(otelconfig::read::merge::over(base.clone(), own));
    let shows = all.at(&[name, "shows"]).unwrap().as_list().unwrap().iter();
    (
        proto::yaml::to_yaml(&config),
        shows.map(|it| it.as_str().unwrap().to_owned()).collect(),
    )
}

async fn adopt(name: &str, collector: &str, supervisors: &Path, version: &str) {
    let (config, shows) = case(name);
    let (host, collector) = (
        Host::new(shows).await,
        built(&["--adopted"]).join(collector),
    );
    let (site, supervisor) = (&host.site, supervisors.join("opampsupervisor"));
    let (file, url, storage) = (
        site.file("config.yaml", &config),
        site.ws_url(),
        site.home.directory("storage"),
    );
    let paths = [
        "--executable",
        collector.to_str().unwrap(),
        "--storage",
        storage.to_str().unwrap(),
    ];
    let common = [
        "supervisor-config",
        "--version",
        version,
        "--endpoint",
        &url,
        "--attribute=role=web",
        QUICK,
    ];
    let printed = |options: &[&str]| site.cli.ok(&[&common[..], &paths, options].concat());

    let running = host.start(&collector, &config);
    let before = host.delivered();
    running.stop();

    let reporting = printed(&[
        "--for=extension",
        "-f",
        &file,
        "--attribute=host.name=reporting",
    ]);
    let running = host.start(&collector, &reporting);
    assert_eq!(host.delivered(), before, "report only");
    host.import(&file);
    let last_resort = site.cli.ok(&["families", "import", "reporting"]);
    assert_eq!(
        last_resort.contains("${env:BACKEND}"),
        reporting.contains("reports_raw_config"),
        "{last_resort}"
    );
    running.stop();

    let running = host.start(
        &supervisor,
        &printed(&["--config-file", &file, "--unmasked"]),
    );
    assert_eq!(host.delivered(), before, "supervised");
    let manifest = host.import(&file).replace("{interval: 1m", "{interval: 2s");
    site.cli
        .ok(&["apply", "-f", &site.file("family.yaml", &manifest)]);
    watch(&site.cli, &site.roll_out("imported")).completed();
    assert_eq!(host.delivered(), before, "managed");
    running.stop();

    let _running = host.start(&supervisor, &printed(&[]));
    assert_eq!(host.delivered(), before, "without the local file");
}

macro_rules! cases {
    ($($name:ident)*) => {$(
        mod $name {
            use super::*;

            #[test]
            fn pinned() {
                in_own_network(async { adopt(stringify!($name), "pinned", programs(), "0.158").await });
            }

            #[test]
            fn newest() {
                in_own_network(async { adopt(stringify!($name), "newest", newest_programs(), "0.164").await });
            }
        }
    )*};
}

cases!(secret_header file_operators span_metrics tail_sampling typed_values escaped_statements filters settings_turned_off second_backend listed_resource);
