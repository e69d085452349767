//! Shared by the `selector` fuzz target and the test that replays its corpus.

use primitives::selector::Selector;

pub fn check(text: &str) {
    if let Ok(selector) = Selector::parse(text) {
        let printed = selector.to_string();
        match Selector::parse(&printed) {
            Ok(again) => assert_eq!(again, selector, "printed as {printed:?}"),
            Err(error) => panic!("printed as {printed:?}, which is refused: {error}"),
        }
    }
}
