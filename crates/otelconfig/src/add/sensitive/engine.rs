//! Which engine an agent gets, and what each engine cannot do.
//!
//! A stored overlay has the config of both. Its *form* for one engine is an overlay with only that one's config and tests.

use std::borrow::Cow;

use super::{DEFAULT_RELEASE, FIRST_WITH_STRINGIFY, Sensitive, credentials, native};
use crate::add::overlay::{Overlay, glob_matches};
use primitives::selector::Version;

/// Each one is a pipeline for each signal, and is tried on every record.
const STOCK_PATTERNS_MAX: usize = 12;

/// The glob that `native: false` is stored as. No family has an empty name.
pub const NO_FAMILY: &str = "";

/// The engines that some agents run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Engines {
    pub stock: bool,
    pub native: bool,
}

impl Sensitive {
    /// Whether each agent's build decides its engine, because `native` does not.
    pub fn goes_by_build(&self) -> bool {
        self.rules.native.is_empty()
    }

    /// Whether every family gets the stock engine.
    pub fn is_stock(&self) -> bool {
        self.rules.native == [NO_FAMILY]
    }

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
            .filter(|it| it.regex.is_empty() && it.built_in().is_none() && !it.is_credentials());
        let mut all = Vec::from_iter(lacking.map(|it| format!("`{}`", it.name)));
        if self.masks && !self.rules.hashed.is_empty() {
            all.push("`hash`".to_owned());
        }
        if self.patterns.len() > STOCK_PATTERNS_MAX {
            all.push(format!("more than {STOCK_PATTERNS_MAX} patterns"));
        }
        let first @ (major, minor) = FIRST_WITH_STRINGIFY;
        if self.masks && self.masked_names().is_some() && oldest.release() < first {
            all.push(format!(
                "`keys` or `credentials` with a minVersion before {major}.{minor}"
            ));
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

    fn native_limits(&self) -> String {
        let mut text = self.unseen("profiles, entity references");
        // An agent with older matchers than the overlay names is exposed, so those are no limit of a protected one.
        if self.oldest_matchers == 0 || self.has_wide_ip() {
            text += "; matchers before version 5 miss values next to the escapes of web servers, log daemons and some JSON encoders";
            if self.has_built_in("token") {
                text += "; matchers before version 4 miss tokens that only the name of an attribute or a JSON field gives away";
            }
        }
        if self.has_wide_ip() && (self.has_built_in("card") || self.has_built_in("token")) {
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
        text += r"; so are values and key names next to an escape such as \x22, #012, &quot;, \u0022, \@ or a doubled quote";
        if release < DEFAULT_RELEASE {
            text += "; older collectors, such as 0.146, also miss a resource's schema URL";
        }
        if self.masks && release < FIRST_WITH_STRINGIFY {
            text += "; counted but not masked: the third and later matching numbers of one set of attributes";
        }
        if self.masked_names().is_some() {
            text += "; rules for keys miss arrays and objects within JSON text or a nested map, and most printed objects";
        }
        if self.has_built_in(credentials::NAME) {
            text += "; `credentials` knows fewer vendors' keys";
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
    /// The form that every agent of the family must be able to run. The error says what the stock engine cannot do, if
    /// `native` gives the family that engine.
    pub fn for_family(&self, family: &str) -> Result<Cow<'_, Overlay>, String> {
        match (&self.sensitive, &self.min_version) {
            (Some(it), _) if it.is_native_in(family) => Ok(Cow::Owned(self.native_form())),
            (Some(it), Some(oldest)) if self.config.is_empty() => match it.goes_by_build() {
                true => Ok(Cow::Owned(self.native_form())),
                false => Err(it.needs_native(oldest).unwrap_or_default()),
            },
            _ => Ok(Cow::Borrowed(self)),
        }
    }

    /// The form that replaces that of [`Self::for_family`] on agents whose build has Muster's processor, if one does.
    pub fn for_native_builds(&self, _family: &str) -> Option<Cow<'_, Overlay>> {
        self.has_choice().then(|| Cow::Owned(self.native_form()))
    }

    /// Whether it has both engines, and leaves the choice to each agent's build.
    pub fn has_choice(&self) -> bool {
        let has_native = |it: &Sensitive| it.goes_by_build() && !it.native_config.is_empty();
        !self.config.is_empty() && self.sensitive.as_ref().is_some_and(has_native)
    }

    /// The engines of a family with this many agents, of which `able` have Muster's processor.
    pub fn engines(&self, family: &str, agents: u64, able: u64) -> Engines {
        let is_native = |it: &Sensitive| it.is_native_in(family) || self.config.is_empty();
        let is_native = self.sensitive.as_ref().is_some_and(is_native);
        let chosen = if self.has_choice() { able } else { 0 };
        Engines {
            stock: !is_native && (chosen == 0 || chosen < agents),
            native: is_native || chosen > 0,
        }
    }

    /// One for each engine that an agent can get, the stock engine first.
    pub fn forms(&self) -> Vec<Overlay> {
        if (self.sensitive.as_ref()).is_none_or(|it| it.native_config.is_empty()) {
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
        } else if (self.sensitive.as_ref()).is_some_and(|it| it.has_built_in("token")) {
            "an earlier release generated this overlay's config, which misses tokens in JSON fields and attributes"
        } else {
            "an earlier release generated this overlay's config, and today's finds more or costs the collector less CPU"
        }
    }

    /// What a generated overlay allows or cannot reach, for previews, reports and certificates. `None` for one that was
    /// written by hand. If no engine is known to run, it describes each that could.
    pub fn limits(&self, running: Engines) -> Option<String> {
        let (sensitive, oldest) = (self.sensitive.as_ref()?, self.min_version.as_ref()?);
        let (rules, stock) = (&sensitive.rules, sensitive.stock_limits(oldest));
        let native = sensitive.native_limits();

        let has_stock = !self.config.is_empty();
        let has_native = !sensitive.native_config.is_empty();
        let mut text = match (running.stock && has_stock, running.native && has_native) {
            (true, false) => stock,
            (false, true) => native,
            _ if !has_native => stock,
            _ if !has_stock => native,
            _ => format!("with the native engine, {native}; with the stock engine, {stock}"),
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
