//! Convergence certificates.
