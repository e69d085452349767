//! Many fleet-wide queries in one round trip.
//!
//! A reader adds its queries, and returns a closure that waits for their replies. The first wait sends all that have been added.
//!
//! A query about a [`Subject`] goes only to the partitions that are expected to have it. The others confirm that they lack it, in
//! the same round trip. If one has it after all, a second round trip sends it the query.

use std::any::Any;
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use proto::store;

use super::relevance::{Outline, Relevant, Subject};
use super::{Named, Partitions, Pending, Query, Reply, Request, missed, wait_for, wire};
use crate::Partition;

/// Of one request, which bounds the reply. Further requests go side by side.
const QUERIES_MAX: usize = 256;

#[derive(Default)]
pub struct Batch {
    /// Queries for other nodes that have not been sent yet, by partition and name.
    queued: RefCell<BTreeMap<(usize, &'static str), Queue>>,
    /// Queries with the partitions that are not expected to have their subject.
    withheld: RefCell<BTreeMap<Subject, Vec<Withheld>>>,
    /// This node's replicas, by partition.
    local: OnceCell<Vec<Option<Local>>>,
    missing: Vec<String>,
}

type Queue = Vec<Rc<Asked>>;
type Replies = Vec<Box<dyn Any>>;
type Local = (Arc<Partition>, OnceCell<Outline>);
type Withheld = (Rc<Asked>, Vec<usize>);

/// One query for other nodes.
struct Asked {
    name: &'static str,
    encoded: Vec<u8>,
    decode: fn(&Reply) -> Option<Replies>,
    /// By partition, each with whether it is stale.
    answers: RefCell<Vec<Option<(Answer, bool)>>>,
}

enum Answer {
    Reply(Box<dyn Any>),
    Lacking(Rc<Outline>),
}

fn decode<Q: Query>(reply: &Reply) -> Option<Replies> {
    Some(
        reply
            .decode::<Vec<Q::Reply>>(Q::NAME)?
            .into_iter()
            .map(|it| Box::new(it) as _)
            .collect(),
    )
}

impl Batch {
    /// Counts the partitions with these names as missed, so that waiting for them does not age the others' replies.
    pub fn missing(missing: Vec<String>) -> Self {
        Batch {
            missing,
            ..Batch::default()
        }
    }

