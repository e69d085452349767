//! A team's boundary, a freeze, an approval and a pin cannot be circumvented.
