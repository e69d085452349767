//! The output of `muster policies list`.

use proto::api;

use crate::render::Style;
use crate::render::table::table;
use crate::render::text::{clean, or_dash};

/// Width of the RULES and DESTINATIONS columns in characters. `-o wide` does not truncate.
const WIDTH: usize = 50;

pub fn list(response: &api::ListPoliciesResponse, style: &Style) -> String {
    if response.policies.is_empty() {
        return "no policies; `muster apply -f FILE` creates one\n".to_owned();
    }
    let row = |policy: &api::Policy| {
        let destinations = match policy.destinations.as_slice() {
            [] => "any".to_owned(),
            some if policy.refuses_unknown => clean(&format!("{}; none unknown", some.join(", "))),
            some => clean(&some.join(", ")),
        };
        vec![
            clean(&policy.name),
            or_dash(&policy.owner),
            if policy.enforced { "enforce" } else { "warn" }.to_owned(),
            style.fit(or_dash(&policy.rules.join("; ")), WIDTH),
            style.fit(destinations, WIDTH),
            policy.tests.len().to_string(),
            or_dash(&policy.source),
        ]
    };
    let headers = [
        "NAME",
        "OWNER",
        "MODE",
        "RULES",
        "DESTINATIONS",
        ">TESTS",
        "SOURCE",
    ];
    table(&headers, response.policies.iter().map(row))
}
