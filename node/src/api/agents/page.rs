//! One page of agents: the first few after a position, found in one pass and without sorting the fleet.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeSet;

use fleet::bucket::Bucket;
use fleet::redact::redact_text;
use fleet::selector::Facts;
use proto::api;
use proto::uid::Uid;
use tonic::Status;

use super::filter::Filter;
use super::scan::Seen;
use super::show::{link_word, remarks, view};
use crate::api::Api;
use crate::api::cursor::{self, Cursor, PAGE_MAX, Position};
use crate::drift::Norms;
use crate::ledger::now_ms;
use crate::partition::{Beside, desired_of, place_of};
use crate::typed;

const PAGE: usize = 100;
const ATTRIBUTES_MAX: usize = 32;

/// What can be sorted by besides attributes.
const COLUMNS: [&str; 8] = [
    "", "name", "version", "state", "link", "family", "health", "seen",
];

/// A number, then a text.
type Key<'a> = (u64, Cow<'a, str>);

/// An agent's place in the list. The uid breaks ties.
type Rank<'a> = (Key<'a>, Uid);

fn key<'a>(seen: &Seen<'a>, by: &str) -> Key<'a> {
    let row = seen.row;
    let text = match by {
        "" | "name" => row.name_text(),
        "version" => row.get("service.version").unwrap_or_default().into(),
        "state" => seen.state().into(),
        "link" => link_word(row.link).into(),
        "family" => {
            let delivery = row.delivery.as_ref();
            let text = delivery.map(|d| format!("{}\0{}\0{:020}", d.family, d.role, d.revision));
            text.unwrap_or_default().into()
        }
        "health" => return (u64::from(row.counts_as_healthy()), Cow::default()),
        key => row.get(key).unwrap_or_default().into(),
    };
    (0, text)
}

/// The first `size` ranks after a position, among any number that are offered.
struct Top {
    descending: bool,
    size: usize,
    after: Option<Rank<'static>>,
    /// Up to twice `size`, in no order.
    best: Vec<Rank<'static>>,
    /// Nothing that comes after this can be among the first any more.
    bound: Option<Rank<'static>>,
    total: u64,
    remaining: usize,
}

impl Top {
    fn new(size: usize, descending: bool, after: Option<Rank<'static>>) -> Self {
        Top {
            descending,
            size,
            after,
            best: Vec::new(),
            bound: None,
            total: 0,
            remaining: 0,
        }
    }

    fn offer(&mut self, rank: Rank<'_>) {
        self.total += 1;
        if self
            .after
            .as_ref()
            .is_some_and(|after| compare(&rank, after, self.descending).is_le())
        {
            return;
        }
        self.remaining += 1;
        if self
            .bound
            .as_ref()
            .is_some_and(|bound| compare(&rank, bound, self.descending).is_gt())
        {
            return;
        }
        let ((number, text), uid) = rank;
        self.best.push(((number, text.into_owned().into()), uid));
        if self.best.len() >= 2 * self.size {
            self.trim();
            self.bound = self.best.last().cloned();
        }
    }

    fn trim(&mut self) {
        self.best
            .sort_unstable_by(|a, b| compare(a, b, self.descending));
        self.best.truncate(self.size);
    }
}

fn compare(a: &Rank<'_>, b: &Rank<'_>, descending: bool) -> Ordering {
    let order = if descending {
        b.0.cmp(&a.0)
    } else {
        a.0.cmp(&b.0)
    };
    order.then_with(|| a.1.cmp(&b.1))
}

/// A member of a rollout whose record is gone.
fn deleted(uid: Uid) -> api::Agent {
    api::Agent {
        uid: uid.to_string(),
        name: uid.to_string(),
        state: Bucket::Deleted.name().to_owned(),
        agent_state: api::AgentState::Deleted.into(),
        ..api::Agent::default()
    }
}

