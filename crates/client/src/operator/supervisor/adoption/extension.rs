//! `--for extension`: the settings with which a collector reports to Muster by itself.

use formats::config_file::{ConfigFile, Form};
use formats::patch;
use formats::reporting::UID_VARIABLE;
use otelconfig::value::Value;

use super::super::SupervisorArgs;
use crate::exit::Failure;
use crate::output::notice;

/// A collector refuses a resource that mixes the two forms.
pub(super) const OTHER_FORM: &str = "
# If your service.telemetry.resource has the list `attributes`, the `resource` below would stop the collector.
# Pass your file with -f, or add {name: service.instance.id, value: ...} to that list instead.";

/// The settings alone, or the whole file with them.
pub(super) fn text(args: &SupervisorArgs, file: Option<ConfigFile>) -> Result<String, Failure> {
    let reporting = args.reporting();
    let uid = format!(
        "Set {UID_VARIABLE} to a UUID that only this collector has: the output of uuidgen, or a pod's metadata.uid."
    );
    let Some(file) = file else {
        let comment = format!(
            "# Merge this into the collector's config. Keep the entries that `service.extensions` and `readers` already have.\n# {uid}{OTHER_FORM}"
        );
        let settings = reporting.settings(&Value::Null).map_err(Failure::usage)?;
        return Ok(patch::printed(&comment, settings));
    };

    if matches!(file.form(), Form::Helm { .. }) {
        return Err(Failure::usage("the file has Helm values").hint("use --for helm --report-only"));
    }
    let config = reporting.added_to(file.config()).map_err(Failure::usage)?;
    notice(uid);
    file.with(config).map_err(Failure::usage)
}
