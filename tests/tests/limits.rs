//! What one caller can make the server spend.
