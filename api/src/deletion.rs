//! Deletions are in [`control::ops::deletion`].
