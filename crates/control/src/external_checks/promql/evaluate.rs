//! Decides a check from its query results, series by series, in three-valued logic.

use std::collections::{BTreeMap, BTreeSet};

use fleet::rollout::CheckResult;
use promql_parser::parser::LabelModifier;
use promql_parser::parser::token::{T_EQLC, T_GTE, T_GTR, T_LSS, T_LTE, TokenType};

use super::{Assertion, Bound, Condition, Labels, Matching, Sample};

const NAME_LABEL: &str = "__name__";
/// How much of a series or query a reason quotes.
const QUOTED_BYTES_MAX: usize = 120;
static NO_LABELS: Labels = Labels::new();

/// Ordered so that `and` is the minimum. The text is the reason.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Truth {
    False(String),
    Unknown(String),
    /// Unknown because a query returned nothing. Only this is replaced by a fallback.
    NoData(String),
    True,
}

/// The truth of a condition for each series. Never empty. An entry without labels applies to every series.
type Outcomes<'a> = Vec<(&'a Labels, Truth)>;

/// The labels by which two series match.
type Signature<'a> = Vec<(&'a String, &'a String)>;

struct Results<'a> {
    queries: &'a [String],
    samples: &'a [Vec<Sample>],
}

impl Assertion {
    /// `samples` has the result of each of [`Assertion::queries`], in order.
    pub fn evaluate(&self, samples: &[Vec<Sample>]) -> CheckResult {
        let results = Results {
            queries: &self.queries,
            samples,
        };
        let outcomes = results.of(&self.condition);
        let failing = outcomes
            .iter()
            .filter(|(_, truth)| matches!(truth, Truth::False(_)));
        match (worst(&outcomes), failing.count()) {
            (Truth::True, _) => CheckResult::Pass,
            (Truth::False(why), 1) => CheckResult::Fail(why),
            (Truth::False(why), count) => CheckResult::Fail(format!("{why} ({count} series fail)")),
            (Truth::Unknown(why) | Truth::NoData(why), _) => CheckResult::Inconclusive(why),
        }
    }
}

impl<'a> Results<'a> {
    fn of(&self, condition: &Condition) -> Outcomes<'a> {
        match condition {
            Condition::Compare {
                subject,
                unmatched,
                operator,
                bound,
            } => {
                let mut outcomes = self.compare(*subject, *operator, bound);
                // An empty subject is "no data", for which the check may have a fallback.
                if let Some(query) = unmatched.filter(|_| !self.samples[*subject].is_empty()) {
                    outcomes.extend(self.samples[query].iter().map(|sample| {
                        let why = format!(
                            "{} has no match on the other side of an operator in {}",
                            self.series_name(query, &sample.labels),
                            self.quote(*subject)
                        );
                        (&sample.labels, Truth::Unknown(why))
                    }));
                }
                outcomes
            }
            Condition::Absent(query) => overall(match self.samples[*query].is_empty() {
                true => Truth::False(format!(
                    "{} is false: the series exists",
                    self.quote(*query)
                )),
                false => Truth::True,
            }),
            Condition::And(left, right) => [self.of(left), self.of(right)].concat(),
            Condition::Or(left, right, matching) => {
                either(&self.of(left), &self.of(right), matching)
            }
            Condition::Fallback(condition, default) => {
                let default = worst(&self.of(default));
                let mut outcomes = self.of(condition);
                for (_, truth) in &mut outcomes {
                    if matches!(truth, Truth::NoData(_)) {
                        truth.clone_from(&default);
                    }
                }
                outcomes
            }
            Condition::Scope {
                condition,
                query,
                matching,
                keep_matched,
            } => self.scoped(condition, *query, matching, *keep_matched),
        }
    }

    fn scoped(
        &self,
        condition: &Condition,
        query: usize,
        matching: &Matching,
        keep_matched: bool,
    ) -> Outcomes<'a> {
        let scope = self.samples[query].iter();
        let scope: BTreeSet<_> = scope
            .map(|sample| signature(&sample.labels, matching))
            .collect();
        let mut outcomes = self.of(condition);
        outcomes.retain(|(labels, truth)| {
            // A total such as `sum(x) < 1` has no labels to match, and must not be lost for that.
            let is_total = labels.is_empty() && keep_matched && !scope.is_empty();
            is_total
                || matches!(truth, Truth::NoData(_))
                || scope.contains(&signature(labels, matching)) == keep_matched
        });

        if outcomes.is_empty() {
            return overall(Truth::NoData(format!(
                "no data: no series is left after matching {}",
                self.quote(query)
            )));
        }
        outcomes
    }

    fn compare(&self, subject: usize, operator: TokenType, bound: &Bound) -> Outcomes<'a> {
        if self.samples[subject].is_empty() {
            return overall(Truth::NoData(format!(
                "no data for {}; if no data means zero, write `(… or vector(0))` before the comparison",
                self.quote(subject)
            )));
        }

        let mut bounds: BTreeMap<Signature<'_>, Vec<f64>> = BTreeMap::new();
        if let Bound::Query(query, matching) = bound {
            for sample in &self.samples[*query] {
                bounds
                    .entry(signature(&sample.labels, matching))
                    .or_default()
                    .push(sample.value);
            }
        }

        let truth = |sample: &'a Sample| {
            let name = || self.series_name(subject, &sample.labels);
            let limit = match bound {
                Bound::Number(number) => *number,
                Bound::Query(query, matching) => {
                    match bounds
                        .get(&signature(&sample.labels, matching))
                        .map_or(&[][..], Vec::as_slice)
                    {
                        [one] => *one,
                        found => {
                            return Truth::Unknown(format!(
                                "{} matches {} series of {}, expected 1",
                                name(),
                                found.len(),
                                self.quote(*query)
                            ));
                        }
                    }
                }
            };

            let reason = || {
                format!(
                    "{} is {}, expected {operator} {limit}",
                    name(),
                    sample.value
                )
            };

            match satisfies(sample.value, operator, limit) {
                Some(true) => Truth::True,
                Some(false) => Truth::False(reason()),
                None => Truth::Unknown(reason()),
            }
        };

        self.samples[subject]
            .iter()
            .map(|sample| (&sample.labels, truth(sample)))
            .collect()
    }

    fn series_name(&self, query: usize, labels: &Labels) -> String {
        let pairs = signature(labels, &None).into_iter();
        let pairs: Vec<String> = pairs
            .map(|(key, value)| format!("{key}={value:?}"))
            .collect();
        if pairs.is_empty() {
            return self.quote(query);
        }
        let metric = labels.get(NAME_LABEL).map_or("", String::as_str);
        shortened(&format!("{metric}{{{}}}", pairs.join(",")))
    }

    fn quote(&self, query: usize) -> String {
        format!("`{}`", shortened(&self.queries[query]))
    }
}

