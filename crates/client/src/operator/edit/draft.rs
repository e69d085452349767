//! The file that the user edits. It is deleted only by [`Draft::remove`], so it survives errors and signals.

use std::ffi::OsString;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::exit::{Code, Failure};
use crate::output::can_ask;
use crate::render::text::shell_quote;

pub struct Draft {
    directory: PathBuf,
    file_name: String,
    /// Comment lines above the manifest.
    header: String,
    original: String,
}

/// A shell command, to which the path is appended.
pub fn editor() -> Result<OsString, Failure> {
    let named = ["VISUAL", "EDITOR"]
        .into_iter()
        .filter_map(std::env::var_os);
    let mut editors = named.chain(can_ask().then(|| "vi".into()));
    editors.find(|editor| !editor.is_empty()).ok_or_else(|| {
        Failure::usage("there is no terminal, and neither VISUAL nor EDITOR is set")
            .hint("in a script, use `muster export` and `muster apply`")
    })
}

impl Draft {
    pub fn create(file_name: &str, header: String, manifest: &str) -> Result<Self, Failure> {
        let failed = |error| {
            Failure::new(
                Code::Failed,
                format!("cannot create a file to edit: {error}"),
            )
            .hint("set TMPDIR to a writable directory")
        };
        // The manifest can hold secrets, and so can the editor's swap files beside it.
        let directory = tempfile::Builder::new()
            .prefix("muster-edit-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir()
            .map_err(failed)?;
        let original = format!("{header}{manifest}");
        std::fs::write(directory.path().join(file_name), &original).map_err(failed)?;
        Ok(Draft {
            directory: directory.keep(),
            file_name: file_name.to_owned(),
            header,
            original,
        })
    }

    pub fn path(&self) -> PathBuf {
        self.directory.join(&self.file_name)
    }

    pub fn quoted_path(&self) -> String {
        quoted(&self.path())
    }

    /// Returns when the editor exits.
    pub async fn open(&self, editor: &OsString) -> Result<(), Failure> {
        let mut script = editor.clone();
        script.push(r#" "$@""#);
        let mut shell = tokio::process::Command::new("/bin/sh");
        shell.arg("-c").arg(script).arg("sh").arg(self.path());
        let why = match shell.status().await {
            Ok(status) if status.success() => return Ok(()),
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        let what = format!("the editor failed ({why}); nothing was stored");
        Err(Failure::new(Code::Failed, what).hint("the editor is $VISUAL, else $EDITOR, else vi"))
    }

    /// Whether the file is unchanged, or has nothing left but the header.
    pub fn is_cancelled(&self) -> bool {
        std::fs::read_to_string(self.path()).is_ok_and(|text| {
            let body = text.strip_prefix(&self.header).unwrap_or(&text);
            text == self.original || body.trim().is_empty()
        })
    }

    pub fn remove(&self) {
        // A leftover in the temporary directory is not worth failing a finished edit for.
        let _ = std::fs::remove_dir_all(&self.directory);
    }

    /// Says where the edit is.
    pub fn kept(&self) -> String {
        let path = self.quoted_path();
        format!(
            "Your edit is kept in {path}. To review and store it:\n  muster diff -f {path}\n  muster apply -f {path}"
        )
    }

    /// Saves the other two sides of a three-way merge, and says how to run it.
    pub fn merge_steps(&self, current: &str) -> String {
        let [base, theirs] = ["original", "current"].map(|name| self.directory.join(name));
        let written = std::fs::write(&base, &self.original)
            .and_then(|()| std::fs::write(&theirs, format!("{}{current}", self.header)));
        if written.is_err() {
            return self.kept();
        }
        let (path, base, theirs) = (self.quoted_path(), quoted(&base), quoted(&theirs));
        format!(
            "Your edit is kept in {path}. To merge the other change into it, and store both:\n  \
             git merge-file {path} {base} {theirs}\n  muster diff -f {path}\n  muster apply -f {path}"
        )
    }
}

fn quoted(path: &Path) -> String {
    shell_quote(&path.display().to_string())
}