impl Api {
    pub(super) fn page(
        &self,
        request: &api::ListAgentsRequest,
    ) -> Result<api::ListAgentsResponse, Status> {
        let api::ListAgentsRequest {
            selector,
            text,
            sort,
            state,
            rollout,
            bucket,
            error,
            family,
            ..
        } = request;
        if request.attributes.len() > ATTRIBUTES_MAX {
            return Err(Status::invalid_argument(format!(
                "{} attributes were asked for: name at most {ATTRIBUTES_MAX}",
                request.attributes.len()
            )));
        }
        let filter = Filter::new(selector, text, state)?
            .with_error(error)
            .with_family(family);
        let members = match rollout.as_str() {
            "" => None,
            rollout => Some(self.bucketed(rollout, &bucket.replace('_', " "))?),
        };
        let by = sort.strip_prefix('-').unwrap_or(sort);
        let cursor = Cursor::new(&[
            "agents", selector, text, sort, state, rollout, bucket, error, family,
        ]);
        let after = cursor.position(&request.page_token)?.map(|position| {
            self.rank_at(position, by)
                .ok_or_else(|| cursor::invalid(&request.page_token))
        });
        let size = match request.page_size as usize {
            0 => PAGE,
            size => size.min(PAGE_MAX),
        };
        let mut top = Top::new(size, by != sort, after.transpose()?);
        self.rank(&filter, members.as_ref(), by, &mut top)?;
        top.trim();
        let norms = crate::drift::norms(&self.node);
        let line = |(_, uid): &Rank<'_>| {
            let is_member = members
                .as_ref()
                .is_some_and(|members| members.contains(uid));
            self.line(*uid, &norms, &request.attributes)
                .or_else(|| is_member.then(|| deleted(*uid)))
        };
        let last = top.best.last().filter(|_| top.remaining > size);
        Ok(api::ListAgentsResponse {
            agents: top.best.iter().filter_map(line).collect(),
            next_page_token: last
                .map(|last| cursor.token(&position(last, by)))
                .unwrap_or_default(),
            total: top.total,
            unreadable_partitions: self.node.unreadable(),
        })
    }

    /// Offers every matching agent to `top`.
    fn rank(
        &self,
        filter: &Filter,
        members: Option<&BTreeSet<Uid>>,
        by: &str,
        top: &mut Top,
    ) -> Result<(), Status> {
        let (mut has_key, mut by_age) = (COLUMNS.contains(&by), Vec::new());
        self.each(filter, |seen| {
            let uid = seen.row.uid;
            if members.is_some_and(|members| !members.contains(&uid)) {
                return;
            }
            if by == "seen" {
                return by_age.push(uid);
            }
            let key = key(seen, by);
            has_key |= !key.1.is_empty();
            top.offer((key, uid));
        });
        if !has_key && top.total > 0 {
            return Err(Status::invalid_argument(format!(
                "no agent has `{by}` to sort by: use name, version, state, link, family, health, seen, or an attribute or \
                 label that they have"
            )));
        }
        // Ages are behind another lock than the rows. As times they stay put between two pages.
        let same_partition =
            |a: &Uid, b: &Uid| self.node.partition_index(*a) == self.node.partition_index(*b);
        for uids in by_age.chunk_by(same_partition) {
            let (ages, now_ms) = (self.node.partition(uids[0]).ages_ms(uids), now_ms());
            for (uid, age) in uids.iter().zip(ages) {
                top.offer((
                    (u64::MAX - now_ms.saturating_sub(age), Cow::default()),
                    *uid,
                ));
            }
        }
        // Members that are counted, and that no list of agents has: forgotten ones, and old uids.
        let members = members
            .filter(|_| filter.is_everybody())
            .into_iter()
            .flatten();
        for uid in members.filter(|uid| self.is_hidden(**uid)) {
            top.offer((Key::default(), *uid));
        }
        Ok(())
    }

    fn rank_at(&self, position: Position, by: &str) -> Option<Rank<'static>> {
        let uid = Uid::from_wire(&position.uid).ok()?;
        let text = position.text.or_else(|| {
            let columns = self.node.partition(uid).index().read();
            columns.rows.get(&uid)?.get(by).map(str::to_owned)
        })?;
        Some(((*position.numbers.first()?, text.into()), uid))
    }

    fn is_hidden(&self, uid: Uid) -> bool {
        let columns = self.node.partition(uid).index().read();
        columns.rows.get(&uid).is_none_or(|row| row.alias)
    }

    /// One line of a list; none: forgotten meanwhile.
    fn line(&self, uid: Uid, norms: &Norms, attributes: &[String]) -> Option<api::Agent> {
        let partition = self.node.partition(uid);
        let program = partition.program();
        let silent = !partition.silent(&[uid]).is_empty();
        let shown = {
            let columns = partition.index().read();
            let row = columns.rows.get(&uid)?;
            let place = place_of(&columns, &program, uid, row.whose());
            let beside = Beside::of(&columns, &program, uid, place.as_ref(), silent, now_ms());
            let desired = desired_of(row, place, &program);
            let drift = norms.drift(row, &desired);
            let mut shown = api::Agent {
                drift: drift.iter().map(|drift| drift.kind().to_owned()).collect(),
                drift_kinds: drift
                    .iter()
                    .map(|drift| typed::drift_kind(drift.kind()).into())
                    .collect(),
                attributes: attributes
                    .iter()
                    .filter_map(|key| Some((key.clone(), row.get(key)?.to_owned())))
                    .collect(),
                ..view(row, &desired, beside)
            };
            shown
                .conditions
                .extend(remarks(row, &program, place, &desired));
            shown
        };
        Some(self.completed(shown, uid))
    }
}

/// Anyone can decode a token, so an attribute that holds a secret is left out and read from the agent again.
fn position(((number, text), uid): &Rank<'_>, by: &str) -> Position {
    Position {
        numbers: vec![*number],
        text: (COLUMNS.contains(&by) || redact_text(text) == *text).then(|| text.to_string()),
        uid: uid.as_bytes().to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_add_up_to_the_sorted_list() {
        let rank = |n: u8| {
            (
                (0, Cow::Owned((n.wrapping_mul(37) % 11).to_string())),
                Uid::from_wire(&[n; 16]).unwrap(),
            )
        };
        let ranks: Vec<Rank<'static>> = (1..=200).map(rank).collect();
        for (size, descending) in [(1, false), (7, false), (7, true), (200, true), (500, false)] {
            let mut listed: Vec<Rank<'static>> = Vec::new();
            loop {
                let mut top = Top::new(size, descending, listed.last().cloned());
                ranks.iter().cloned().for_each(|rank| top.offer(rank));
                top.trim();
                assert_eq!((top.total, top.remaining), (200, 200 - listed.len()));
                listed.extend(top.best);
                if top.remaining <= size {
                    break;
                }
            }
            let mut sorted = ranks.clone();
            sorted.sort_by(|a, b| compare(a, b, descending));
            assert_eq!(listed, sorted, "{size} {descending}");
        }
    }

    #[test]
    fn a_token_does_not_carry_a_secret_attribute() {
        let at = |text: &str| {
            position(
                &((0, text.into()), Uid::from_wire(&[1; 16]).unwrap()),
                "db.url",
            )
            .text
        };
        assert_eq!(at("postgres://app:hunter2hunter2@db/app"), None);
        assert_eq!(at("postgres://db/app").unwrap(), "postgres://db/app");
    }
}
