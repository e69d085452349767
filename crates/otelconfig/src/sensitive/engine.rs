//! Which engine a family gets, and what each engine cannot do.
//!
//! A stored overlay has the config of both. Its *form* for one engine is an overlay with only that one's config and tests.

use std::borrow::Cow;

use super::{DEFAULT_RELEASE, FIRST_WITH_STRINGIFY, Sensitive, native};
use crate::overlay::{Overlay, glob_matches};
use primitives::selector::Version;

/// Each one is a pipeline for each signal, and is tried on every record.
const STOCK_PATTERNS_MAX: usize = 12;

impl Sensitive {
    /// Whether every family gets the native engine.
    pub fn is_native(&self) -> bool {
        self.rules.native.iter().any(|it| it == "*")
    }

    pub fn is_native_in(&self, family: &str) -> bool {
        let mut globs = self.rules.native.iter();
        globs.any(|it| glob_matches(it.as_bytes(), family.as_bytes()))
    }

    /// What the stock engine cannot do at all, as a list in words.
    pub fn needs_native(&self, oldest: &Version) -> Option<String> {
        let lacking = self
            .patterns
            .iter()
            .filter(|it| it.regex.is_empty() && it.built_in().is_none());
        let mut all = Vec::from_iter(lacking.map(|it| format!("`{}`", it.name)));
        if self.masks && !self.rules.hashed.is_empty() {
            all.push("`hash`".to_owned());
        }
        if self.patterns.len() > STOCK_PATTERNS_MAX {
            all.push(format!("more than {STOCK_PATTERNS_MAX} patterns"));
        }
        let first @ (major, minor) = FIRST_WITH_STRINGIFY;
        if self.masks && !self.rules.keys.is_empty() && oldest.release() < first {
            all.push(format!("`keys` with a minVersion before {major}.{minor}"));
        }
        (!all.is_empty()).then(|| all.join(", "))
    }

    fn unseen(&self, fields: &str) -> String {
        let verb = if self.masks {
            "neither masked nor counted"
        } else {
            "not counted"
        };
        format!("{fields}, and spellings that the patterns do not find are {verb}")
    }

    /// Whether it has a pattern that finds more in URLs and forms than it did in 0.5.0.
    fn reads_forms(&self) -> bool {
        self.has_built_in("card") || self.has_built_in("token")
    }

    fn native_limits(&self) -> String {
        let mut text = self.unseen("profiles, entity references");
        if self.reads_forms() {
            text += "; matchers before version 3 miss form-encoded cards and tokens in URLs";
        }
        if self.has_wide_ip() {
            return text;
        }
        if self.has_ip_alone() {
            text += "; `ip` leaves private addresses, which `private-ip` finds";
        }
        if self.has_built_in(native::IP) || self.has_built_in(native::PRIVATE_IP) {
            text +=
                "; IP addresses stay in attributes that name a server, such as service.instance.id";
        }
        text
    }

    fn stock_limits(&self, oldest: &Version) -> String {
        let (rules, release) = (&self.rules, oldest.release());
        let exemplars = if release < DEFAULT_RELEASE {
            ", exemplars"
        } else {
            ""
        };
        let mut text = self.unseen(&format!("span links, bytes values, profiles{exemplars}"));
        if release < DEFAULT_RELEASE {
            text += "; older collectors, such as 0.146, also miss a resource's schema URL";
        }
        if self.masks && release < FIRST_WITH_STRINGIFY {
            text += "; counted but not masked: the third and later matching numbers of one set of attributes";
        }
        if !rules.keys.is_empty() {
            text += "; rules for keys miss arrays and objects within JSON text or a nested map";
        }
        if !rules.allowed_keys.is_empty() {
            text += "; allowed keys fully protect only attributes and the entries of a map body";
        }
        if !rules.allowed_values.is_empty() {
            text += "; allowed values apply only to built-in patterns";
        }
        text
    }
}

