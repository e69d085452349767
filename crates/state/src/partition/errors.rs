//! Hides known secrets in the errors of a report, before any of it is stored, audited or logged.

use otelconfig::add::secret::VALUE_BYTES_MAX;
use otelconfig::add::variables::Mask;
use proto::opamp::{AgentToServer, ComponentHealth};

use super::merge::{ERROR_BYTES_MAX, cut};
use super::supervisor::without_log_noise;

/// The message with its errors masked. `None` if it has no error, or there is no secret to hide.
pub(super) fn without_secrets(
    message: &AgentToServer,
    mask: impl FnOnce() -> Mask,
) -> Option<AgentToServer> {
    let mask = has_errors(message).then(mask).filter(|it| !it.is_empty())?;
    let mut message = message.clone();
    for error in errors(&mut message) {
        // Longer than what is stored, so that the final cut does not leave the start of a secret.
        *error = cut(&without_log_noise(error), ERROR_BYTES_MAX + VALUE_BYTES_MAX);
        mask.hide_in_text(error);
    }
    Some(message)
}

/// A collector's own statuses, such as `StatusOK`, come with most reports and need no mask.
fn is_free_text(status: &str) -> bool {
    let word = status.strip_prefix("Status");
    !status.is_empty() && !word.is_some_and(|it| it.bytes().all(|it| it.is_ascii_alphabetic()))
}

fn has_errors(message: &AgentToServer) -> bool {
    fn has_error(health: &ComponentHealth) -> bool {
        !health.last_error.is_empty()
            || is_free_text(&health.status)
            || health.component_health_map.values().any(has_error)
    }
    let status = message.remote_config_status.as_ref();
    status.is_some_and(|it| !it.error_message.is_empty())
        || message.health.as_ref().is_some_and(has_error)
        || message.package_statuses.is_some()
}

fn errors(message: &mut AgentToServer) -> Vec<&mut String> {
    let status = message.remote_config_status.iter_mut();
    let mut all: Vec<_> = status.map(|it| &mut it.error_message).collect();
    if let Some(statuses) = &mut message.package_statuses {
        all.push(&mut statuses.error_message);
        all.extend(
            statuses
                .packages
                .values_mut()
                .map(|it| &mut it.error_message),
        );
    }
    let mut unvisited = Vec::from_iter(&mut message.health);
    while let Some(health) = unvisited.pop() {
        all.push(&mut health.last_error);
        all.extend(Some(&mut health.status).filter(|it| is_free_text(it)));
        unvisited.extend(health.component_health_map.values_mut());
    }
    all
}
