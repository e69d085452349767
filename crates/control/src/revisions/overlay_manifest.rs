//! An overlay's manifest as previews and certificates show it.

use partition::control::Documents;

/// The manifest of a version, for callers who may not read secrets. Empty for a removal.
pub fn redacted_manifest(documents: &Documents, name: &str, version: u64) -> String {
    let Some(mut manifest) = manifest::overlay_manifest(documents, name, version) else {
        return String::new();
    };
    // A generated config is no part of the manifest.
    if let manifest::Manifest::Overlay { spec, .. } = &mut manifest
        && spec.sensitive.is_none()
    {
        let parsed = proto::yaml::parse(&spec.config).unwrap_or_default();
        let redacted = otelconfig::read::redact::redact(&parsed);
        // Parsing drops comments, which can hold secrets too.
        if redacted != parsed || otelconfig::read::redact::redact_text(&spec.config) != spec.config
        {
            spec.config = proto::yaml::to_yaml(&redacted);
        }
    }
    manifest::inline(&manifest)
}