    /// As [`Partitions::gather`], once the result is called.
    pub fn gather<'a, Q: Query>(
        &'a self,
        partitions: &'a Partitions,
        query: Q,
    ) -> impl FnOnce() -> Vec<Q::Reply> + use<'a, Q> {
        let replies = self.gather_each(partitions, query);
        move || replies().into_iter().flatten().collect()
    }

    /// As [`Partitions::gather_each`], once the result is called. Local replicas are read only then.
    pub fn gather_each<'a, Q: Query>(
        &'a self,
        partitions: &'a Partitions,
        query: Q,
    ) -> impl FnOnce() -> Vec<Option<Q::Reply>> + use<'a, Q> {
        self.query(
            partitions,
            partitions.layout().partitions().collect(),
            query,
        )
    }

    /// As [`Batch::gather_each`], for the partitions with these indexes.
    pub fn query<'a, Q: Query>(
        &'a self,
        partitions: &'a Partitions,
        indexes: Vec<usize>,
        query: Q,
    ) -> impl FnOnce() -> Vec<Option<Q::Reply>> + use<'a, Q> {
        self.ask(partitions, indexes, query, None, &[])
    }

    /// As [`Batch::gather`], for a query that reads only this rollout's members. See [`Query::without_subject`].
    pub fn of_members<'a, Q: Query>(
        &'a self,
        partitions: &'a Partitions,
        rollout: &store::Rollout,
        query: Q,
    ) -> impl FnOnce() -> Vec<Q::Reply> + use<'a, Q> {
        let replies = self.about(
            partitions,
            Subject::Rollout(rollout.id.clone()),
            &rollout.members_by_partition,
            query,
        );
        move || replies().into_iter().flatten().collect()
    }

    /// As [`Batch::gather_each`], for a query that reads only `subject`. That is `expected` in the partitions with a count above 0.
    pub fn about<'a, Q: Query>(
        &'a self,
        partitions: &'a Partitions,
        subject: Subject,
        expected: &[u64],
        query: Q,
    ) -> impl FnOnce() -> Vec<Option<Q::Reply>> + use<'a, Q> {
        self.ask(
            partitions,
            partitions.layout().partitions().collect(),
            query,
            Some(subject),
            expected,
        )
    }

    fn ask<'a, Q: Query>(
        &'a self,
        partitions: &'a Partitions,
        indexes: Vec<usize>,
        query: Q,
        subject: Option<Subject>,
        expected: &[u64],
    ) -> impl FnOnce() -> Vec<Option<Q::Reply>> + use<'a, Q> {
        let layout = partitions.layout();
        let is_read = move |at| !(layout.is_abandoned(at) || partitions.client(at).is_left_out());
        let remote = Vec::from_iter(
            indexes
                .iter()
                .copied()
                .filter(|at| is_read(*at) && self.local(partitions, *at).is_none()),
        );
        let asked = remote.iter().max().map(|last| {
            Rc::new(Asked {
                name: Q::NAME,
                encoded: wire::encode_one(&query).unwrap_or_default(),
                decode: decode::<Q>,
                answers: RefCell::new((0..=*last).map(|_| None).collect()),
            })
        });
        if let Some(asked) = &asked {
            self.add(asked, remote, subject.as_ref(), expected);
        }
        move || {
            self.send(partitions);
            let reply = |at| {
                if let Some((replica, outline)) = self.local(partitions, at) {
                    return match subject.as_ref().is_none_or(|it| it.is_in(replica)) {
                        true => Some(query.run(replica)),
                        false => {
                            query.without_subject(outline.get_or_init(|| Outline::of(replica)))
                        }
                    };
                }
                let answer = asked.as_ref()?.answers.borrow_mut()[at].take();
                missed::note(at, answer.is_none(), answer.as_ref().is_some_and(|it| it.1));
                match answer?.0 {
                    Answer::Reply(reply) => Some(*reply.downcast().ok()?),
                    Answer::Lacking(outline) => query.without_subject(&outline),
                }
            };
            indexes
                .into_iter()
                .map(|at| is_read(at).then(|| reply(at))?)
                .collect()
        }
    }

    fn local(&self, partitions: &Partitions, at: usize) -> Option<&Local> {
        let all = || {
            partitions
                .clients()
                .iter()
                .map(|it| Some((it.local()?, OnceCell::new())))
                .collect()
        };
        self.local.get_or_init(all).get(at)?.as_ref()
    }

    fn add(
        &self,
        asked: &Rc<Asked>,
        remote: Vec<usize>,
        subject: Option<&Subject>,
        expected: &[u64],
    ) {
        let (sent, withheld): (Vec<_>, Vec<_>) = remote
            .into_iter()
            .partition(|at| subject.is_none() || expected.get(*at) > Some(&0));
        sent.into_iter().for_each(|at| self.queue(at, asked));
        if let Some(subject) = subject {
            self.withheld
                .borrow_mut()
                .entry(subject.clone())
                .or_default()
                .push((asked.clone(), withheld));
        }
    }

    fn queue(&self, at: usize, asked: &Rc<Asked>) {
        self.queued
            .borrow_mut()
            .entry((at, asked.name))
            .or_default()
            .push(asked.clone());
    }

    fn send(&self, partitions: &Partitions) {
        let withheld = self.withheld.take();
        let mut subjects: BTreeMap<usize, Vec<Subject>> = BTreeMap::new();
        for (subject, queries) in &withheld {
            for at in queries.iter().flat_map(|it| &it.1) {
                let list = subjects.entry(*at).or_default();
                if list.last() != Some(subject) {
                    list.push(subject.clone());
                }
            }
        }
        let ask = |(at, subjects)| {
            Some((
                at,
                self.start(partitions, Request::new(at, &[&Relevant(subjects)])?)?,
            ))
        };
        let asked = Vec::from_iter(subjects.into_iter().filter_map(ask));
        self.exchange(partitions);
        let receive = |(at, pending)| {
            let reply = wait_for(pending)?;
            let [(outline, present)]: [<Relevant as Query>::Reply; 1] =
                reply.decode(Relevant::NAME)?;
            Some((at, (Rc::new(outline), present, reply.stale)))
        };
        let found = BTreeMap::from_iter(asked.into_iter().filter_map(receive));
        for (subject, queries) in &withheld {
            for (asked, at) in queries
                .iter()
                .flat_map(|(asked, all)| all.iter().map(move |at| (asked, *at)))
            {
                match found.get(&at) {
                    Some((_, present, _)) if present.binary_search(subject).is_ok() => {
                        self.queue(at, asked)
                    }
                    Some((outline, _, stale)) => {
                        asked.answers.borrow_mut()[at] =
                            Some((Answer::Lacking(outline.clone()), *stale))
                    }
                    None => {}
                }
            }
        }
        self.exchange(partitions);
    }

    fn start(&self, partitions: &Partitions, request: Request) -> Option<Pending> {
        (!self
            .missing
            .contains(&partitions.client(request.partition).name()))
        .then(|| partitions.transport.start(request))
    }

    /// Sends what is queued, and waits for the replies.
    fn exchange(&self, partitions: &Partitions) {
        let (queued, mut sent) = (self.queued.take(), Vec::new());
        for (&(partition, name), queries) in &queued {
            for queries in queries.chunks(QUERIES_MAX) {
                let body = wire::join(&Vec::from_iter(queries.iter().map(|it| &*it.encoded)));
                let pending = body.ok().and_then(|body| {
                    self.start(
                        partitions,
                        Request {
                            partition,
                            name,
                            body: body.into(),
                        },
                    )
                });
                sent.push((partition, queries, pending));
            }
        }
        for (at, queries, pending) in sent {
            let Some(reply) = pending.and_then(wait_for) else {
                continue;
            };
            let replies = (queries[0].decode)(&reply).filter(|it| it.len() == queries.len());
            for (asked, one) in queries.iter().zip(replies.unwrap_or_default()) {
                asked.answers.borrow_mut()[at] = Some((Answer::Reply(one), reply.stale));
            }
        }
    }
}
