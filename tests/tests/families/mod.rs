//! Writing families: add-ons, variables, recipes and imports.

mod addons;
mod connect;
mod defaults;
mod recipes;
mod review;
mod variables;
