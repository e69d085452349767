//! The collector binaries of this server: which of them stand for a role, and how many run at once.
//!
//! A node runs two collectors at a time for tests, and caches the results by binary, processors, pipelines and tests.

mod leak_tests;
mod readiness;
mod runs;
mod samples;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::SystemTime;

use leaktest::Collector;
use otelconfig::family::ConfigMap;
use primitives::memo::Memo;
use primitives::selector::Version;
use tokio::sync::{Mutex, Semaphore};

pub use leak_tests::Tester;
pub use leaktest::Verdict;
pub use readiness::Check;
pub use runs::limit_runs;

/// The size of each cache of results, which is room for some ten thousand passed tests.
const CACHED_BYTES_MAX: usize = 4 << 20;

/// Collectors at once: each takes a core and some 100 MiB for seconds.
const RUNS_MAX: usize = 2;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{}", path.display())]
pub struct Binary {
    /// As agents report it in `service.name`. `None` stands for every distribution without a binary of its own.
    pub distribution: Option<String>,
    pub path: PathBuf,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "`{0}` names no collector: use PATH, or DISTRIBUTION=PATH as in otelcol-contrib=/usr/bin/otelcol-contrib"
)]
pub struct NotBinary(String);

/// A file's size and time of modification, which show when a binary was replaced.
type Stamp = (u64, SystemTime);

pub struct Otelcol {
    binaries: Vec<Binary>,
    /// Versions that the fleet may move to. They check only the roles that name their version.
    candidates: Vec<Binary>,
    turns: Semaphore,
    samples: Arc<Semaphore>,
    /// The versions and checksums that have been read.
    collectors: Mutex<BTreeMap<PathBuf, (Stamp, Collector)>>,
    readiness: readiness::Outcomes,
}

/// The binaries that can be started, with their versions, newest first.
pub struct Versions(pub Vec<(Version, Binary)>);

impl Otelcol {
    pub fn new(binaries: Vec<Binary>, candidates: Vec<Binary>) -> Self {
        if let Some(limit) = crate::memory::limit() {
            leaktest::limit_memory((limit / (RUNS_MAX + samples::SAMPLES_MAX)) as u64);
        }
        Otelcol {
            binaries,
            candidates,
            turns: Semaphore::new(RUNS_MAX),
            samples: Arc::new(Semaphore::new(samples::SAMPLES_MAX)),
            collectors: Mutex::default(),
            readiness: Memo::new(CACHED_BYTES_MAX),
        }
    }

    /// How many configs are being tried now. More wait for their turn.
    pub fn under_way(&self) -> usize {
        RUNS_MAX.saturating_sub(self.turns.available_permits())
    }

    pub fn is_empty(&self) -> bool {
        self.binaries.is_empty() && self.candidates.is_empty()
    }

    /// The binaries for agents of these distributions, without candidates.
    pub fn of(&self, reported: &BTreeSet<String>) -> Vec<&Binary> {
        standing_for(self.binaries.iter(), reported)
    }

    pub async fn versions(&self) -> Versions {
        let mut all = Vec::new();
        for binary in self.candidates.iter().chain(&self.binaries) {
            let collector = self.collector(&binary.path).await;
            let version = collector.ok().and_then(|it| it.version());
            all.extend(version.map(|version| (version, binary.clone())));
        }
        all.sort_by(|(one, _), (other, _)| other.cmp(one));
        Versions(all)
    }

    async fn collector(&self, path: &Path) -> std::io::Result<Collector> {
        let metadata = std::fs::metadata(path)?;
        let stamp = (metadata.len(), metadata.modified()?);
        let mut known = self.collectors.lock().await;
        if let Some((_, collector)) = known.get(path).filter(|(at, _)| *at == stamp) {
            return Ok(collector.clone());
        }
        let collector = Collector::open(path).await?;
        known.insert(path.to_owned(), (stamp, collector.clone()));
        Ok(collector)
    }

    pub async fn validate(
        &self,
        binary: &Binary,
        config: &ConfigMap,
        feature_gates: &[String],
    ) -> Verdict {
        if let Err(why) = runs::charge() {
            return Verdict::NotValidated(why);
        }
        let _turn = self.turn().await;
        leaktest::validate(&binary.path, config, feature_gates).await
    }
}

impl Versions {
    /// The binaries of one version for agents of these distributions.
    pub fn of(&self, version: &Version, reported: &BTreeSet<String>) -> Vec<&Binary> {
        let same = self.0.iter().filter(|(it, _)| it == version);
        standing_for(same.map(|(_, binary)| binary), reported)
    }
}

/// Each distribution's own binaries, and those without a name if any distribution has none.
fn standing_for<'b>(
    all: impl Iterator<Item = &'b Binary> + Clone,
    reported: &BTreeSet<String>,
) -> Vec<&'b Binary> {
    let has_own = |name| all.clone().any(|it| it.distribution.as_ref() == Some(name));
    let needs_default = reported.is_empty() || !reported.iter().all(has_own);
    let stands = |it: &&Binary| match &it.distribution {
        Some(name) => reported.contains(name),
        None => needs_default,
    };
    let mut found: Vec<_> = all.filter(stands).collect();
    found.sort_by_key(|it| (it.distribution.is_none(), &it.distribution));
    found
}

impl FromStr for Binary {
    type Err = NotBinary;

    /// The text before a `=` is a distribution, unless it has a slash.
    fn from_str(text: &str) -> Result<Self, NotBinary> {
        let (distribution, path) = match text.split_once('=') {
            Some((name, path)) if !name.contains('/') => (Some(name.to_owned()), path),
            _ => (None, text),
        };
        // It runs in another directory.
        let path = std::path::absolute(path).map_err(|_| NotBinary(text.to_owned()))?;
        if distribution.as_deref() == Some("") {
            return Err(NotBinary(text.to_owned()));
        }
        Ok(Binary { distribution, path })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binary_may_name_its_distribution() {
        let binary = |text: &str| text.parse::<Binary>();
        let named = binary("otelcol-contrib=/usr/bin/otelcol-contrib").unwrap();
        assert_eq!(named.distribution.as_deref(), Some("otelcol-contrib"));
        assert_eq!(named.path, Path::new("/usr/bin/otelcol-contrib"));
        let plain = binary("/opt/a=b/otelcol").unwrap();
        assert_eq!(
            (plain.distribution, plain.path),
            (None, PathBuf::from("/opt/a=b/otelcol"))
        );
        assert!(binary("").is_err() && binary("=/x").is_err() && binary("a=").is_err());
    }

    #[test]
    fn each_distribution_has_its_own_binary_or_the_one_without_a_name() {
        let binaries = ["a=/a", "a=/a2", "b=/b", "/rest"];
        let binaries = binaries.iter().map(|b| b.parse().unwrap()).collect();
        let otelcol = Otelcol::new(binaries, vec!["/next".parse().unwrap()]);
        let of = |names: &[&str]| {
            let names = names.iter().map(|name| (*name).to_owned()).collect();
            let of = otelcol.of(&names).into_iter();
            of.map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(of(&["a"]), ["/a", "/a2"]);
        assert_eq!(of(&["a", "b"]), ["/a", "/a2", "/b"]);
        assert_eq!(of(&["b", "c"]), ["/b", "/rest"]);
        assert_eq!(of(&[]), ["/rest"]);
    }
}
