//! What a PromQL check means. No I/O.
//!
//! A PromQL comparison is a filter: it drops the series that violate it, so its result cannot tell a violation from
//! missing data. A check is therefore split at its outer comparisons. Prometheus evaluates the operands, and Muster
//! compares every series.

mod evaluate;
mod operands;
mod parse;
mod shapes;

use std::collections::BTreeMap;

use promql_parser::parser::LabelModifier;
use promql_parser::parser::token::TokenType;

/// A parsed check.
#[derive(Debug)]
pub struct Assertion {
    /// The instant queries to run. Conditions refer to them by index.
    pub queries: Vec<String>,
    condition: Condition,
}

/// One series of a query result. A scalar has no labels, and a native histogram has the value NaN.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    pub labels: Labels,
    pub value: f64,
}

pub type Labels = BTreeMap<String, String>;

/// `on (…)` or `ignoring (…)`. Without either, all labels but the metric name must be equal.
type Matching = Option<LabelModifier>;

#[derive(Debug)]
enum Condition {
    /// Every series of `subject` satisfies `operator bound`.
    Compare {
        subject: usize,
        /// The series that `subject` loses to vector matching, as `a / b` does where `b` has none.
        unmatched: Option<usize>,
        operator: TokenType,
        bound: Bound,
    },
    /// `absent(…)`, whose empty result means false.
    Absent(usize),
    And(Box<Condition>, Box<Condition>),
    Or(Box<Condition>, Box<Condition>, Matching),
    /// `… or vector(1)`: the second condition decides where the first has no data.
    Fallback(Box<Condition>, Box<Condition>),
    /// `… and series` keeps the series that match the query; `… unless series` keeps the others.
    Scope {
        condition: Box<Condition>,
        query: usize,
        matching: Matching,
        keep_matched: bool,
    },
}

#[derive(Debug)]
enum Bound {
    Number(f64),
    Query(usize, Matching),
}
