//! The counts of sensitive data in live traffic.

use control::leaks::{self, Request};
use fleet::overlay::PREFIX;
use fleet::usage::counts::KEPT_MS;
use proto::api;
use tonic::Status;

use crate::{Api, selector};

const DEFAULT_LIMIT: usize = 100;
const LIMIT_MAX: usize = 10_000;

impl Api {
    /// Blocks while it reads the partitions.
    pub(crate) fn leaks(&self, request: &api::GetLeaksRequest) -> Result<api::Leaks, Status> {
        let documents = self.node.control.read().clone();
        let mut names = leaks::overlays(&documents);
        let wanted = request.overlay.trim_start_matches(PREFIX);
        if !wanted.is_empty() {
            if !names.iter().any(|it| it == wanted) {
                return Err(Status::not_found(format!(
                    "no overlay `{wanted}` counts sensitive data: give it spec.sensitive, and roll it out"
                )));
            }
            names = vec![wanted.to_owned()];
        }
        let asked = Request {
            selector: selector(&request.selector)?,
            family: request.family.clone(),
            period_ms: request.period_ms,
            limit: match request.limit as usize {
                0 => DEFAULT_LIMIT,
                limit => limit.min(LIMIT_MAX),
            },
            list_clean: request.list_clean,
            history: request.history,
        };
        if let Some(overlays) = self.recent_leaks(&names, &asked) {
            return Ok(api::Leaks {
                overlays,
                unreadable: vec![],
            });
        }
        let read = |name: &String| Some(leaks::of(&self.node, &documents, name, &asked)?.to_api());
        let (overlays, unreadable) = self
            .node
            .partial(|| names.iter().filter_map(read).collect());
        Ok(api::Leaks {
            overlays,
            unreadable,
        })
    }

    /// `None` unless the node's latest scan has all that was asked for.
    fn recent_leaks(&self, names: &[String], asked: &Request) -> Option<Vec<api::OverlayLeaks>> {
        let is_whole = asked.selector.is_none()
            && asked.family.is_empty()
            && !(1..KEPT_MS).contains(&asked.period_ms);
        let scan = self
            .node
            .recent_leaks()
            .filter(|_| is_whole && !asked.list_clean)?;
        let shown = |name: &String| {
            let mut leaks = scan
                .overlays
                .iter()
                .find(|it| it.overlay.name == *name)?
                .to_api();
            let listed = leaks.agents.len();
            if listed < asked.limit && leaks.unlisted > 0 {
                return None;
            }
            leaks.agents.truncate(asked.limit);
            leaks.unlisted += (listed - leaks.agents.len()) as u64;
            leaks.history.retain(|_| asked.history);
            Some(leaks)
        };
        names.iter().map(shown).collect()
    }
}
