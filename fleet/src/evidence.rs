//! Judges flow and resource use against baselines and a control group.
