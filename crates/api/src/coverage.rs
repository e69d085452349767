//! The coverage service: declares which hosts should run a collector, and reports those that do not.

use std::collections::BTreeMap;

use fleet::coverage::required_environment;
use fleet::governance::actor::Act;
use node::coverage::hosts::{self, HostList, environment_name};
use node::coverage::{self, EXPECTATIONS_MAX, HOSTS_TOTAL_MAX};
use partition::ledger::{act, delete_any, now_ms, once, put_any, table};
use primitives::wording::{plural, thousands};
use proto::api::coverage_service_server::CoverageService;
use proto::{api, store};
use tokio::sync::Mutex;
use tonic::{Request, Response, Status};

use super::cursor::{self, Cursor};
use super::details::{bad_field, with_reason};
use super::errors::not_found;
use super::{Api, heavy, selector, storage_error};
use crate::Reply;

const COUNT_MAX: u64 = 10_000_000;
const SAMPLE_HOSTS: usize = 5;

/// Serialises changes, so that concurrent calls cannot exceed the limits and only one host list is parsed at a time.
static CHANGES: Mutex<()> = Mutex::const_new(());

#[tonic::async_trait]
impl CoverageService for Api {
    async fn set_expectation(
        &self,
        request: Request<api::SetExpectationRequest>,
    ) -> Reply<api::SetExpectationResponse> {
        let actor = self.require(&request, Act::Edit)?;
        let request = request.into_inner();
        let _guard = CHANGES.lock().await;
        let (stored, list) = heavy::run(|| validate(&request, &actor))?;
        check_limits(&stored, &self.expectations()?)?;
        if !request.dry_run {
            let name = stored.name.as_str();
            let hosts = match list.hosts.as_slice() {
                [] => delete_any(table::HOST_LIST, name),
                hosts => put_any(
                    table::HOST_LIST,
                    name,
                    &heavy::run(|| coverage::pack(hosts))?,
                ),
            };
            let action = "expectation.set";
            let key = once(action, name, &request.idempotency_key);
            let writes = vec![put_any(table::EXPECTATION, name, &stored), hosts];
            let object = format!("expectation/{name}");
            let event = act(&actor, action, object, describe(&stored));
            self.commit_audited(key, writes, event).await?;
        }
        let sample = list.hosts.into_iter().take(SAMPLE_HOSTS);
        Ok(Response::new(api::SetExpectationResponse {
            expectation: Some(view(stored)),
            sample_hosts: sample.map(|host| host.name).collect(),
            notes: list.notes,
        }))
    }

    async fn list_expectations(
        &self,
        request: Request<api::ListExpectationsRequest>,
    ) -> Reply<api::ListExpectationsResponse> {
        self.require(&request, Act::Read)?;
        let expectations = self.expectations()?.into_iter().map(view).collect();
        Ok(Response::new(api::ListExpectationsResponse {
            expectations,
        }))
    }

    async fn delete_expectation(
        &self,
        request: Request<api::DeleteExpectationRequest>,
    ) -> Reply<api::DeleteExpectationResponse> {
        let actor = self.require(&request, Act::Edit)?;
        let (name, action) = (request.get_ref().name.as_str(), "expectation.delete");
        let key = once(action, name, &request.get_ref().idempotency_key);
        let _guard = CHANGES.lock().await;
        if !self.was_committed(&key)? {
            let detail = describe(&self.expectation(name)?);
            let writes = [table::EXPECTATION, table::HOST_LIST].map(|from| delete_any(from, name));
            let event = act(&actor, action, format!("expectation/{name}"), detail);
            self.commit_audited(key, writes.into(), event).await?;
        }
        Ok(Response::new(api::DeleteExpectationResponse {}))
    }

    async fn get_coverage(
        &self,
        request: Request<api::GetCoverageRequest>,
    ) -> Reply<api::CoverageReport> {
        self.sum_fleet(&request, Api::coverage).await
    }
}

impl Api {
    fn expectations(&self) -> Result<Vec<store::Expectation>, Status> {
        self.read_stored(coverage::expectations)
    }

    fn expectation(&self, name: &str) -> Result<store::Expectation, Status> {
        let mut all = self.expectations()?.into_iter();
        let found = all.find(|stored| stored.name == name);
        found.ok_or_else(|| not_found("expectation", name, "coverage list"))
    }

