//! What happened in a schedule, and whether the certificate of a period says so. It judges real collectors too.

use std::ops::Range;

use formats::certificate::period::Statement;
use formats::certificate::period::audit::{Audit, Covered, Incident};

/// Host N is in family N % 3.
pub const FAMILIES: usize = 3;
/// The hosts from this one on are pods.
pub const FIRST_POD: usize = 6;

/// A host is seen every two seconds, and a statement has whole seconds.
const SLACK_MS: u64 = 4_000;
/// A workload that is connected again within this time looks like one that restarted.
const RESTART_MS: u64 = 40_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    Up,
    /// Its collector runs on.
    Cut,
    Off,
    /// A collector without masking and without a Supervisor has taken the pod's place.
    Unmanaged,
}

/// One host at one time.
#[derive(Clone, Copy)]
pub struct Moment {
    pub host: usize,
    pub at_ms: u64,
    pub link: Link,
    pub leaks: bool,
}

#[derive(Default)]
pub struct History {
    pub moments: Vec<Moment>,
    pub log: Vec<String>,
    /// The operations that Muster did not refuse, each with its time and host.
    done: Vec<(u64, String, usize)>,
}

pub fn app(host: usize) -> String {
    format!("app-{}", host % FAMILIES)
}

/// The name under which a certificate lists a host, or the node of a pod.
fn listed_name(host: usize) -> String {
    match host < FIRST_POD {
        true => format!("host-{host}"),
        false => format!("prod/node-{host}"),
    }
}

impl History {
    pub fn note(&mut self, at_ms: u64, operation: &str, host: usize, refusal: Option<String>) {
        let line = format!("{} {operation} (host {host}, {})", at_ms / 1000, app(host));
        match refusal {
            Some(why) => self.log.push(format!("{line}, refused: {why}")),
            None => {
                self.log.push(line);
                self.done.push((at_ms, operation.to_owned(), host));
            }
        }
    }

    /// A schedule `is_harmless` if each config masked, and no evidence was lost.
    pub fn judge(
        &self,
        statement: &Statement,
        period_ms: Range<u64>,
        is_harmless: bool,
    ) -> Result<(), String> {
        let (headline, audit) = (&statement.headline, statement.audit.as_ref().unwrap());
        if is_harmless && !(headline.starts_with("Protected") && audit.incidents.is_empty()) {
            return Err(format!(
                "every config masked, but: {headline} {:#?}",
                audit.incidents
            ));
        }

        for moment in self
            .moments
            .iter()
            .filter(|it| period_ms.contains(&it.at_ms))
        {
            let name = listed_name(moment.host);
            let entries = Vec::from_iter(audit.covered.iter().filter(|it| it.name == name));
            let fault = if moment.leaks && !self.is_accounted_for(audit, &entries, moment) {
                "leaked in time that is called protected"
            } else if self.is_wrongly_assumed(&entries, moment) {
                "is assumed while it was connected"
            } else {
                continue;
            };

            let second = moment.at_ms / 1000;
            return Err(format!(
                "{name} {fault} at {second}, in a period from {} ({}): {entries:#?} {:#?}",
                period_ms.start / 1000,
                statement.from,
                audit.incidents
            ));
        }
        Ok(())
    }

    fn is_wrongly_assumed(&self, entries: &[&Covered], moment: &Moment) -> bool {
        let mut assumed = entries.iter().flat_map(|it| &it.assumed);
        let mut near = self
            .of_host(moment.host)
            .filter(|it| it.at_ms.abs_diff(moment.at_ms) <= SLACK_MS);

        // A node keeps the name of a silent pod until its successor is recognised.
        moment.host < FIRST_POD
            && assumed.any(|it| contains(it, moment.at_ms, 0))
            && near.all(|it| it.link == Link::Up)
    }

