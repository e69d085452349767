//! Tells the kinds of PromQL expressions apart.

use promql_parser::parser::value::ValueType;
use promql_parser::parser::{BinaryExpr, Expr};

use super::Matching;

pub(super) fn unwrapped(mut expr: &Expr) -> &Expr {
    while let Expr::Paren(paren) = expr {
        expr = &paren.expr;
    }
    expr
}

/// `vector(1)` or `vector(0) < 1`. As an alternative it would pass every check, so it can only mean a default.
pub(super) fn is_constant(expr: &Expr) -> bool {
    match unwrapped(expr) {
        Expr::NumberLiteral(_) => true,
        Expr::Call(call) => {
            call.func.name == "vector" && call.args.args.iter().all(|arg| is_constant(arg))
        }
        Expr::Binary(binary) => is_constant(&binary.lhs) && is_constant(&binary.rhs),
        _ => false,
    }
}

pub(super) fn is_scalar(expr: &Expr) -> bool {
    expr.value_type() == ValueType::Scalar
}

pub(super) fn is_filter(binary: &BinaryExpr) -> bool {
    binary.op.is_comparison_operator() && !binary.return_bool()
}

pub(super) fn matching(binary: &BinaryExpr) -> Matching {
    binary.modifier.as_ref()?.matching.clone()
}
