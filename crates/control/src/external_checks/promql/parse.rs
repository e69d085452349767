//! Splits a PromQL expression into conditions and the queries that they need.

use promql_parser::parser::token::{T_GTE, T_GTR, T_LAND, T_LOR, T_LSS, T_LTE, T_NEQ, TokenType};
use promql_parser::parser::value::ValueType;
use promql_parser::parser::{self, BinaryExpr, Expr, LabelModifier, VectorMatchCardinality};

use super::operands::{count_from_zero, hides_series, unfiltered, unmatched};
use super::shapes::{is_constant, is_filter, is_scalar, matching, unwrapped};
use super::{Assertion, Bound, Condition};

const TEXT_BYTES_MAX: usize = 16 << 10;
/// Bounds the depth of the syntax tree, which the parser and this module walk recursively.
const OPERATORS_MAX: usize = 200;
/// Each operand takes one request to Prometheus for an evaluation, or two if it matches vectors.
const OPERANDS_MAX: usize = 16;

const NESTED_FILTER: &str = "a nested comparison only filters series, so violations would go unnoticed: remove it, or \
                             count them, as in `count(up == 0) < 1`";

impl Assertion {
    /// Rejects invalid PromQL, and expressions whose comparison would not decide the result.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (quoted, code) = scan(text);
        if text.len() > TEXT_BYTES_MAX || operators(&code) > OPERATORS_MAX {
            return Err(format!(
                "the expression has more than {TEXT_BYTES_MAX} bytes or {OPERATORS_MAX} operators: split it into several checks"
            ));
        }

        let expr = parser::parse(&quoted).map_err(|why| format!("invalid PromQL: {why}"))?;
        if !matches!(expr.value_type(), ValueType::Vector | ValueType::Scalar) {
            return Err(
                "the expression must return an instant vector or a scalar, as in `rate(x[5m]) < 1`"
                    .to_owned(),
            );
        }

        let mut queries = Queries::default();
        let condition = queries.condition(&expr)?;
        if queries.all.len() - queries.auxiliary > OPERANDS_MAX {
            return Err(format!(
                "the expression has more than {OPERANDS_MAX} operands: split it into several checks"
            ));
        }

        Ok(Assertion {
            queries: queries.all,
            condition,
        })
    }
}

/// Returns the text with backtick strings in double quotes, because the parser wrongly reads escapes in them, and the
/// text outside of strings. Comments are removed from both.
fn scan(text: &str) -> (String, String) {
    let mut quoted = String::new();
    let mut code = String::new();
    let mut open = None;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (open, c) {
            (None, '#') => open = Some('#'),
            (Some('#'), c) if c != '\n' && c != '\r' => {}
            (Some('`'), '\\' | '"' | '\n') => quoted.extend(c.escape_default()),
            (Some(_), '\\') => quoted.extend([Some(c), chars.next()].into_iter().flatten()),
            (Some(quote), c) if quote != c && quote != '#' => quoted.push(c),
            _ => {
                open = (open.is_none() && "\"'`".contains(c)).then_some(c);
                quoted.push(if c == '`' { '"' } else { c });
                code.push(c);
            }
        }
    }
    (quoted, code)
}

/// An upper bound that needs no parsing.
fn operators(text: &str) -> usize {
    let lower = text.to_ascii_lowercase();
    let words = lower.split(|c: char| !c.is_ascii_alphabetic());
    words
        .filter(|word| ["and", "or", "unless", "atan"].contains(word))
        .count()
        + text.matches(|c| "(+-*/%^<>=".contains(c)).count()
}

#[derive(Default)]
struct Queries {
    all: Vec<String>,
    /// How many of them search for unmatched series.
    auxiliary: usize,
}

impl Queries {
    fn add(&mut self, expr: &Expr) -> usize {
        self.add_text(unwrapped(expr).to_string())
    }

    fn add_text(&mut self, text: String) -> usize {
        self.all
            .iter()
            .position(|known| *known == text)
            .unwrap_or_else(|| {
                self.all.push(text);
                self.all.len() - 1
            })
    }

    fn operand(&mut self, expr: &Expr) -> usize {
        let mut expr = expr.clone();
        count_from_zero(&mut expr);
        self.add(&expr)
    }

