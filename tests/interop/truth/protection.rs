//! Compares Muster's verdict for each second with the personal data that arrived in it.
//!
//! | When the address arrived | Required verdict |
//! |---|---|
//! | Before the family had masking | Unknown, with a gap that is stated apart |
//! | While a new pattern was rolled out | Exposed, or any with a note that leaves the new rule out |
//! | From a backlog of the time before masking, or behind a cut link | Exposed or unknown |
//! | Before an adopted host first had a family with masking | Exposed or unknown |
//! | While Muster was down, from a collector that ended before Muster returned | Exposed or unknown |
//! | At any other time | Exposed |

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};
use system_tests::wait::{eventually_blocking, holds};

use super::ledger::{Ledger, Time};
use super::operator;
use crate::fleet::ARRIVAL;
use crate::site::Site;

pub const PROTECTED: &str = "PROTECTION_PROTECTED";
pub const EXPOSED: &str = "PROTECTION_EXPOSED";
const UNKNOWN: &str = "PROTECTION_UNKNOWN";
const EXEMPT: &str = "PROTECTION_EXEMPT";

/// The most that a record takes from its counter to a healthy backend.
const TRANSIT: Duration = Duration::from_millis(250);

/// What Muster must say of a time in which personal data arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Due {
    /// The family masked, but did not have this pattern yet.
    NewRule,
    /// The family did not have masking yet.
    Apart,
    /// Muster could not know what the collector ran, or the collector had no family yet.
    NotProtected,
    Exposed,
}

impl Due {
    fn is_met_by(self, leaks: &Value) -> bool {
        let verdict = &leaks["verdict"];
        let is = |protection: &str| verdict["protection"] == protection;
        let is_apart = |gap: &Value| {
            gap["protection"] == EXEMPT || gap["cause"] == "LEAK_GAP_CAUSE_NOT_RECORDED"
        };
        match self {
            Due::NewRule => {
                is(EXPOSED) || items(&verdict["notes"]).any(|it| it["kind"] == "not covered")
            }
            Due::Apart => is(UNKNOWN) && items(&leaks["period"]["gaps"]).any(is_apart),
            Due::NotProtected => is(EXPOSED) || is(UNKNOWN),
            Due::Exposed => is(EXPOSED),
        }
    }
}

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Protobuf's JSON has 64-bit numbers in quotes, and leaves out a zero.
pub fn integer(value: &Value) -> u64 {
    value.as_str().map_or(0, |it| it.parse().unwrap())
}

/// What Muster says about the only overlay.
pub fn statement(site: &Site, request: &Value) -> Value {
    operator::call(site, "OverlayService/GetLeaks", request)["overlays"][0].take()
}

/// Waits until all counts up to this time have arrived.
pub fn until_complete(site: &Site, until_ms: u64) {
    eventually_blocking(3 * ARRIVAL, "the period's counts", || {
        let leaks = statement(site, &json!({}));
        holds(integer(&leaks["period"]["completeMs"]) >= until_ms, leaks)
            .inspect_err(|_| sleep(Duration::from_secs(1)))
    });
}

/// The verdict and its gaps, on one line.
pub fn summary(leaks: &Value) -> String {
    let name = |it: &Value| {
        it["protection"]
            .as_str()
            .unwrap_or("none")
            .replace("PROTECTION_", "")
            .to_lowercase()
    };
    let gaps = items(&leaks["period"]["causes"])
        .map(|it| format!(", {} {}", it["name"].as_str().unwrap(), name(it)));
    name(&leaks["verdict"]) + &String::from_iter(gaps)
}

/// Fails unless each second with personal data has the verdict that is `due` for it. `None`: no overlay asked for masking.
pub fn check(site: &Site, ledger: &Ledger, due: impl Fn(Time) -> Option<Due>) {
    let second = |time: Time| ledger.unix_ms(time) / 1000;
    let mut periods = BTreeMap::new();
    for at in ledger.exposures() {
        let period = (second(at.saturating_sub(TRANSIT)), second(at) + 1);
        let strictest = periods.entry(period).or_insert(None);
        *strictest = due(at).max(*strictest);
    }
    if let Some((_, last_s)) = periods.keys().next_back() {
        until_complete(site, last_s * 1000);
    }
    let (mut verdicts, mut wrong) = (BTreeMap::<String, usize>::new(), Vec::new());
    for ((from_s, to_s), due) in periods {
        let Some(due) = due else { continue };
        let leaks = statement(
            site,
            &json!({"sinceMs": from_s * 1000, "untilMs": to_s * 1000}),
        );
        let line = format!("{due:?}: {}", summary(&leaks));
        if !due.is_met_by(&leaks) {
            let [from, to] = [from_s, to_s].map(|it| it - second(Time::ZERO));
            wrong.push(format!(
                "{from} to {to} s must be {line}: {}",
                leaks["verdict"]
            ));
        }
        *verdicts.entry(line).or_default() += 1;
    }
    println!("periods with personal data, by verdict: {verdicts:#?}");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn each_duty_accepts_only_its_verdicts() {
    use Due::{Apart, Exposed, NotProtected};
    for (protection, incomplete, gap, met) in [
        (PROTECTED, "", EXEMPT, &[][..]),
        (PROTECTED, "no rule yet", EXEMPT, &[]),
        (UNKNOWN, "", EXEMPT, &[Apart, NotProtected]),
        (UNKNOWN, "", UNKNOWN, &[NotProtected]),
        (EXPOSED, "no rule yet", EXEMPT, &[NotProtected, Exposed]),
    ] {
        let verdict = json!({"protection": protection, "incomplete": incomplete});
        let leaks = json!({"verdict": verdict, "period": {"gaps": [{"protection": gap}]}});
        for due in [Apart, NotProtected, Exposed] {
            assert_eq!(due.is_met_by(&leaks), met.contains(&due), "{due:?} {leaks}");
        }
    }
}
