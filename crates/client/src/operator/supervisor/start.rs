//! What a host runs until its first offer: its local config, with masking and disk queues merged over it.
//!
//! Only the additions are written, so the local files stay as they are and their secrets are not copied.

use std::path::Path;

use formats::reporting::metrics_endpoint;
use otelconfig::add::durability::{self, Durability};
use otelconfig::read::model::{Config, Kind, PIPELINES, type_of};
use otelconfig::read::{host, merge};
use otelconfig::value::{Map, Value};
use proto::api;

use super::{CLEAR_PIPELINES, FIRST_WITH_SAFE_START, SupervisorArgs};
use crate::connection::Connection;
use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Overlays};
use crate::operator::files;
use crate::render::text::clean;

const OPT_OUT: &str = "to start on the local config as it is, pass --unmasked";

/// Upstream's builds that have `file_storage`, for a binary that is not on this host.
const WITH_STORAGE: [&str; 2] = ["otelcol-contrib", "otelcol-k8s"];

/// The settings that are merged over a host's local files.
#[derive(Clone, Debug, Default)]
pub struct Layer {
    /// JSON on one line, without a `$`, which the Supervisor would expand in its own config.
    pub(super) settings: String,
    /// It then has every pipeline in full, and replaces the local ones. One that is added later would not be masked.
    pub(super) masks: bool,
    /// What `cksum` prints for the first file.
    pub(super) checksum: String,
}

impl Layer {
    /// For `config_files`. Each is the default of an unset variable, because a Supervisor skips a file that is missing.
    pub(super) fn entries(&self) -> impl Iterator<Item = String> {
        let clear = self.masks.then(|| CLEAR_PIPELINES.to_owned());
        let settings = format!("env:MUSTER_START_CONFIG:-{}", self.settings);
        clear.into_iter().chain([settings])
    }
}

/// A host's own config files, and what its collector can run.
pub struct LocalFiles {
    /// Their merge, or why it is unknown.
    config: Result<Map, String>,
    checksum: String,
    /// The output of the collector's `components`. `None` if it is not on this host.
    build: Option<Value>,
}

impl LocalFiles {
    /// `None` if there is nothing to mask, so that no server is needed.
    pub async fn read(args: &SupervisorArgs, files: &[String]) -> Option<Self> {
        if files.is_empty() || args.unmasked || args.safe_start {
            return None;
        }
        let (mut config, checksum) = match merged(files) {
            Ok((config, checksum)) => (Ok(config), checksum),
            Err(why) => (Err(why), String::new()),
        };
        if args.has_config_argument() {
            config = Err("a --config in --collector-arg is merged after it".to_owned());
        }
        if let Ok(config) = &config {
            let config = Value::Map(config.clone());
            if !Config::of(&config).has_pipelines() && !Config::of(&config).hides_pipelines() {
                return None;
            }
        }
        Some(LocalFiles {
            config,
            checksum,
            build: leaktest::components(Path::new(args.executable())).await,
        })
    }

    /// `None` if the build is unknown.
    fn has(&self, kind: Kind, id: &str) -> Option<bool> {
        let listed = formats::patch::list(self.build.as_ref()?, &[kind.section()]);
        let mut names = listed.filter_map(|it| it.at(&["name"])?.as_str());
        Some(names.any(|it| it == type_of(id)))
    }

    pub fn request(&self) -> api::MaskConfigRequest {
        let text = |config: &Map| proto::yaml::to_yaml(&Value::Map(config.clone()));
        api::MaskConfigRequest {
            config: self.config.as_ref().map(text).unwrap_or_default(),
            native: self.has(Kind::Processor, otelconfig::add::sensitive::branch::NATIVE)
                == Some(true),
        }
    }

    pub async fn mask(&self, connection: &Connection) -> Result<api::MaskConfigResponse, Failure> {
        let masked = async {
            let client = Client::connect(connection).await?;
            let (action, request) = ("mask the local config", self.request());
            client.call(action, Overlays::mask_config, &request).await
        };
        masked.await.map_err(|failure| self.explained(failure))
    }

