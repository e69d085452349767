//! The storage, persistent queues and file positions that durability adds to a config.
//!
//! They go into a config file of their own, [`FILE`]. Delivery hashes cover it, so an unchanged manifest keeps the file
//! of its stored revision until an operator refreshes it.

mod batching;
mod budget;
mod coupling;
mod edition;
mod exporters;
mod routing;
#[cfg(test)]
mod tests;
mod unprotected;

use crate::read::model::write::Additions;
use crate::read::model::{Component, Config, EXTENSIONS, Kind, Trait};
use crate::value::{Map, Value};

pub(crate) use batching::batches_in_queues;
pub(crate) use coupling::coupled;
pub use edition::{Edition, why_lossy, why_outdated};
pub(crate) use unprotected::unprotected;

/// It sorts after ordinary names and before the file of overlays, which builds on its lists of processors.
pub const FILE: &str = "~muster-durability.yaml";

/// The ID of the generated storage extension.
pub const STORAGE: &str = "file_storage/muster";

/// Older collectors cannot batch by bytes in every persistent queue.
pub const FIRST_RELEASE: (u64, u64) = (0, 130);

/// Begins a reference to the Supervisor's own storage, with or without a default. Muster's Supervisor config sets it.
const SUPERVISOR_STORAGE: &str = "${env:MUSTER_STORAGE_DIR";

/// A Supervisor has one collector, so this needs no subdirectory, and queues outlive a change of role or family.
pub const DEFAULT_DIRECTORY: &str = "${env:MUSTER_STORAGE_DIR}/queues";

/// Where a family's collectors keep their queues and file positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Durability {
    /// On the agent's host. It can contain references.
    pub directory: String,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("`{0}` is given by a reference or has the wrong type: write it out")]
    Opaque(&'static str),
    #[error("it gives extension {STORAGE} another directory: remove that setting")]
    OtherDirectory,
    #[error(
        "the queue of exporter {0} batches for the role, and would undo the add-on's batch limit or mix its metadata: give the add-on an exporter of its own"
    )]
    SharedQueue(String),
}

impl Default for Durability {
    fn default() -> Self {
        Durability {
            directory: DEFAULT_DIRECTORY.to_owned(),
        }
    }
}

impl Durability {
    /// Queues that could fill the Supervisor's volume stay within its budget.
    pub fn edition(&self) -> Edition {
        match self.directory.starts_with(SUPERVISOR_STORAGE) {
            true => Edition::Budgeted,
            false => Edition::Second,
        }
    }

    /// Each role has a subdirectory, because a collector locks its files and two roles may share a host.
    fn directory_of(&self, role: &str) -> String {
        if self.directory == DEFAULT_DIRECTORY {
            return self.directory.clone();
        }

        let separator = if self.directory.contains('\\') {
            '\\'
        } else {
            '/'
        };
        let parent = self.directory.trim_end_matches(['/', '\\']);
        format!("{parent}{separator}{role}")
    }

    /// The content of [`FILE`] for a role whose own files merge to `config`.
    pub fn generate(&self, role: &str, config: &Value) -> Result<Map, Error> {
        let mut additions = self.protect(role, config)?;
        batching::move_into_queues(&mut additions, |_, _| true);
        additions.wait_behind_routing();
        Ok(additions.added)
    }

    /// As [`Self::generate`], but `batch` processors stay, so that any add-on can share the role's queues.
    pub fn generate_unbatched(&self, role: &str, config: &Value) -> Result<Map, Error> {
        let mut additions = self.protect(role, config)?;
        additions.wait_behind_routing();
        Ok(additions.added)
    }

    fn protect<'c>(&self, role: &str, config: &'c Value) -> Result<Additions<'c>, Error> {
        let mut additions = Additions::new(config);
        additions.add_storage(self.directory_of(role).into())?;
        additions.protect_components(self.edition());
        Ok(additions)
    }

    /// The setting from which a role's [`FILE`] was generated, if its directory is below the Supervisor's storage.
    pub fn below_supervisor(role: &str, generated: &Value) -> Option<Durability> {
        let directory = text(generated, &["extensions", STORAGE, "directory"])?;
        let parent = match directory {
            DEFAULT_DIRECTORY => directory,
            _ => directory.strip_suffix(role)?.strip_suffix(['/', '\\'])?,
        };
        parent.starts_with(SUPERVISOR_STORAGE).then(|| Durability {
            directory: parent.to_owned(),
        })
    }
}

/// Whether a key of a config map names the generated file of the role, or of one of its add-ons.
pub fn is_file(key: &str) -> bool {
    key == FILE || crate::add::addon::File::Durability.is(key)
}

