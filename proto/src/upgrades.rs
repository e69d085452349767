//! What the server and the client both compute for an upgrade report.

use primitives::selector::Version;

use crate::api::{RoleReadiness, StableConfig, UpgradeReadiness};

impl UpgradeReadiness {
    /// `None` if the report has no such role, or has it in another revision.
    pub fn role_of(&mut self, config: &StableConfig) -> Option<&mut RoleReadiness> {
        let wanted = (&config.family, &config.role, config.revision);
        let mut roles = self.roles.iter_mut();
        roles.find(|it| (&it.family, &it.role, it.revision) == wanted)
    }

    /// Sets the version, and counts each role's agents that are behind it.
    pub fn compare_with(&mut self, version: Option<&Version>) {
        self.version = version.map(Version::to_string).unwrap_or_default();
        for role in self.roles.iter_mut().filter(|role| !role.bridge) {
            let is_older = |text| Version::parse(text).is_some_and(|it| Some(&it) < version);
            let older = role.versions.iter().filter(|it| is_older(&it.version));
            role.behind = older.map(|it| it.agents).sum();
        }
    }
}
