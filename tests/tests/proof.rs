//! Convergence certificates and the catalog at a past time.
