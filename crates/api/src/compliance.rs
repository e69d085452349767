//! Compliance of the connected agents with the policies and stable overlays.

use control::compliance::{self, Report, UnknownRule, Violator};
use control::survey::gap_cause;
use proto::api;
use proto::uid::Uid;
use tonic::Status;

use crate::cursor::{self, Cursor, Position};
use crate::{Api, selector};

impl Api {
    /// Blocks while it reads the partitions.
    pub(crate) fn compliance(
        &self,
        request: &api::GetComplianceRequest,
    ) -> Result<api::Compliance, Status> {
        let cursor = Cursor::new(&["compliance", &request.selector, &request.rule]);
        let after = cursor.position(&request.page_token)?.map(|position| {
            let after = position.text.zip(Uid::from_wire(&position.uid).ok());
            after.ok_or_else(|| cursor::invalid(&request.page_token))
        });
        let size = cursor::page_size(request.page_size);
        let asked = compliance::Request {
            selector: selector(&request.selector)?,
            rule: request.rule.clone(),
            // One more shows whether there is another page.
            limit: size + 1,
            after: after.transpose()?,
            skip_pending: false,
        };
        let (report, unreadable) = self
            .node
            .partial(|| compliance::compliance(&self.node, asked));
        let report = report.map_err(|known| unknown_rule(&request.rule, &known))?;
        Ok(api::Compliance {
            unreadable,
            ..page(report, size, &cursor)
        })
    }
}

fn page(report: Report, size: usize, cursor: &Cursor) -> api::Compliance {
    let last = report.listed.keys().nth(size - 1);
    let next = last
        .filter(|_| report.listed.len() > size)
        .map(|(name, uid)| {
            cursor.token(&Position {
                text: Some(name.clone()),
                uid: uid.as_bytes().to_vec(),
                ..Position::default()
            })
        });
    let listed = report.listed.into_iter().take(size);
    api::Compliance {
        rules: report.rules,
        agents: report.compliant + report.violating + report.unknown,
        compliant: report.compliant,
        violating: report.violating,
        unknown: report.unknown,
        absent: report.absent,
        unaffected: report.unaffected,
        excepted: report.excepted,
        exceptions: report.exceptions,
        groups: report.groups.into_api(),
        violations: listed.flat_map(violations).collect(),
        next_page_token: next.unwrap_or_default(),
        unreadable: vec![],
    }
}

fn violations(
    ((name, uid), agent): ((String, Uid), Violator),
) -> impl Iterator<Item = api::Violation> {
    let Violator { family, role, gaps } = agent;
    gaps.into_iter()
        .map(move |(rule, cause, detail)| api::Violation {
            uid: uid.to_string(),
            name: name.clone(),
            family: family.clone(),
            role: role.clone(),
            cause: gap_cause(cause).into(),
            rule,
            detail,
        })
}

fn unknown_rule(rule: &str, UnknownRule(known): &UnknownRule) -> Status {
    Status::not_found(match known.is_empty() {
        true => format!("there is no rule `{rule}`: apply a Policy, or roll out an Overlay"),
        false => format!("there is no rule `{rule}`: use one of {}", known.join(", ")),
    })
}