impl Overlay {
    /// Its form for the family's engine. The error says what that engine cannot do.
    pub fn for_family(&self, family: &str) -> Result<Cow<'_, Overlay>, String> {
        match (&self.sensitive, &self.min_version) {
            (Some(it), _) if it.is_native_in(family) => Ok(Cow::Owned(self.native_form())),
            (Some(it), Some(oldest)) if self.config.is_empty() => {
                Err(it.needs_native(oldest).unwrap_or_default())
            }
            _ => Ok(Cow::Borrowed(self)),
        }
    }

    /// Its form for the family's agents whose build has the native engine, if that differs from [`Self::for_family`].
    pub fn for_native_builds(&self, _family: &str) -> Option<Cow<'_, Overlay>> {
        None
    }

    /// One for each engine that a family can get, the stock engine first.
    pub fn forms(&self) -> Vec<Overlay> {
        if self
            .sensitive
            .as_ref()
            .is_none_or(|it| it.rules.native.is_empty())
        {
            return vec![self.clone()];
        }
        let stock = (!self.config.is_empty()).then(|| self.stock_form());
        stock.into_iter().chain([self.native_form()]).collect()
    }

    fn stock_form(&self) -> Overlay {
        let mut form = self.clone();
        if let Some(sensitive) = &mut form.sensitive {
            sensitive.rules.native.clear();
            sensitive.native_config.clear();
        }
        form
    }

    fn native_form(&self) -> Overlay {
        let mut form = self.clone();
        if let Some(sensitive) = &mut form.sensitive {
            sensitive.rules.native = vec!["*".to_owned()];
            sensitive.sample_percent = 100;
            form.config.clone_from(&sensitive.native_config);
            for insertion in &mut form.insert {
                insertion.id = native::masking_id(&form.name, sensitive.counter);
            }
            for test in form.tests.iter_mut().take(sensitive.generated_tests) {
                test.except.clear();
            }
            // A custom build can report any version. The component check decides.
            form.min_version = None;
        }
        form
    }

    /// Why to refresh it, given that an earlier release generated it.
    pub fn reason_to_refresh(&self) -> &'static str {
        // The stock engine has counted unreadable records since 0.4.0.
        if !self.config.is_empty() && !self.config.contains(".unreadable") {
            "an earlier release generated this overlay's config, which can use 80 times the collector's CPU on \
             ordinary logs, miss an address after a URL with a port, and turn other attributes into strings"
        } else if self.sensitive.as_ref().is_some_and(Sensitive::has_wide_ip) {
            "this overlay has the `ip` pattern of an earlier release, which merges the series of scraped targets; \
             today's leaves private addresses, unless you add `private-ip`"
        } else if self.sensitive.as_ref().is_some_and(Sensitive::reads_forms) {
            "an earlier release generated this overlay's config, which misses form-encoded cards and tokens in URLs"
        } else {
            "an earlier release generated this overlay's config, which costs the stock engine more CPU on long numbers, \
             and hides the version of the native engine's matchers"
        }
    }

    /// What a generated overlay allows or cannot reach, for previews, reports and certificates. `None` for one that was
    /// written by hand.
    pub fn limits(&self) -> Option<String> {
        let (sensitive, oldest) = (self.sensitive.as_ref()?, self.min_version.as_ref()?);
        let (rules, stock) = (&sensitive.rules, sensitive.stock_limits(oldest));
        let native = sensitive.native_limits();
        let mut text = match (self.config.is_empty(), rules.native.is_empty()) {
            (true, _) => native,
            (_, true) => stock,
            _ => format!("in families with the native engine, {native}; in any others, {stock}"),
        };
        for (what, all) in [
            ("keys", &rules.allowed_keys),
            ("values", &rules.allowed_values),
        ] {
            if !all.is_empty() {
                text += &format!("; allowed {what}: {}", all.join(", "));
            }
        }
        Some(text)
    }
}

#[cfg(test)]
mod tests;
