//! What should report, and what is missing.

use std::collections::BTreeMap;

use fleet::coverage::required_environment;
use fleet::governance::actor::Act;
use fleet::wording::{plural, thousands};
use node::coverage::hosts::{self, HostList, environment_name};
use node::coverage::{self, EXPECTATIONS_MAX, HOSTS_TOTAL_MAX};
use partition::ledger::{act, delete_any, entry, now_ms, once, put_any, table};
use proto::api::coverage_service_server::CoverageService;
use proto::{api, store};
use tokio::sync::Mutex;
use tonic::{Request, Response, Status};

use super::cursor::Cursor;
use super::details::{bad_field, with_reason};
use super::{Api, broken, heavy, not_stored, selector};

const PAGE_DEFAULT: u32 = 100;
const COUNT_MAX: u64 = 10_000_000;
const SAMPLE_HOSTS: usize = 5;

/// One change at a time, so that the limits hold and only one file is being parsed.
static CHANGES: Mutex<()> = Mutex::const_new(());

#[tonic::async_trait]
impl CoverageService for Api {
    async fn set_expectation(
        &self,
        request: Request<api::SetExpectationRequest>,
    ) -> Result<Response<api::SetExpectationResponse>, Status> {
        let actor = self.actor(&request, Act::Edit)?;
        let request = request.into_inner();
        let _turn = CHANGES.lock().await;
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
            let change = store::Entry {
                idempotency_key: once(action, name, &request.idempotency_key),
                ..entry(
                    vec![put_any(table::EXPECTATION, name, &stored), hosts],
                    vec![act(
                        &actor,
                        action,
                        format!("expectation/{name}"),
                        describe(&stored),
                    )],
                )
            };
            let outcome = self.node.control_ledger.propose(change).await;
            outcome.map_err(|error| not_stored(&error))?;
        }
        Ok(Response::new(api::SetExpectationResponse {
            expectation: Some(view(stored)),
            sample_hosts: list
                .hosts
                .into_iter()
                .take(SAMPLE_HOSTS)
                .map(|host| host.name)
                .collect(),
            notes: list.notes,
        }))
    }

    async fn list_expectations(
        &self,
        request: Request<api::ListExpectationsRequest>,
    ) -> Result<Response<api::ListExpectationsResponse>, Status> {
        self.actor(&request, Act::Read)?;
        let expectations = self.expectations()?.into_iter().map(view).collect();
        Ok(Response::new(api::ListExpectationsResponse {
            expectations,
        }))
    }

    async fn delete_expectation(
        &self,
        request: Request<api::DeleteExpectationRequest>,
    ) -> Result<Response<api::DeleteExpectationResponse>, Status> {
        let actor = self.actor(&request, Act::Edit)?;
        let (name, action) = (request.get_ref().name.as_str(), "expectation.delete");
        let key = once(action, name, &request.get_ref().idempotency_key);
        let ledger = &self.node.control_ledger;
        let _turn = CHANGES.lock().await;
        if !ledger.has_done(&key).map_err(|e| broken(&e))? {
            let stored = self.expectation(name)?;
            let change = store::Entry {
                idempotency_key: key,
                ..entry(
                    vec![
                        delete_any(table::EXPECTATION, name),
                        delete_any(table::HOST_LIST, name),
                    ],
                    vec![act(
                        &actor,
                        action,
                        format!("expectation/{name}"),
                        describe(&stored),
                    )],
                )
            };
            ledger.propose(change).await.map_err(|e| not_stored(&e))?;
        }
        Ok(Response::new(api::DeleteExpectationResponse {}))
    }

    async fn get_coverage(
        &self,
        request: Request<api::GetCoverageRequest>,
    ) -> Result<Response<api::CoverageReport>, Status> {
        self.actor(&request, Act::Read)?;
        heavy::scan(|| self.partial(|| self.coverage(request.get_ref())))
            .await
            .map(Response::new)
    }
}

impl Api {
    fn expectations(&self) -> Result<Vec<store::Expectation>, Status> {
        let view = self.node.control_ledger.view();
        view.and_then(|view| coverage::expectations(&view))
            .map_err(|e| broken(&e))
    }

    fn expectation(&self, name: &str) -> Result<store::Expectation, Status> {
        let found = self
            .expectations()?
            .into_iter()
            .find(|stored| stored.name == name);
        found.ok_or_else(|| {
            Status::not_found(format!(
                "there is no expectation `{name}`: list them with `muster coverage list`"
            ))
        })
    }

    fn coverage(&self, request: &api::GetCoverageRequest) -> Result<api::CoverageReport, Status> {
        if !request.expectation.is_empty() {
            self.expectation(&request.expectation)?;
        }
        let environment = valid_environment(&request.environment)?;
        let report = coverage::report(&self.node, &request.expectation, &environment);
        let report = report.map_err(|error| broken(&error))?;
        let wanted =
            |gap: &api::CoverageGap| request.kinds.is_empty() || request.kinds.contains(&gap.kind);
        let keyed = |gap: api::CoverageGap| {
            let api::CoverageGap {
                environment,
                kind,
                name,
                expectation,
                uid,
                ..
            } = &gap;
            (
                format!("{environment}\0{kind}\0{name}\0{expectation}\0{uid}"),
                gap,
            )
        };
        let mut gaps: Vec<_> = report.gaps.into_iter().filter(wanted).map(keyed).collect();
        gaps.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        let kinds = format!("{:?}", request.kinds);
        let cursor = Cursor::new(&["coverage", &request.expectation, &environment, &kinds]);
        let size = if request.page_size == 0 {
            PAGE_DEFAULT
        } else {
            request.page_size
        };
        let (page, next_page_token) = cursor.page(
            gaps,
            |(key, _)| key.clone(),
            false,
            (size, &request.page_token),
        )?;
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

/// The expectation to store and its hosts, which are empty for a count.
fn validate(
    request: &api::SetExpectationRequest,
    actor: &str,
) -> Result<(store::Expectation, HostList), Status> {
    fleet::family::check_name("expectation", &request.name)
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
    let all = || {
        existing
            .iter()
            .filter(|other| other.name != new.name)
            .chain([new])
    };
    let hosts: u64 = all()
        .filter(|stored| is_list(stored))
        .map(|stored| stored.expected)
        .sum();
    if all().count() <= EXPECTATIONS_MAX && hosts <= HOSTS_TOTAL_MAX {
        return Ok(());
    }
    let message = format!(
        "the limit is {EXPECTATIONS_MAX} expectations with {} hosts in all: delete one with `muster coverage delete`",
        thousands(HOSTS_TOTAL_MAX)
    );
    Err(with_reason(
        Status::resource_exhausted(message),
        "TOO_MANY_EXPECTATIONS",
        &[],
    ))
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
