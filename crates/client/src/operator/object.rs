//! A stored object that has a manifest, as `muster edit` and `muster export` name it.

use std::str::FromStr;

use proto::api::{self, get_manifest_request};
use state::control::BUDGET_KEY;

use crate::exit::Failure;
use crate::operator::client::{Client, Families};
use crate::render::text::clean;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Kind {
    Budget,
    Plan,
    Policy,
    Overlay,
    Family,
    Tenant,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{}/{}", kind.name(), clean(name))]
pub struct Object {
    pub kind: Kind,
    pub name: String,
}

impl Kind {
    pub fn name(self) -> &'static str {
        self.into()
    }

    pub fn has_revisions(self) -> bool {
        matches!(self, Kind::Family | Kind::Overlay)
    }

    pub fn named(self, name: impl Into<String>) -> Object {
        let name = name.into();
        Object { kind: self, name }
    }
}

impl Object {
    pub fn budget() -> Self {
        Kind::Budget.named(BUDGET_KEY)
    }

    /// How `ApplyRequest`, `muster rollout` and `muster preview` name it.
    pub fn key(&self) -> String {
        match self.kind {
            Kind::Family => self.name.clone(),
            Kind::Budget => Kind::Budget.name().to_owned(),
            kind => format!("{}/{}", kind.name(), self.name),
        }
    }

    /// Never a path, whatever the name contains.
    pub fn file_name(&self) -> String {
        let name = self.name.replace('%', "%25").replace('/', "%2F");
        format!("{}-{name}.yaml", self.kind.name())
    }

    /// `revision` 0 is the base of an edit. `verb` completes the error message "cannot …".
    pub async fn read(
        &self,
        verb: &str,
        revision: u64,
        client: &Client,
    ) -> Result<api::GetManifestResponse, Failure> {
        use get_manifest_request::Object::*;
        let name = self.name.clone();
        let object = Some(match self.kind {
            Kind::Budget => Budget(true),
            Kind::Plan => Plan(name),
            Kind::Policy => Policy(name),
            Kind::Overlay => Overlay(name),
            Kind::Family => Family(name),
            Kind::Tenant => Tenant(name),
        });
        let action = match self.kind {
            Kind::Budget => format!("{verb} the budget"),
            kind => format!("{verb} {} {}", kind.name(), clean(&self.name)),
        };
        let request = api::GetManifestRequest { object, revision };
        client.call(&action, Families::get_manifest, &request).await
    }
}

impl FromStr for Object {
    type Err = String;

    /// A name without a kind is a family's, as in other commands.
    fn from_str(text: &str) -> Result<Self, String> {
        let (kind, name) = match text.split_once('/') {
            Some(parts) => parts,
            None if text == "budget" => return Ok(Object::budget()),
            None => ("family", text),
        };
        let kind = match kind.to_ascii_lowercase().as_str() {
            "budget" if name == BUDGET_KEY => Some(Kind::Budget),
            "plan" | "plans" => Some(Kind::Plan),
            "policy" | "policies" => Some(Kind::Policy),
            "overlay" | "overlays" => Some(Kind::Overlay),
            "family" | "families" => Some(Kind::Family),
            "tenant" | "tenants" => Some(Kind::Tenant),
            _ => None,
        };
        let kind = kind.filter(|_| !name.is_empty() && !name.contains('/'));
        kind.map(|kind| kind.named(name)).ok_or_else(|| {
            "use family/NAME, tenant/NAME, overlay/NAME, plan/NAME, policy/NAME or budget"
                .to_owned()
        })
    }
}
