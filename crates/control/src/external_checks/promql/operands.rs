//! The ways in which an operand loses series before Muster compares them.

use promql_parser::parser::token::{
    T_ADD, T_AVG, T_COUNT, T_DIV, T_LAND, T_LOR, T_LUNLESS, T_MAX, T_MIN, T_MUL, T_SUM, TokenType,
};
use promql_parser::parser::{BinModifier, BinaryExpr, Expr, ParenExpr, VectorMatchCardinality};

use super::Matching;
use super::shapes::{is_constant, is_filter, is_scalar, matching, unwrapped};

/// Rewrites `count(up == 0)`, which is empty when every target is up, to `sum(up == bool 0)`, which is 0.
pub(super) fn count_from_zero(expr: &mut Expr) {
    match expr {
        Expr::Paren(paren) => count_from_zero(&mut paren.expr),
        Expr::Binary(binary)
            if !binary.op.is_set_operator()
                || binary.op.id() == T_LOR && is_constant(&binary.rhs) =>
        {
            count_from_zero(&mut binary.lhs);
            count_from_zero(&mut binary.rhs);
        }
        Expr::Aggregate(count) if count.op.id() == T_COUNT => {
            if let Expr::Binary(filter) = unwrapped(&count.expr)
                && is_filter(filter)
            {
                let mut filter = filter.clone();
                filter.modifier.get_or_insert_default().return_bool = true;
                *count.expr = Expr::Binary(filter);
                count.op = TokenType::new(T_SUM);
            }
        }
        Expr::Aggregate(outer) if matches!(outer.op.id(), T_SUM | T_AVG | T_MIN | T_MAX) => {
            count_from_zero(&mut outer.expr)
        }
        _ => {}
    }
}

/// Whether a comparison removes series by the value under test. One in a divisor, in a join or on the right of `and` or
/// `unless` selects by another value, and an overall count reflects what was removed.
pub(super) fn hides_series(expr: &Expr) -> bool {
    match unwrapped(expr) {
        Expr::Binary(binary) if is_filter(binary) => true,
        Expr::Binary(binary) if is_join(binary) => hides_series(sides(binary).0),
        Expr::Binary(binary) => {
            let selects =
                binary.op.id() == T_DIV || binary.op.is_set_operator() && binary.op.id() != T_LOR;
            hides_series(&binary.lhs) || !selects && hides_series(&binary.rhs)
        }
        Expr::Aggregate(count) if count.op.id() == T_COUNT && count.modifier.is_none() => false,
        other => arguments(other).into_iter().any(hides_series),
    }
}

/// The expression with `bool` on its comparisons, so that it has a series wherever there is data to compare.
pub(super) fn unfiltered(expr: &Expr) -> Expr {
    fn rewrite(expr: &mut Expr) {
        match expr {
            Expr::Binary(binary) => {
                if is_filter(binary) {
                    binary.modifier.get_or_insert_default().return_bool = true;
                }
                rewrite(&mut binary.lhs);
                if binary.op.id() != T_LUNLESS {
                    rewrite(&mut binary.rhs);
                }
            }
            Expr::Paren(paren) => rewrite(&mut paren.expr),
            Expr::Unary(unary) => rewrite(&mut unary.expr),
            Expr::Aggregate(aggregate) => rewrite(&mut aggregate.expr),
            Expr::Subquery(subquery) => rewrite(&mut subquery.expr),
            Expr::Call(call) => call.args.args.iter_mut().for_each(|arg| rewrite(arg)),
            _ => {}
        }
    }

    let mut expr = expr.clone();
    rewrite(&mut expr);
    expr
}

/// Queries for the series that vector matching drops: `a unless b` for `a / b`. As in a comparison, the right side may
/// have more series than the left, except in a sum.
pub(super) fn unmatched(expr: &Expr) -> Vec<Expr> {
    let Expr::Binary(binary) = unwrapped(expr) else {
        return arguments(unwrapped(expr))
            .into_iter()
            .flat_map(unmatched)
            .collect();
    };

    let (own, other) = sides(binary);
    let mut found = unmatched(own);
    if binary.op.is_set_operator() || is_join(binary) {
        // Series that are out of scope, or that `or` has a value for, are not missed.
        let (operator, matching) = match binary.op.id() {
            T_LOR if is_constant(other) => (T_LUNLESS, None),
            T_LOR => (T_LUNLESS, matching(binary)),
            T_MUL => (T_LAND, matching(binary)),
            id => (id, matching(binary)),
        };
        let scoped = |dropped: &Expr| {
            set_operation(dropped, TokenType::new(operator), matching.clone(), other)
        };
        return found.iter().map(scoped).collect();
    }

    let is_sum = binary.op.id() == T_ADD && !is_grouped(binary);
    if is_sum || is_scalar(own) {
        found.extend(unmatched(other));
    }

    if !is_scalar(own) && !is_scalar(other) {
        let unless = |left: &Expr, right: &Expr| {
            set_operation(
                left,
                TokenType::new(T_LUNLESS),
                matching(binary),
                &unfiltered(right),
            )
        };
        found.push(unless(own, other));
        found.extend(is_sum.then(|| unless(other, own)));
    }
    found
}

fn set_operation(left: &Expr, op: TokenType, matching: Matching, right: &Expr) -> Expr {
    let enclosed = |expr: &Expr| {
        Box::new(Expr::Paren(ParenExpr {
            expr: Box::new(unwrapped(expr).clone()),
        }))
    };
    Expr::Binary(BinaryExpr {
        op,
        lhs: enclosed(left),
        rhs: enclosed(right),
        modifier: Some(BinModifier {
            matching,
            ..BinModifier::default()
        }),
    })
}

/// The side whose series the result has, then the other.
fn sides(binary: &BinaryExpr) -> (&Expr, &Expr) {
    match binary.modifier.as_ref().map(|modifier| &modifier.card) {
        Some(VectorMatchCardinality::OneToMany(_)) => (&binary.rhs, &binary.lhs),
        _ => (&binary.lhs, &binary.rhs),
    }
}

fn is_grouped(binary: &BinaryExpr) -> bool {
    matches!(
        binary.modifier.as_ref().map(|modifier| &modifier.card),
        Some(VectorMatchCardinality::ManyToOne(_) | VectorMatchCardinality::OneToMany(_))
    )
}

/// `a * on(host) group_left info` is the idiom for selecting series by their metadata.
fn is_join(binary: &BinaryExpr) -> bool {
    binary.op.id() == T_MUL && is_grouped(binary)
}

/// The subexpressions of anything but a binary operation or parentheses.
fn arguments(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::Aggregate(aggregate) => vec![&aggregate.expr],
        Expr::Unary(unary) => vec![&unary.expr],
        Expr::Subquery(subquery) => vec![&subquery.expr],
        Expr::Call(call) => call.args.args.iter().map(|arg| &**arg).collect(),
        _ => vec![],
    }
}