    /// Adds the remedies to a failure to mask the config.
    pub fn explained(&self, failure: Failure) -> Failure {
        let remedy = match &self.config {
            Ok(_) => {
                "masking the local config needs the server's API: see --server and --token-file"
                    .to_owned()
            }
            Err(why) => format!(
                "{}: run this on the host, or give a script its config with -f",
                clean(why)
            ),
        };
        failure.hint(format!("{remedy}\n{OPT_OUT}"))
    }

    /// `None` if there is nothing to add. `masked` is the server's response to [`Self::request`].
    pub fn layer(
        &self,
        args: &SupervisorArgs,
        masked: &api::MaskConfigResponse,
    ) -> Result<Option<Layer>, Failure> {
        let refused = |why: String| Failure::new(Code::Conflict, why).hint(OPT_OUT);
        let masks = !masked.overlays.is_empty();
        let Ok(local) = &self.config else {
            return Ok(None);
        };
        let (major, minor) = FIRST_WITH_SAFE_START;
        if (args.release.major, args.release.minor) < FIRST_WITH_SAFE_START {
            let why = format!("masking the local config needs Supervisor {major}.{minor} or newer");
            return if masks { Err(refused(why)) } else { Ok(None) };
        }

        let Ok(Value::Map(mut start)) = proto::yaml::parse(&masked.config) else {
            return Err(refused("the server's response is not a config".to_owned()));
        };
        if let Some(queues) = self.queues(args, &Value::Map(start.clone())) {
            start = merge::over(start, &queues);
        }
        let (local, start) = (Value::Map(local.clone()), Value::Map(start));
        let Some(mut added) = merge::subtract(&start, Some(&local)) else {
            return Ok(None);
        };

        let is_missing = |id: &&str| self.has(Kind::Processor, id) == Some(false);
        if let Some(id) = Config::of(&added).defined(Kind::Processor).find(is_missing) {
            return Err(refused(format!(
                "{} lacks the processor {}, which masking needs",
                args.executable(),
                clean(type_of(id))
            )));
        }
        if masks {
            let pipelines = start.at(&PIPELINES).and_then(Value::as_map);
            let service =
                otelconfig::read::model::write::service(pipelines.cloned().unwrap_or_default());
            let whole = Map::from([("service".to_owned(), service)]);
            added = Value::Map(merge::over(
                added.as_map().cloned().unwrap_or_default(),
                &whole,
            ));
        }
        let json = formats::yaml_file::write::to_json(&added).to_string();
        Ok(Some(Layer {
            settings: json.replace('$', r"\u0024"),
            masks,
            checksum: self.checksum.clone(),
        }))
    }

    /// The storage and queues that a family has by default, so that its first offer opens the same files. `None` if this
    /// collector or this config cannot have them.
    fn queues(&self, args: &SupervisorArgs, config: &Value) -> Option<Map> {
        let name = args.executable().rsplit(['/', '\\']).next()?;
        let has_storage = (self.has(Kind::Extension, durability::STORAGE))
            .unwrap_or(WITH_STORAGE.contains(&name.trim_end_matches(".exe")));
        let has_variables = metrics_endpoint(&args.endpoint).is_some();
        let can_run = has_storage && has_variables && args.collector() >= durability::FIRST_RELEASE;
        if !can_run || !host::is_complete(config) {
            return None;
        }
        // The default directory is the same for every role. The pipelines stay as their author wrote them.
        Durability::default().generate_unbatched("", config).ok()
    }
}

/// The files' merge, and the checksum of the first.
fn merged(files: &[String]) -> Result<(Map, String), String> {
    let (mut merged, mut first) = (Map::new(), None);
    for file in files {
        let path = file.strip_prefix("file:").unwrap_or(file);
        let unreadable = |why: &dyn std::fmt::Display| format!("cannot read {path} ({why})");
        let bytes = match path {
            "-" => files::read(Path::new(path)).map_err(|_| unreadable(&"stdin failed"))?,
            _ => std::fs::read(path).map_err(|why| unreadable(&why))?,
        };
        first.get_or_insert_with(|| cksum(&bytes));

        let text = files::decode(bytes).map_err(|why| unreadable(&why))?;
        match proto::yaml::parse(&text).map_err(|why| unreadable(&why))? {
            Value::Map(body) => merged = merge::over(merged, &merge::expand(&body)),
            Value::Null => {}
            _ => return Err(unreadable(&"it is not a YAML map")),
        }
    }
    Ok((merged, first.unwrap_or_default()))
}