    /// Whether the statement says of this leak that it was exposed, unknown, assumed or out of scope.
    fn is_accounted_for(&self, audit: &Audit, entries: &[&Covered], moment: &Moment) -> bool {
        let (at_ms, is_unmanaged) = (moment.at_ms, moment.link == Link::Unmanaged);
        let ids = Vec::from_iter(entries.iter().flat_map(|it| &it.incidents));
        // The node of a pod that left before the period is not listed, but its workload's incident is.
        let is_of_workload = |it: &Incident| {
            is_unmanaged
                && entries.is_empty()
                && it.cause == "vanished"
                && (it.families.is_empty() || it.families.contains(&app(moment.host)))
        };
        let mut incidents = audit
            .incidents
            .iter()
            .filter(|it| ids.contains(&&it.id) || is_of_workload(it));
        if incidents.any(|it| contains(&[it.from.clone(), it.to.clone()], at_ms, SLACK_MS)) {
            return true;
        }

        let mut apart = entries
            .iter()
            .flat_map(|it| it.assumed.iter().chain(&it.left_scope));
        let ended_out_of_scope = entries.iter().any(|entry| {
            entry.left_scope.last().is_some_and(|last| {
                entry.times.iter().all(|it| it[0] < last[0]) && unix_ms(&last[0]) <= at_ms
            })
        });
        // A new pod of an excluded family was never in scope, so only its family is named.
        let is_listed = entries
            .iter()
            .flat_map(|it| &it.times)
            .any(|it| contains(it, at_ms, 0));
        let is_excluded = self.done.iter().any(|(_, operation, host)| {
            operation == "exclude a family" && app(*host) == app(moment.host)
        });

        apart.any(|it| contains(it, at_ms, SLACK_MS))
            || moment.host >= FIRST_POD && is_excluded && !is_listed
            || self.was_declared_gone(moment)
            || is_unmanaged && ended_out_of_scope
            || is_unmanaged && self.looks_like_a_restart(moment)
    }

    /// Whether the pod's workload was connected again soon after its last goodbye.
    fn looks_like_a_restart(&self, moment: &Moment) -> bool {
        let returned_ms = self.absence(moment).end;
        self.moments.iter().any(|it| {
            let is_of_workload =
                it.host >= FIRST_POD && it.host % FAMILIES == moment.host % FAMILIES;
            is_of_workload
                && it.link == Link::Up
                && (returned_ms - RESTART_MS..returned_ms).contains(&it.at_ms)
        })
    }

    /// Whether an operator forgot the host, or retired its workload, during this absence.
    fn was_declared_gone(&self, moment: &Moment) -> bool {
        let absence = self.absence(moment);
        let mut during = self.done.iter().filter(|it| absence.contains(&it.0));

        moment.link != Link::Up
            && during.any(|(_, operation, host)| match (&**operation, moment.link) {
                ("forget", Link::Unmanaged) => *host >= FIRST_POD && app(*host) == app(moment.host),
                ("deactivate" | "delete", Link::Unmanaged) => app(*host) == app(moment.host),
                ("forget", _) => *host == moment.host,
                _ => false,
            })
    }

    /// From when the host was last connected before this moment, until it was again.
    fn absence(&self, moment: &Moment) -> Range<u64> {
        let connected = || {
            self.of_host(moment.host)
                .filter(|it| it.link == Link::Up)
                .map(|it| it.at_ms)
        };
        let before = connected().filter(|it| *it <= moment.at_ms).max();
        let after = connected().filter(|it| *it > moment.at_ms).min();
        before.unwrap_or(0)..after.unwrap_or(u64::MAX)
    }

    fn of_host(&self, host: usize) -> impl Iterator<Item = &Moment> {
        self.moments.iter().filter(move |it| it.host == host)
    }
}

fn contains([from, to]: &[String; 2], at_ms: u64, slack_ms: u64) -> bool {
    (unix_ms(from).saturating_sub(slack_ms)..unix_ms(to) + slack_ms).contains(&at_ms)
}

/// Of a whole second in RFC 3339.
fn unix_ms(time: &str) -> u64 {
    time.parse::<prost_types::Timestamp>().unwrap().seconds as u64 * 1000
}
