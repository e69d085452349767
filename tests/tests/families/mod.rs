//! Writing families: add-ons, variables, recipes and imports.

mod addons;
mod connect;
mod recipes;
mod review;
mod variables;
