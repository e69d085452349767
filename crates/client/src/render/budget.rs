//! The output of `muster budget get`.

use itertools::Itertools;
use proto::api;

use crate::render::table::table;
use crate::render::text::{clean, or_dash, thousands};

pub fn budget(budget: &api::Budget) -> String {
    if budget.label.is_empty() {
        return "no budget: only each wave's `maxInFlight` limits concurrent agent updates\n"
            .to_owned();
    }
    let mut text = format!(
        "for each value of `{}`, {} of the agents may be updating or unhealthy at once, {} for urgent rollouts\n",
        clean(&budget.label),
        clean(&budget.size),
        clean(&budget.urgent)
    );
    if !budget.source.is_empty() {
        text += &format!("owned by source {}\n", clean(&budget.source));
    }
    if !budget.counted {
        return text + "usage has not been counted yet: try again in a moment\n";
    }
    if budget.loads.is_empty() {
        return text + "no agents are updating, unhealthy or waiting\n";
    }
    let headers = [
        "DOMAIN",
        ">AGENTS",
        ">ALLOWED",
        ">UNHEALTHY",
        ">UPDATING",
        "IN ROLLOUTS",
        ">WAITING",
    ];
    let row = |load: &api::DomainLoad| {
        let by = load.by_rollout.iter();
        let mut by = by.map(|(id, agents)| format!("{} {id}", thousands(*agents)));
        let counts = [load.agents, load.allowed, load.unhealthy, load.in_work].map(thousands);
        let mut row = vec![match load.domain.as_str() {
            "" => format!("without {}", clean(&budget.label)),
            domain => clean(domain),
        }];
        row.extend(counts);
        row.extend([or_dash(&by.join(", ")), thousands(load.waiting)]);
        row
    };
    text + "\n" + &table(&headers, budget.loads.iter().map(row))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_shows_its_limits_or_its_absence() {
        let fleet = api::Budget {
            label: "zone".into(),
            size: "25%".into(),
            urgent: "50%".into(),
            source: "git".into(),
            loads: vec![],
            counted: true,
        };
        assert_eq!(
            budget(&fleet),
            "for each value of `zone`, 25% of the agents may be updating or unhealthy at once, 50% for urgent rollouts\n\
             owned by source git\n\
             no agents are updating, unhealthy or waiting\n"
        );
        assert!(budget(&api::Budget::default()).starts_with("no budget"));
    }

    #[test]
    fn an_exhausted_budget_names_the_rollouts_that_use_it() {
        let load = api::DomainLoad {
            domain: "eu-1".into(),
            agents: 100,
            allowed: 25,
            unhealthy: 20,
            in_work: 5,
            by_rollout: [("ro-1".to_owned(), 4)].into(),
            waiting: 12,
        };
        let fleet = api::Budget {
            label: "zone".into(),
            loads: vec![load],
            counted: true,
            ..api::Budget::default()
        };
        let text = budget(&fleet);
        let line: Vec<&str> = text.lines().last().unwrap().split_whitespace().collect();
        assert_eq!(line, ["eu-1", "100", "25", "20", "5", "4", "ro-1", "12"]);
    }
}
