//! Shows what an edit does to records: a role's old and new config run on the same samples, and their exports are compared.

mod compare;
mod delivery;
mod files;
mod inputs;
mod numbers;
mod side;
mod sources;

use std::collections::BTreeSet;

use futures::future::try_join;
use itertools::Itertools;
use otelconfig::judge::leak_test::Signal;
use proto::api::{RecordChange, ReviewContentResponse, RoleConfigs, RoleContent, SampleFile};

use self::compare::Comparison;
use self::delivery::Run;
use self::inputs::{Inputs, Samples};
use self::side::Side;
use crate::collector::Collector;
use crate::sample::SampleError;
use crate::session::TIME_MAX;

pub const SAMPLES_MAX: usize = 32;

/// Of one role.
const CHANGES_MAX: usize = 20;

/// An edit of one family, with the samples to try it on.
pub struct Review {
    /// Unchanged roles too, since they can read the logs that a changed one receives.
    roles: Vec<Role>,
    samples: Samples,
    not_checked: Vec<String>,
}

struct Role {
    name: String,
    row: String,
    /// Before and after.
    sides: [Side; 2],
}

impl Review {
    /// It parses every config and sample.
    ///
    /// # Errors
    ///
    /// A sentence that says which sample cannot be used.
    pub fn new(roles: &[RoleConfigs], samples: Vec<SampleFile>) -> Result<Review, String> {
        let mut review = Review {
            roles: vec![],
            samples: Samples::parse(samples)?,
            not_checked: vec![],
        };
        for role in roles {
            match Side::of(&role.before).and_then(|old| Ok([old, Side::of(&role.after)?])) {
                Ok(sides) => review.roles.push(Role {
                    name: role.role.clone(),
                    row: role.row.clone(),
                    sides,
                }),
                Err(why) if role.before != role.after => {
                    review.not_checked.push(of_role(&role.role, &why))
                }
                Err(_) => {}
            }
        }
        Ok(review)
    }

    /// Otherwise the edit is of settings that no record depends on, such as an exporter's.
    pub fn needs_collector(&self) -> bool {
        self.roles.iter().any(Role::is_edited)
    }

    /// The result without a run. `why` says why there is none.
    pub fn skip(mut self, why: &str) -> ReviewContentResponse {
        if self.needs_collector() {
            self.not_checked.push(why.to_owned());
        }
        ReviewContentResponse {
            roles: self.roles.iter().filter_map(Role::without_run).collect(),
            not_checked: self.not_checked,
            ..ReviewContentResponse::default()
        }
    }

    /// Runs one collector for the logs, and then two for each edited role.
    pub async fn run(mut self, collector: &Collector) -> ReviewContentResponse {
        let inputs = match in_time(self.samples.inputs(collector, &self.roles)).await {
            Ok(inputs) => inputs,
            Err(error) => return self.skip(&error.to_string()),
        };

        let mut response = ReviewContentResponse::default();
        let is_any_masked = self.roles.iter().any(|it| it.sides[1].has_overlays);
        for (role, inputs) in self.roles.iter().zip(inputs) {
            if !role.is_edited() {
                response.roles.extend(role.without_run());
                continue;
            }

            let gaps = match in_time(role.compare(collector, &inputs, is_any_masked)).await {
                Ok(content) => {
                    response.roles.push(content);
                    response.generated = self.samples.is_generated;
                    role.gaps(&inputs)
                }
                Err(error) => {
                    response.roles.extend(role.without_run());
                    vec![error.to_string()]
                }
            };
            self.not_checked
                .extend(gaps.iter().map(|it| of_role(&role.name, it)));
        }

        response.not_checked = self.not_checked;
        response
    }
}

fn of_role(role: &str, sentence: &str) -> String {
    format!("Role {role}: {sentence}")
}

async fn in_time<T>(work: impl Future<Output = Result<T, SampleError>>) -> Result<T, SampleError> {
    let done = tokio::time::timeout(TIME_MAX, work).await;
    done.map_err(|_| SampleError::TimedOut)?
}

impl Role {
    fn is_edited(&self) -> bool {
        let [old, new] = &self.sides;
        old.rig != new.rig || old.readers != new.readers || old.bypassed != new.bypassed
    }

    async fn compare(
        &self,
        collector: &Collector,
        inputs: &Inputs,
        is_any_masked: bool,
    ) -> Result<RoleContent, SampleError> {
        let [old, new] = &self.sides;
        let run = async |side: usize| {
            let mut run = Run::start(collector, &self.sides[side].rig).await?;
            let delivered = run.send(&inputs.requests[side]).await?;
            Ok::<_, SampleError>((run, delivered))
        };
        let ((mut old_run, before), (_, after)) = try_join(run(0), run(1)).await?;

        // An overlay that masks only another role has not seen this one's records. If the edit changes what is masked, one
        // side has the values that the other hides.
        let is_masked_alike = old.rig.masks() == new.rig.masks();
        let is_covered = !is_any_masked || old.has_overlays && new.has_overlays;
        let mut comparison = Comparison {
            totals: inputs.numbers.totals(),
            exporters: new.exporters(),
            volatile: BTreeSet::new(),
            may_join: inputs.may_join,
            shows_values: is_covered && is_masked_alike,
            // No masking has seen an error.
            shows_errors: !is_any_masked && is_masked_alike && new.rig.masks().is_empty(),
        };
        let mut changes = comparison.changes(&before, &after);
        if !changes.is_empty() {
            // A field such as the present time differs in every run.
            comparison.volatile =
                compare::differing_fields(&before, &old_run.send(&inputs.requests[0]).await?);
            changes = comparison.changes(&before, &after);
        }

        changes.extend(old.sources.changes(&new.sources, &inputs.fed()));
        Ok(self.content(comparison.totals.values().sum(), changes))
    }

    /// What its settings alone show, if anything.
    fn without_run(&self) -> Option<RoleContent> {
        let [old, new] = &self.sides;
        let changes = old.sources.changes(&new.sources, &BTreeSet::new());
        (!changes.is_empty()).then(|| self.content(0, changes))
    }

    fn content(&self, records: u64, mut changes: Vec<RecordChange>) -> RoleContent {
        changes.sort_by_key(|it| it.kind);
        let more_changes = changes.split_off(changes.len().min(CHANGES_MAX)).len() as u64;
        RoleContent {
            role: self.name.clone(),
            row: self.row.clone(),
            records,
            changes,
            more_changes,
        }
    }

    /// The edited components that the run says nothing about.
    fn gaps(&self, inputs: &Inputs) -> Vec<String> {
        let [old, new] = &self.sides;
        let unread = new.readers.iter().filter(|(id, own)| {
            !old.readers.values().contains(own) && !inputs.read_by.contains(*id)
        });
        let untried = (new.rig.untried(&old.rig, &inputs.fed()).into_iter())
            .chain(unread.map(|(id, _)| (id.as_str(), Signal::Logs)))
            .map(|(id, signal)| format!("{} from {id}", signal.name()))
            .unique()
            .join(", ");
        let unresolved = new.rig.unresolved_edits(&old.rig).join(", ");

        let all = old.bypassed.keys().chain(new.bypassed.keys()).unique();
        let bypassed = all
            .filter(|it| old.bypassed.get(*it) != new.bypassed.get(*it))
            .join(", ");

        let gaps = [
            ("no sample has", untried),
            (
                "a sample has no values for the references of processor",
                unresolved,
            ),
            ("a sample does not run", bypassed),
        ];
        let gaps = gaps.into_iter().filter(|it| !it.1.is_empty());
        gaps.map(|(what, components)| format!("{what} {components}"))
            .collect()
    }
}
