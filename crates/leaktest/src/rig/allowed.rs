//! The components that a leak test runs.

/// The settings of a processor that is self-contained and passes each record on at once. `None` for other processors.
///
/// None of these settings names a file, an address or an extension. They are listed so that a setting which a later
/// release adds does not run until someone has checked it. Samplers and aggregators are left out because they could
/// drop or hold the one record that shows a leak.
pub fn settings(processor: &str) -> Option<&'static str> {
    Some(match processor {
        "attributes" => "actions include exclude",
        "filter" => {
            "error_mode spans logs metrics traces profiles log_conditions metric_conditions trace_conditions \
             profile_conditions"
        }
        "groupbyattrs" => "keys",
        "metricstransform" | "metrics_transform" => "transforms",
        "redaction" => {
            "allow_all_keys allowed_keys allowed_values blocked_key_patterns blocked_values db_sanitizer hash_function \
             hmac_key ignored_keys ignored_key_patterns masking_string redact_all_types summary url_sanitizer"
        }
        "resource" => "attributes",
        "sensitive_data" => "action matcher_version patterns custom_patterns keys allow hash",
        "span" => "name status include exclude",
        "transform" => {
            "error_mode flatten flatten_data log_statements metric_statements trace_statements profile_statements"
        }
        _ => return None,
    })
}

/// Whether the setting only regroups records. It needs a feature gate, so a test leaves it out.
pub fn only_regroups(setting: &str) -> bool {
    matches!(setting, "flatten" | "flatten_data")
}