    pub(crate) fn coverage(
        &self,
        request: &api::GetCoverageRequest,
    ) -> Result<api::CoverageReport, Status> {
        if !request.expectation.is_empty() {
            self.expectation(&request.expectation)?;
        }
        let environment = valid_environment(&request.environment)?;
        let report = coverage::report(&self.node, &request.expectation, &environment);
        let report = report.map_err(|error| storage_error(&error))?;
        let wanted =
            |gap: &api::CoverageGap| request.kinds.is_empty() || request.kinds.contains(&gap.kind);
        let keyed = |gap: api::CoverageGap| {
            let (environment, kind, name) = (&gap.environment, gap.kind, &gap.name);
            let (expectation, uid) = (&gap.expectation, &gap.uid);
            let key = format!("{environment}\0{kind}\0{name}\0{expectation}\0{uid}");
            (key, gap)
        };
        let mut gaps: Vec<_> = report.gaps.into_iter().filter(wanted).map(keyed).collect();
        gaps.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        let kinds = format!("{:?}", request.kinds);
        let cursor = Cursor::new(&["coverage", &request.expectation, &environment, &kinds]);
        let paging = (
            cursor::page_size(request.page_size),
            request.page_token.as_str(),
        );
        let (page, next_page_token) = cursor.take(gaps, |(key, _)| key.clone(), false, paging)?;
        Ok(api::CoverageReport {
            total: Some(report.total),
            environments: groups(report.environments),
            expectations: groups(report.expectations),
            gaps: page.into_iter().map(|(_, gap)| gap).collect(),
            next_page_token,
            undeclared: report.undeclared,
            ..api::CoverageReport::default()
        })
    }
}

/// Returns the expectation to store and its host list, which is empty if the request gives only a count.
fn validate(
    request: &api::SetExpectationRequest,
    actor: &str,
) -> Result<(store::Expectation, HostList), Status> {
    otelconfig::family::check_name("expectation", &request.name)
        .map_err(|error| bad_field("name", "INVALID_NAME", error.to_string()))?;
    let selector = selector(&request.selector)?;
    let environment = match request.environment.trim() {
        "" => selector
            .as_ref()
            .and_then(required_environment)
            .unwrap_or_default(),
        given => given,
    };
    let list = match (&request.hosts, request.count) {
        (Some(file), 0) => {
            hosts::parse(file).map_err(|why| bad_field("hosts", "INVALID_HOST_LIST", why))?
        }
        (None, 1..=COUNT_MAX) => HostList::default(),
        _ => {
            let message = format!(
                "an expectation needs either a host list or a count from 1 to {}",
                thousands(COUNT_MAX)
            );
            return Err(bad_field("count", "INVALID_EXPECTATION", message));
        }
    };
    let stored = store::Expectation {
        name: request.name.clone(),
        selector: request.selector.trim().to_owned(),
        environment: valid_environment(environment)?,
        expected: request.count + list.hosts.len() as u64,
        format: list.format.into(),
        updated_by: actor.to_owned(),
        updated_ms: now_ms(),
    };
    Ok((stored, list))
}

fn valid_environment(text: &str) -> Result<String, Status> {
    environment_name(text).map_err(|why| bad_field("environment", "INVALID_ENVIRONMENT", why))
}

fn check_limits(new: &store::Expectation, existing: &[store::Expectation]) -> Result<(), Status> {
    let others = existing.iter().filter(|other| other.name != new.name);
    let all = others.chain([new]);
    let lists = all.clone().filter(|stored| is_list(stored));
    let hosts: u64 = lists.map(|stored| stored.expected).sum();
    if all.count() <= EXPECTATIONS_MAX && hosts <= HOSTS_TOTAL_MAX {
        return Ok(());
    }
    let message = format!(
        "the limit is {EXPECTATIONS_MAX} expectations with {} hosts in all: delete one with `muster coverage delete`",
        thousands(HOSTS_TOTAL_MAX)
    );
    let status = Status::resource_exhausted(message);
    Err(with_reason(status, "TOO_MANY_EXPECTATIONS", &[]))
}

fn is_list(stored: &store::Expectation) -> bool {
    stored.format != i32::from(api::HostListFormat::Unspecified)
}

fn describe(stored: &store::Expectation) -> String {
    let what = plural(
        stored.expected,
        if is_list(stored) { "host" } else { "agent" },
    );
    match stored.selector.as_str() {
        "" => what,
        selector => format!("{what} with {selector}"),
    }
}

fn view(stored: store::Expectation) -> api::Expectation {
    api::Expectation {
        name: stored.name,
        selector: stored.selector,
        environment: stored.environment,
        expected: stored.expected,
        format: stored.format,
        updated_by: stored.updated_by,
        updated_ms: stored.updated_ms,
    }
}

fn groups(counts: BTreeMap<String, api::CoverageCounts>) -> Vec<api::CoverageGroup> {
    let group = |(name, counts)| api::CoverageGroup {
        name,
        counts: Some(counts),
    };
    counts.into_iter().map(group).collect()
}
