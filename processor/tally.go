package sensitivedataprocessor

import (
	"slices"

	"muster.example/sensitivedataprocessor/internal/scan"
)

// maxFieldsPerRecord limits the sources that one record reports. All its fields are masked.
const maxFieldsPerRecord = 16

// field is a part of a record, such as "attributes", and for a map the name of an entry.
type field struct{ part, name string }

type hit struct {
	field
	patterns scan.Set
}

// findings describe one record. It starts with a copy of those of its resource and scope.
type findings struct {
	service      string
	patterns     scan.Set
	hits         []hit
	isUnreadable bool
}

func (f *findings) note(where field, patterns scan.Set) {
	if patterns == 0 {
		return
	}
	f.patterns |= patterns
	// A span's events can have the same field, and the record counts once.
	for _, earlier := range f.hits {
		if earlier.field == where {
			patterns &^= earlier.patterns
		}
	}
	if patterns != 0 && len(f.hits) < maxFieldsPerRecord {
		f.hits = append(slices.Clip(f.hits), hit{where, patterns})
	}
}

type source struct {
	service string
	hit
}

// tally counts the records of one batch.
type tally struct {
	clean, matched, unreadable int64
	byPatterns                 map[scan.Set]int64
	bySource                   map[source]int64
}

func (t *tally) add(record findings) {
	switch {
	case record.patterns != 0:
		if t.matched++; t.byPatterns == nil {
			t.byPatterns, t.bySource = map[scan.Set]int64{}, map[source]int64{}
		}
		t.byPatterns[record.patterns]++
		for _, hit := range record.hits {
			t.bySource[source{record.service, hit}]++
		}
	case record.isUnreadable:
		t.unreadable++
	default:
		t.clean++
	}
}