    fn compare(
        &mut self,
        subject: &Expr,
        operator: TokenType,
        bound: impl FnOnce(&mut Self) -> Bound,
    ) -> Result<Condition, String> {
        let mut subject = subject.clone();
        count_from_zero(&mut subject);
        if hides_series(&subject) {
            return Err(NESTED_FILTER.to_owned());
        }

        let dropped: Vec<String> = unmatched(&subject).iter().map(Expr::to_string).collect();
        let subject = self.add(&subject);
        let bound = bound(self);
        let operands = self.all.len();
        let unmatched = (!dropped.is_empty()).then(|| self.add_text(dropped.join(" or ")));
        self.auxiliary += self.all.len() - operands;
        Ok(Condition::Compare {
            subject,
            unmatched,
            operator,
            bound,
        })
    }

    fn condition(&mut self, expr: &Expr) -> Result<Condition, String> {
        match unwrapped(expr) {
            Expr::Binary(binary) if binary.op.is_comparison_operator() => {
                Ok(self.comparison(binary)?.0)
            }
            Expr::Binary(binary) if is_condition(expr) => self.combination(binary),
            Expr::Call(call) if is_absent(expr) => {
                let absent = Condition::Absent(self.add(expr));
                let Some(filtered) = call.args.args.first().filter(|arg| has_filter(arg)) else {
                    return Ok(absent);
                };
                // `absent(x > 1)` also holds without any `x`, which is no evidence.
                let data = unfiltered(match unwrapped(filtered) {
                    Expr::Subquery(subquery) => &subquery.expr,
                    other => other,
                });
                let any = |_: &mut Self| Bound::Number(f64::NEG_INFINITY);
                let has_data = self.compare(&data, TokenType::new(T_GTE), any)?;
                Ok(Condition::And(absent.into(), has_data.into()))
            }
            _ if has_filter(expr) => Err(NESTED_FILTER.to_owned()),
            _ => self.compare(expr, TokenType::new(T_NEQ), |_| Bound::Number(0.0)),
        }
    }

    /// Also returns the operand whose series are tested, for chains such as `0 < x < 10`.
    fn comparison<'e>(&mut self, binary: &'e BinaryExpr) -> Result<(Condition, &'e Expr), String> {
        let (earlier, left) = match &*binary.lhs {
            Expr::Binary(inner) if is_filter(inner) => {
                let (condition, subject) = self.comparison(inner)?;
                (Some(condition), subject)
            }
            left => (None, left),
        };

        let right = &*binary.rhs;
        let cardinality = binary.modifier.as_ref().map(|modifier| &modifier.card);
        let group_right = matches!(cardinality, Some(VectorMatchCardinality::OneToMany(_)));
        let (subject, operator, bound) =
            match group_right || (is_scalar(left) && (!is_scalar(right) || is_constant(left))) {
                true => (right, mirrored(binary.op), left),
                false => (left, binary.op, right),
            };

        let compare = self.compare(subject, operator, |queries| match unwrapped(bound) {
            Expr::NumberLiteral(number) => Bound::Number(number.val),
            _ if is_scalar(bound) => {
                Bound::Query(queries.operand(bound), Some(LabelModifier::include(vec![])))
            }
            _ => Bound::Query(queries.operand(bound), matching(binary)),
        })?;

        Ok(match earlier {
            Some(earlier) => (Condition::And(earlier.into(), compare.into()), subject),
            None => (compare, subject),
        })
    }

    fn combination(&mut self, binary: &BinaryExpr) -> Result<Condition, String> {
        let BinaryExpr { op, lhs, rhs, .. } = binary;
        let uncompared = |side: &str| {
            format!(
                "the {side} side of `{op}` has no comparison: add one, or use parentheses, as in `(a {op} b) < 1`"
            )
        };
        if !is_condition(lhs) {
            return Err(uncompared("left"));
        }

        let left = Box::new(self.condition(lhs)?);
        Ok(match op.id() {
            T_LOR if is_constant(rhs) => Condition::Fallback(left, self.condition(rhs)?.into()),
            T_LOR if is_condition(rhs) => {
                Condition::Or(left, self.condition(rhs)?.into(), matching(binary))
            }
            T_LOR => return Err(uncompared("right")),
            T_LAND if is_condition(rhs) => Condition::And(left, self.condition(rhs)?.into()),
            id => Condition::Scope {
                condition: left,
                query: self.add(rhs),
                matching: matching(binary),
                keep_matched: id == T_LAND,
            },
        })
    }
}

