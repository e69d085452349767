//! What `-o name` prints: for each item of a list, the argument by which other commands select it.

use proto::api;

pub trait Listed {
    /// In the order of the list.
    fn names(&self) -> Vec<String>;
}

macro_rules! listed {
    ($($response:ident: $items:ident . $name:ident,)*) => {$(
        impl Listed for api::$response {
            fn names(&self) -> Vec<String> {
                self.$items.iter().map(|item| item.$name.clone()).collect()
            }
        }
    )*};
}

listed! {
    // Not the name: an agent chooses its own, so it can be ambiguous, or look like an option to `xargs muster`.
    ListAgentsResponse: agents.uid,
    ListDeliveriesResponse: deliveries.id,
    ListExpectationsResponse: expectations.name,
    ListFamiliesResponse: families.name,
    ListFreezesResponse: freezes.name,
    ListOverlaysResponse: overlays.name,
    ListPinsResponse: pins.name,
    ListPlansResponse: plans.name,
    ListPoliciesResponse: policies.name,
    ListRolloutsResponse: rollouts.id,
    ListSecretsResponse: secrets.name,
    ListSourcesResponse: sources.name,
    ListTenantsResponse: tenants.name,
    ListTokensResponse: tokens.name,
    ListWebhooksResponse: webhooks.name,
}

impl Listed for api::ListAuditResponse {
    fn names(&self) -> Vec<String> {
        let name = |entry: &api::AuditEntry| format!("{}/{}", entry.group, entry.seq);
        self.entries.iter().map(name).collect()
    }
}