/// The output of POSIX `cksum`, which every host has. It tells a script that it is on the wrong host, and resists no attack.
fn cksum(bytes: &[u8]) -> String {
    let length = bytes.len().to_le_bytes();
    let significant = length
        .iter()
        .rposition(|it| *it != 0)
        .map_or(0, |at| at + 1);
    let mut crc = 0u32;
    for byte in bytes.iter().chain(&length[..significant]) {
        crc ^= u32::from(*byte) << 24;
        for _ in 0..8 {
            crc = (crc << 1) ^ ((crc >> 31) * 0x04c1_1db7);
        }
    }
    format!("{} {}", !crc, bytes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCAL: &str = "{receivers: {otlp: {protocols: {http: {}}}}, exporters: {otlp_http: {endpoint: 'https://b', headers: {key: literal}}},
        service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp_http]}}}}";

    fn local(build: Option<&str>) -> LocalFiles {
        let config = proto::yaml::parse(LOCAL).unwrap();
        LocalFiles {
            config: Ok(config.as_map().unwrap().clone()),
            checksum: String::new(),
            build: build.map(|it| proto::yaml::parse(it).unwrap()),
        }
    }

    fn args(release: &str) -> SupervisorArgs {
        SupervisorArgs::new(
            release.parse().unwrap(),
            "ws://127.0.0.1:4320/v1/opamp".into(),
        )
    }

    fn masked() -> api::MaskConfigResponse {
        let config = LOCAL
            .replace("[otlp], ", "[otlp], processors: [transform/a], ")
            .replacen(
                '{',
                "{processors: {transform/a: {log_statements: ['$$1']}}, ",
                1,
            );
        api::MaskConfigResponse {
            config,
            overlays: vec![Default::default()],
        }
    }

    #[test]
    fn the_layer_has_masking_queues_and_whole_pipelines_but_no_local_setting() {
        let layer = local(None)
            .layer(&args("0.158"), &masked())
            .unwrap()
            .unwrap();
        assert_eq!(layer.entries().next().unwrap(), CLEAR_PIPELINES);
        assert!(!layer.settings.contains("literal") && !layer.settings.contains('$'));

        let added: serde_json::Value = serde_json::from_str(&layer.settings).unwrap();
        assert_eq!(
            added["processors"]["transform/a"]["log_statements"][0],
            "$$1"
        );
        assert_eq!(
            added["exporters"]["otlp_http"]["sending_queue"]["storage"],
            durability::STORAGE
        );
        assert_eq!(
            added["extensions"][durability::STORAGE]["directory"],
            "${env:MUSTER_STORAGE_DIR}/queues"
        );
        assert_eq!(
            added["service"]["pipelines"]["logs"],
            serde_json::json!({"receivers": ["otlp"], "processors": ["transform/a"], "exporters": ["otlp_http"]})
        );
    }

    #[test]
    fn a_host_goes_without_queues_that_it_cannot_run_but_never_without_masking() {
        let slim = local(Some("{processors: [{name: transform}]}"));
        let layer = slim.layer(&args("0.158"), &masked()).unwrap().unwrap();
        assert!(layer.masks && !layer.settings.contains(durability::STORAGE));
        let unchanged = api::MaskConfigResponse {
            config: LOCAL.into(),
            overlays: vec![],
        };
        assert!(slim.layer(&args("0.158"), &unchanged).unwrap().is_none());

        assert!(local(Some("{}")).layer(&args("0.158"), &masked()).is_err());
        assert!(local(None).layer(&args("0.157"), &masked()).is_err());
    }

    #[test]
    fn the_checksum_is_that_of_cksum() {
        assert_eq!(cksum(b""), "4294967295 0");
        assert_eq!(cksum(b"123456789"), "930766865 9");
    }
}
