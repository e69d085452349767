package scan

import "cmp"

// trigger is a set of three adjacent bytes at which a matcher is called. The bytes around a text are 0.
type trigger struct {
	previous  *class
	current   string
	following *class
}

// reach is how far from a trigger's current byte a layout can look.
const reach = 5

// layout has the bytes that a match needs from 2 to 5 places before or after its trigger.
// Checking it costs less than calling the matcher.
type layout map[int]*class

// triggerSet has a bit for each trigger, in the order in which they were added.
type triggerSet uint64

// triggerTable has, for each byte and each of the three places, the triggers that allow it there.
type triggerTable struct {
	previous, current, following [256]triggerSet
	// The same for the places of a layout.
	around [2*reach + 1][256]triggerSet
	// For each trigger, the index of its matcher.
	matchers []int
}

func (t *triggerTable) add(added trigger, around layout, matcher int) triggerSet {
	bit := triggerSet(1) << len(t.matchers)
	t.matchers = append(t.matchers, matcher)
	mark := func(place *[256]triggerSet, members *class) {
		for b, isMember := range members {
			if isMember {
				place[b] |= bit
			}
		}
	}
	mark(&t.previous, added.previous)
	mark(&t.current, oneOf(added.current))
	mark(&t.following, added.following)
	for i := range t.around {
		mark(&t.around[i], cmp.Or(around[i-reach], anyByte))
	}
	return bit
}

// fitting returns the triggers whose layout may fit at i.
func (t *triggerTable) fitting(text string, i int) triggerSet {
	if i < reach || i+reach >= len(text) {
		return ^triggerSet(0)
	}
	near, around := text[i-reach:][:2*reach+1], &t.around
	return around[0][near[0]] & around[1][near[1]] & around[2][near[2]] & around[3][near[3]] &
		around[7][near[7]] & around[8][near[8]] & around[9][near[9]] & around[10][near[10]]
}

// next returns the first position from start on at which triggers fit. Most of a scan's time is spent here, and the loop
// keeps its variables in registers only in a function of its own.
//
//go:noinline
func (t *triggerTable) next(text string, start int, enabled triggerSet) (int, triggerSet) {
	// The triggers whose first byte, and whose first two bytes, end what has been read.
	one, two := t.previous[at(text, start-1)]&enabled, triggerSet(0)
	for i := start; uint(i) < uint(len(text)); i++ {
		b := text[i]
		if due := two & t.following[b]; due != 0 {
			return i - 1, due
		}
		one, two = t.previous[b]&enabled, one&t.current[b]
	}
	return len(text) - 1, two & t.following[0]
}
