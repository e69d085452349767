package main

import (
	"fmt"
	"sort"
	"strings"

	"github.com/anishathalye/porcupine"
)

type input struct {
	key   string
	op    string
	value string
}

type output struct {
	outcome string
	value   string
	version uint64
}

// register is what stands under a key. A write is compare-and-set by version inside of the server: it makes the next
// version of the one that it has seen, so two writes with one version, or a version that is left out, are as wrong as an
// old value.
type register struct {
	version uint64
	value   string
}

// registers is one register for each key.
var registers = porcupine.Model{
	Partition: byKey,
	Init:      func() interface{} { return register{} },
	Step: func(state, in, out interface{}) (bool, interface{}) {
		return step(state.(register), in.(input), out.(output))
	},
	DescribeOperation: func(in, out interface{}) string { return describe(in.(input), out.(output)) },
	DescribeState: func(state interface{}) string {
		now := state.(register)
		return fmt.Sprintf("%d: %q", now.version, now.value)
	},
}

// leadsTo is the state that each verb takes a rollout to.
var leadsTo = map[string]string{"pause": "paused", "resume": "running", "halt": "halted"}

func step(now register, in input, out output) (bool, register) {
	switch in.op {
	case "read":
		return out.value == now.value && out.version == now.version, now
	case "write":
		next := register{version: now.version + 1, value: in.value}
		return out.outcome == "unknown" || out.version == next.version, next
	default:
		return order(now, in, out)
	}
}

// order is a verb. The value of a rollout is "STATE: REASON", with the reason of who has brought it there.
func order(now register, in input, out output) (bool, register) {
	state, _, _ := strings.Cut(now.value, ": ")
	if state == "halted" && in.op == "pause" {
		return out.outcome != "ok", now
	}
	if state != leadsTo[in.op] {
		now.value = leadsTo[in.op] + ": " + in.value
	}
	return out.outcome != "impossible", now
}

func describe(in input, out output) string {
	switch {
	case in.op == "read":
		return fmt.Sprintf("read %s: %d %q", in.key, out.version, out.value)
	case in.op == "write" && out.outcome == "ok":
		return fmt.Sprintf("write %s %q: %d", in.key, in.value, out.version)
	default:
		return fmt.Sprintf("%s %s %q: %s", in.op, in.key, in.value, out.outcome)
	}
}

func byKey(history []porcupine.Operation) [][]porcupine.Operation {
	keys := make(map[string][]porcupine.Operation)
	for _, op := range history {
		key := op.Input.(input).key
		keys[key] = append(keys[key], op)
	}
	names := make([]string, 0, len(keys))
	for name := range keys {
		names = append(names, name)
	}
	sort.Strings(names)
	parts := make([][]porcupine.Operation, 0, len(names))
	for _, name := range names {
		parts = append(parts, keys[name])
	}
	return parts
}
