//! Chooses canaries that have every changed add-on between them.

use std::cmp::Reverse;

use otelconfig::add::addon::Set;

/// Moves few such members to the front, and returns their number. `tries` gives the changed add-ons that a member would
/// try as a canary.
pub fn cover<C>(ordered: &mut [C], tries: impl Fn(&C) -> Set) -> u64 {
    let mut untried = Vec::from_iter(ordered.iter().map(tries));
    let mut chosen = 0;
    while let Some(best) = (chosen..ordered.len()).min_by_key(|at| Reverse(untried[*at].count()))
        && untried[best] != Set::NONE
    {
        let tried = untried[best];
        ordered[chosen..=best].rotate_right(1);
        untried[chosen..=best].rotate_right(1);
        untried.iter_mut().for_each(|it| *it = it.without(tried));
        chosen += 1;
    }
    chosen as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_members_have_every_addon_and_the_others_keep_their_order() {
        let mut members = ["", "a", "b", "ab", "c", "c2"];
        let canaries = cover(&mut members, |it| {
            Set::of(['a', 'b', 'c'].map(|addon| it.contains(addon)))
        });
        assert_eq!((canaries, members), (2, ["ab", "c", "", "a", "b", "c2"]));
        assert_eq!(cover(&mut members, |_| Set::NONE), 0);
    }
}