fn is_condition(expr: &Expr) -> bool {
    match unwrapped(expr) {
        Expr::Binary(binary) if binary.op.is_set_operator() => {
            is_condition(&binary.lhs) || is_condition(&binary.rhs)
        }
        Expr::Binary(binary) => binary.op.is_comparison_operator(),
        other => is_absent(other),
    }
}

fn is_absent(expr: &Expr) -> bool {
    matches!(unwrapped(expr), Expr::Call(call) if matches!(call.func.name, "absent" | "absent_over_time"))
}

/// True if a filter decides the value, or whether there is one. [`hides_series`] judges those below a `bool` comparison.
fn has_filter(expr: &Expr) -> bool {
    match unwrapped(expr) {
        Expr::Binary(binary) if binary.op.is_comparison_operator() => is_filter(binary),
        Expr::Binary(binary) => has_filter(&binary.lhs) || has_filter(&binary.rhs),
        Expr::Aggregate(aggregate) => has_filter(&aggregate.expr),
        Expr::Unary(unary) => has_filter(&unary.expr),
        Expr::Subquery(subquery) => has_filter(&subquery.expr),
        Expr::Call(call) => call.args.args.iter().any(|arg| has_filter(arg)),
        _ => false,
    }
}

fn mirrored(operator: TokenType) -> TokenType {
    TokenType::new(match operator.id() {
        T_LSS => T_GTR,
        T_LTE => T_GTE,
        T_GTR => T_LSS,
        T_GTE => T_LTE,
        symmetric => symmetric,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_operands_are_sent_to_prometheus() {
        for (text, queries) in [
            ("sum(rate(x[5m])) < 1", &["sum(rate(x[5m]))"][..]),
            ("0 < x < 10", &["x"]),
            ("# it's\nx{a=`#\\d\"`} < 1", &[r##"x{a="#\\d\""}"##]),
            (
                "a / (b > 0) < bool c",
                &["a / (b > 0)", "c", "(a) unless (b > bool 0)"],
            ),
            ("count(up == 0) < 1", &["sum(up == bool 0)"]),
        ] {
            assert_eq!(Assertion::parse(text).unwrap().queries, queries);
        }
    }

    #[test]
    fn misleading_expressions_are_rejected_with_the_fix() {
        for (text, expected) in [
            ("sum(rate(x[5m]) < 1", "invalid PromQL"),
            ("x[5m]", "instant vector"),
            ("sum(x) or vector(0) < 1", "`(a or b) < 1`"),
            ("x < 1 or up", "right side of `or`"),
            ("up unless up == 0", "left side of `unless`"),
            ("min(up == 1)", "only filters"),
            ("sum by (host) (up == 1) > 0", "only filters"),
            ("count by (host) (up == 1 and x) > 0", "only filters"),
            ("max(x < 1) < 1", "only filters"),
            ("1 > bool scalar(max(x < 1))", "only filters"),
            ("(up == 1) == 1", "only filters"),
            ("(x > 0) >= 50", "only filters"),
            ("min((up == 1) == bool 1)", "only filters"),
            ("((x < 1) / y or vector(0)) < 1", "only filters"),
        ] {
            let error = Assertion::parse(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn the_deepest_allowed_expression_fits_the_stack() {
        for (open, close) in [
            ("(", ")"),
            ("abs(", ")"),
            ("-", ""),
            ("x + ", ""),
            ("x > ", ""),
            ("x or ", ""),
        ] {
            let nested = |depth| format!("{}x{}", open.repeat(depth), close.repeat(depth));
            let deepest = Assertion::parse(&nested(OPERATORS_MAX)).unwrap();
            assert!(
                deepest
                    .evaluate(&[vec![]])
                    .to_string()
                    .starts_with("inconclusive")
            );
            assert!(Assertion::parse(&nested(OPERATORS_MAX + 1)).is_err());
        }
    }
}