/// The settings for one add-on. `config` merges the role's files and the add-on's, and `of_role` is the role's [`FILE`].
pub fn for_addon(
    config: &Value,
    of_role: &Value,
    addon: &Value,
    edition: Edition,
) -> Result<Map, Error> {
    let unbatched = batching::must_not_batch(config, addon);
    if let Some(id) = unbatched
        .into_iter()
        .find(|id| batching::has_batch(of_role, id))
    {
        return Err(Error::SharedQueue(id.to_owned()));
    }
    let (mut additions, own) = (Additions::new(config), Config::of(addon));
    additions.protect_components(edition);
    // The role and other add-ons share the role's queues, so this one cannot make them batch.
    batching::move_into_queues(&mut additions, |pipeline, exporter| {
        own.pipeline(pipeline).is_some()
            && (own.settings(Kind::Exporter, exporter).is_some()
                || batching::has_batch(config, exporter))
    });
    additions.wait_behind_routing();
    Ok(additions.added)
}

/// The settings for receivers and exporters that were added to a config after its [`FILE`] was generated.
pub fn for_added_components(config: &Value, edition: Edition) -> Map {
    let mut additions = Additions::new(config);
    additions.protect_components(edition);
    // A role with an older file must keep its hash.
    if routing::waits(config) || crate::add::tenant::is_on(config) {
        additions.wait_behind_routing();
    }
    additions.added
}

/// Whether a merged config starts the generated storage.
pub fn is_on(config: &Value) -> bool {
    Config::of(config).extensions().contains(STORAGE)
}

/// Whether it is a receiver that remembers how far it has read, and takes a `storage` for that.
pub(crate) fn keeps_position(component: &Component<'_>) -> bool {
    let tracks_rows = || {
        let queries = component.settings.at(&["queries"]).and_then(Value::as_list);
        queries
            .into_iter()
            .flatten()
            .any(|it| text(it, &["tracking_column"]).is_some())
    };
    component.has(Trait::KeepsPosition) || component.is_one_of(&["sqlquery"]) && tracks_rows()
}

/// The ID of the extension that stores an exporter's queue. `None` if the queue is in memory or off.
pub fn queue_storage(exporter: &Value) -> Option<&str> {
    text(exporter, &["sending_queue", "storage"]).filter(|_| !is_off(exporter, "sending_queue"))
}

/// Collectors report a setting that has no value as null or as an empty string.
pub(crate) fn text<'v>(settings: &'v Value, path: &[&str]) -> Option<&'v str> {
    settings.at(path)?.as_str().filter(|it| !it.is_empty())
}

fn is_off(settings: &Value, feature: &str) -> bool {
    settings.at(&[feature, "enabled"]) == Some(&Value::Bool(false))
}

/// Whether a processor answers its sender before an exporter's queue has the records.
fn acknowledges_early(config: &Value, processor: &str) -> bool {
    Kind::Processor.has(processor, Trait::Buffers)
        && config.at(&["processors", processor, "wait_for_result"]) != Some(&Value::Bool(true))
}

impl Additions<'_> {
    fn add_storage(&mut self, directory: Value) -> Result<(), Error> {
        let path = ["extensions", STORAGE, "directory"];
        match self.config.at(&path) {
            _ if self.is_unset(&path) => self.set(&path, directory),
            Some(own) if *own == directory => {}
            Some(_) => return Err(Error::OtherDirectory),
            None => return Err(Error::Opaque("extensions")),
        }
        self.set_default(
            &["extensions", STORAGE, "create_directory"],
            Value::Bool(true),
        );
        // A Supervisor joins the files' lists, but `otelcol validate` takes the last, so the author's entries are repeated.
        let path = EXTENSIONS;
        let mut started = match self.config.at(&path) {
            Some(Value::List(own)) => own.clone(),
            _ if self.is_unset(&path) => vec![],
            _ => return Err(Error::Opaque("service.extensions")),
        };
        started.extend((!is_on(self.config)).then(|| STORAGE.into()));
        self.set(&path, Value::List(started));
        Ok(())
    }

    /// An exporter needs an endpoint, so one without settings is only declared here.
    fn is_local(&self, component: &Component<'_>) -> bool {
        let is_empty = |it: &Value| it.is_null() || it.as_map().is_some_and(Map::is_empty);
        let settings = self.config.at(&[component.kind.section(), component.id]);
        settings.is_none_or(|it| component.kind == Kind::Exporter && is_empty(it))
    }

    fn protect_components(&mut self, edition: Edition) {
        for component in Config::of(self.config).in_use() {
            // The settings of a component from a host's local file are unknown, so they could not be kept.
            if self.is_local(&component) {
                continue;
            }
            if keeps_position(&component) {
                self.protect_receiver(&component);
            } else if component.has(Trait::Queues) {
                self.protect_exporter(&component, edition);
            }
        }
    }

    fn protect_receiver(&mut self, receiver: &Component<'_>) {
        self.set_default(&["receivers", receiver.id, "storage"], STORAGE.into());
        // Without retries it would drop what a full queue refuses, and read on.
        if receiver.has(Trait::Retries) && !is_off(receiver.settings, "retry_on_failure") {
            let retry = |key| ["receivers", receiver.id, "retry_on_failure", key];
            self.set_default(&retry("enabled"), Value::Bool(true));
            self.set_default(&retry("max_elapsed_time"), "0s".into());
        }
    }
}
