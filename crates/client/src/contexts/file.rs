//! The file that stores the contexts.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{DirBuilder, File};
use std::io::{ErrorKind, Read};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::exit::{Code, Failure};
use crate::render::text::clean;

const BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Contexts {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    #[serde(default)]
    pub contexts: BTreeMap<String, Context>,
}

/// It has no field for a token, so the file never holds one.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Context {
    pub server: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_command: Option<String>,
}

impl Context {
    pub fn is_for(&self, server: &str) -> bool {
        self.server.trim_end_matches('/') == server.trim_end_matches('/')
    }
}

impl Contexts {
    pub fn get(&self, name: &str) -> Result<&Context, Failure> {
        self.contexts.get(name).ok_or_else(|| unknown(name))
    }
}

pub fn unknown(name: &str) -> Failure {
    let what = format!("there is no context `{}`", clean(name));
    Failure::new(Code::NotFound, what).hint("list them: muster context list")
}

/// The value of an environment variable, unless it is empty.
pub fn path_variable(name: &str) -> Option<PathBuf> {
    let value = std::env::var_os(name).filter(|value| !value.is_empty());
    value.map(PathBuf::from)
}

/// Where the CLI keeps contexts and sign-ins. `None` without a home directory.
pub fn config_directory() -> Option<PathBuf> {
    let home = || path_variable("HOME").map(|home| home.join(".config"));
    let base = path_variable("XDG_CONFIG_HOME").or_else(home)?;
    Some(base.join("muster"))
}

fn path() -> Option<PathBuf> {
    path_variable("MUSTER_CONTEXTS_FILE")
        .or_else(|| Some(config_directory()?.join("contexts.yaml")))
}

/// A missing file has no contexts. Relative paths in it are resolved against its directory.
pub fn read() -> Result<Contexts, Failure> {
    let Some(path) = path() else {
        return Ok(Contexts::default());
    };
    let mut contexts = read_at(&path)?;
    for context in contexts.contexts.values_mut() {
        let files = [&mut context.ca_file, &mut context.token_file];
        for file in files.into_iter().flatten() {
            *file = directory(&path).join(&*file);
        }
    }
    Ok(contexts)
}

fn read_at(path: &Path) -> Result<Contexts, Failure> {
    let unreadable = |why: &dyn Display| failed("read", path, why);
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Contexts::default());
        }
        Err(error) => return Err(unreadable(&error)),
    };
    let metadata = file.metadata().map_err(|error| unreadable(&error))?;
    // Write access would let another user set the token command, or send the token to another server.
    if metadata.is_file() && metadata.permissions().mode() & 0o022 != 0 {
        return Err(unreadable(&"other users can write to it")
            .hint("check its content, then set its mode to 600 with chmod"));
    }
    let mut bytes = Vec::new();
    let read = file.take(BYTES_MAX + 1).read_to_end(&mut bytes);
    if read.map_err(|error| unreadable(&error))? as u64 > BYTES_MAX {
        return Err(unreadable(&"it is larger than 1 MiB"));
    }
    let text = proto::text::decode(&bytes).map_err(|error| unreadable(&error))?;
    let text = text.trim_start_matches('\u{feff}');
    // For syntax errors, this parser's messages are meant for users and serde's for programmers.
    proto::yaml::parse(text).map_err(|error| unreadable(&error))?;
    let parsed =
        serde_saphyr::from_str_with_options::<Option<Contexts>>(text, proto::yaml::limits());
    parsed.map(Option::unwrap_or_default).map_err(|error| {
        // The further lines quote the file, which may hold a token that was pasted by mistake.
        let error = error.to_string();
        let line = error.lines().next().unwrap_or_default();
        unreadable(&line.trim_start_matches("error: "))
    })
}

/// Changes the file atomically. Concurrent commands take turns, so none loses another's change.
pub fn update<T>(change: impl FnOnce(&mut Contexts) -> Result<T, Failure>) -> Result<T, Failure> {
    let path = path().ok_or_else(|| {
        Failure::usage("there is no directory for contexts")
            .hint("set HOME, XDG_CONFIG_HOME or MUSTER_CONTEXTS_FILE")
    })?;
    // Replaces the target of a symlink, and keeps the link.
    let path = path.canonicalize().unwrap_or(path);
    let unwritable = |why: &dyn Display| failed("write", &path, why);
    if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return Err(unwritable(&"it is not a regular file"));
    }
    let _lock = lock(&path).map_err(|error| unwritable(&error))?;
    let mut contexts = read_at(&path)?;
    let outcome = change(&mut contexts)?;
    let text = serde_saphyr::to_string(&contexts).map_err(|error| unwritable(&error))?;
    if text.len() as u64 > BYTES_MAX {
        return Err(unwritable(&"it would be larger than 1 MiB"));
    }
    replace(&path, &text).map_err(|error| unwritable(&error))?;
    Ok(outcome)
}

fn lock(path: &Path) -> std::io::Result<File> {
    let mut builder = DirBuilder::new();
    builder
        .recursive(true)
        .mode(0o700)
        .create(directory(path))?;
    let file = File::create(path.with_added_extension("lock"))?;
    file.lock().map(|()| file)
}

/// The new file has mode 0600.
fn replace(path: &Path, text: &str) -> std::io::Result<()> {
    let file = tempfile::NamedTempFile::new_in(directory(path))?;
    std::fs::write(&file, text)?;
    Ok(file.persist(path).map(drop)?)
}

fn directory(path: &Path) -> &Path {
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

fn failed(verb: &str, path: &Path, why: &dyn Display) -> Failure {
    let path = path.display();
    Failure::usage(clean(&format!(
        "cannot {verb} the contexts file {path}: {why}"
    )))
}
