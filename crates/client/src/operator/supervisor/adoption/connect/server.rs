//! What `muster connect` must know of the server before it writes a family.

use formats::import::next_precedence;
use itertools::Itertools;
use otelconfig::value::Value;
use primitives::digest::Digest;
use proto::api::{self, get_manifest_request::Object};

use crate::exit::{Code, Failure};
use crate::operator::client::{Client, Families, Overlays};
use crate::operator::login;

/// Whether the server has the release's family.
pub(super) enum Stored {
    Nothing { precedence: i64 },
    Family { is_active: bool },
}

impl Stored {
    /// `None` if no new family is needed.
    pub fn free_precedence(&self) -> Option<i64> {
        match self {
            Stored::Nothing { precedence } => Some(*precedence),
            Stored::Family { .. } => None,
        }
    }

    /// What the user must know about a family that this command leaves as it is.
    pub fn note(&self, name: &str) -> Option<String> {
        match self {
            Stored::Nothing { .. } => None,
            Stored::Family { is_active: true } => Some(format!(
                "family {name} is active, and stays as it is. Deploy the new file with your own"
            )),
            Stored::Family { .. } => Some(format!("family {name} is stored, but not active yet")),
        }
    }
}

/// Applying a new manifest would overwrite another family of the same name, so that is refused.
pub(super) async fn family(name: &str, selector: &str, client: &Client) -> Result<Stored, Failure> {
    let request = api::ListFamiliesRequest::default();
    let listed = client.call("list families", Families::list_families, &request);
    let families = listed.await?.families;
    let Some(family) = families.iter().find(|it| it.name == name) else {
        let above_all = next_precedence(families.iter().map(|it| it.precedence));
        return Ok(Stored::Nothing {
            precedence: above_all.saturating_add(spread(name)),
        });
    };

    let request = api::GetManifestRequest {
        object: Some(Object::Family(name.to_owned())),
        revision: 0,
    };
    let stored = client
        .call("read the family", Families::get_manifest, &request)
        .await?;

    // The stored selector may go on with a term for its team.
    let quoted = Value::from(selector).to_string();
    let continued = format!("{}, ", quoted.strip_suffix('"').unwrap_or(&quoted));
    if !stored.yaml.contains(&quoted) && !stored.yaml.contains(&continued) {
        return Err(Failure::new(
            Code::Conflict,
            format!("family {name} exists already, and selects other agents"),
        )
        .hint("pass another --name"));
    }
    Ok(Stored::Family {
        is_active: family.stable > 0,
    })
}

/// No two families may share a precedence, also if both are written before either is applied.
fn spread(name: &str) -> i64 {
    let digest = Digest::of("muster.precedence.v1", &[name.as_bytes()]);
    i64::from(u16::from_be_bytes([
        digest.as_bytes()[0],
        digest.as_bytes()[1],
    ]))
}

/// The caller's team, if their role is limited to one.
pub(super) async fn own_team(client: &Client) -> Result<Option<String>, Failure> {
    let teams = login::caller(client).await?.teams;
    Ok(teams.into_iter().exactly_one().ok())
}

/// `None` also if the caller may not list the overlays.
pub(super) async fn masking_note(client: &Client) -> Option<String> {
    let request = api::ListOverlaysRequest::default();
    let listed = client
        .call("list overlays", Overlays::list_overlays, &request)
        .await
        .ok()?;
    let is_unmasked = listed.overlays.iter().all(|it| it.stable == 0);
    is_unmasked.then(|| "no overlay is stable, so nothing is masked yet. Roll one out before the family, and the pods start masked".to_owned())
}