/// `None` if either side is NaN.
fn satisfies(value: f64, operator: TokenType, limit: f64) -> Option<bool> {
    let order = value.partial_cmp(&limit)?;
    Some(match operator.id() {
        T_LSS => order.is_lt(),
        T_LTE => order.is_le(),
        T_GTR => order.is_gt(),
        T_GTE => order.is_ge(),
        T_EQLC => order.is_eq(),
        _ => order.is_ne(),
    })
}

/// `left or right`: each series must satisfy one of the two.
fn either<'a>(left: &Outcomes<'a>, right: &Outcomes<'a>, matching: &Matching) -> Outcomes<'a> {
    let unmatched = right.iter().zip(counterparts(right, left, matching));
    let unmatched = unmatched.filter(|(_, other)| other.is_none());
    let pairs = left
        .iter()
        .zip(counterparts(left, right, matching))
        .chain(unmatched);
    pairs
        .map(|((labels, own), other)| (*labels, own.clone().or(other)))
        .collect()
}

/// For each of `series`, the worst of the outcomes in `others` that apply to it.
fn counterparts(
    series: &Outcomes<'_>,
    others: &Outcomes<'_>,
    matching: &Matching,
) -> Vec<Option<Truth>> {
    let mut index: BTreeMap<Signature<'_>, &Truth> = BTreeMap::new();
    for (labels, truth) in others {
        let known = index.entry(signature(labels, matching)).or_insert(truth);
        *known = truth.min(*known);
    }

    let of_all = worst(others);
    let found = series
        .iter()
        .map(|(labels, _)| match signature(labels, matching) {
            own if own.is_empty() => Some(of_all.clone()),
            own => [own, vec![]]
                .iter()
                .filter_map(|key| index.get(key).copied())
                .min()
                .cloned(),
        });
    found.collect()
}

impl Truth {
    fn or(self, other: Option<Truth>) -> Truth {
        match (self, other) {
            (Truth::True, _) | (_, Some(Truth::True)) => Truth::True,
            (Truth::False(why), Some(Truth::False(_))) => Truth::False(why),
            (Truth::False(why), _) | (_, Some(Truth::False(why))) => {
                Truth::Unknown(format!("{why}, and the other side of `or` has no value"))
            }
            (own, Some(other)) => own.min(other),
            (own, None) => own,
        }
    }
}

fn overall(truth: Truth) -> Outcomes<'static> {
    vec![(&NO_LABELS, truth)]
}

fn worst(outcomes: &Outcomes<'_>) -> Truth {
    let worst = outcomes.iter().map(|(_, truth)| truth).min().cloned();
    worst.unwrap_or_else(|| Truth::NoData("no data".to_owned()))
}

fn signature<'a>(labels: &'a Labels, matching: &Matching) -> Signature<'a> {
    let counts = |key: &String| match matching {
        Some(LabelModifier::Include(on)) => on.labels.contains(key),
        Some(LabelModifier::Exclude(ignoring)) => {
            key != NAME_LABEL && !ignoring.labels.contains(key)
        }
        None => key != NAME_LABEL,
    };
    labels.iter().filter(|(key, _)| counts(key)).collect()
}

fn shortened(text: &str) -> String {
    match text.floor_char_boundary(QUOTED_BYTES_MAX) {
        end if end < text.len() => format!("{}…", &text[..end]),
        _ => text.to_owned(),
    }
}
