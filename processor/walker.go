package sensitivedataprocessor

import (
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.opentelemetry.io/collector/pdata/pcommon"

	"muster.example/sensitivedataprocessor/internal/scan"
)

// walker visits the values of one batch. It writes only those that have a match.
type walker struct {
	*engine
	findings
	tally tally
	// Records repeat their keys, mostly in the same order, so a few slots save most lookups.
	keys [64]key
}

// key is what the rules say about the name of a map's entry.
type key struct {
	name string
	// The name with its own matches masked, and their patterns.
	masked string
	inName scan.Set
	// The patterns that mask the entry's whole value.
	whole scan.Set
	// The pattern that masks the whole value if it looks like a token.
	ifToken      scan.Set
	isAllowed    bool
	keepsAddress bool
}

func (w *walker) key(name string) key {
	if name == "" {
		return key{}
	}
	slot := &w.keys[(len(name)*31+int(name[0])*7+int(name[len(name)-1]))%len(w.keys)]
	if slot.name != name {
		slot.name = name
		slot.masked, slot.inName = w.scanner.Mask(name)
		slot.whole, slot.isAllowed = w.scanner.Key(name)
		slot.ifToken = w.scanner.TokenField(name)
		slot.keepsAddress = scan.KeepsAddress(name)
	}
	return *slot
}

func (w *walker) field(name, text string, set func(string)) {
	w.note(field{part: name}, w.text(text, 0, set))
}

// textKeepingAddress is for a version, or the name of a server.
func (w *walker) textKeepingAddress(text string, set func(string)) scan.Set {
	masked, found := w.scanner.KeepingAddress(text).Mask(text)
	if found != 0 && w.masks {
		set(masked)
	}
	return found
}

func (w *walker) attributes(part string, attributes pcommon.Map) {
	w.entries(attributes, 0, func(name string, found scan.Set) { w.note(field{part, name}, found) })
}

// text replaces all of the text if whole is not empty, and otherwise its matches.
func (w *walker) text(text string, whole scan.Set, set func(string)) (found scan.Set) {
	switch {
	case text == "":
	case whole != 0:
		text, found = w.scanner.MaskWhole(text, whole)
	case w.masks:
		text, found = w.scanner.Mask(text)
	default:
		found = w.scanner.Find(text)
	}
	if found != 0 && w.masks {
		set(text)
	}
	return found
}

func (w *walker) value(value pcommon.Value, whole scan.Set) (found scan.Set) {
	switch value.Type() {
	case pcommon.ValueTypeStr:
		found = w.text(value.Str(), whole, value.SetStr)
	case pcommon.ValueTypeInt:
		found = w.text(strconv.FormatInt(value.Int(), 10), whole, value.SetStr)
	case pcommon.ValueTypeDouble:
		// JSON parsers turn a card number into a double.
		if number := value.Double(); whole != 0 || number == math.Trunc(number) {
			found = w.text(strconv.FormatFloat(number, 'f', -1, 64), whole, value.SetStr)
		}
	case pcommon.ValueTypeBytes:
		found = w.bytes(value.Bytes(), whole)
	case pcommon.ValueTypeSlice:
		found = w.items(value.Slice(), whole)
	case pcommon.ValueTypeMap:
		w.entries(value.Map(), whole, func(_ string, inEntry scan.Set) { found |= inEntry })
	case pcommon.ValueTypeBool, pcommon.ValueTypeEmpty:
	}
	return found
}

// items takes the item after "--key" for that key's value, as in process.command_args.
func (w *walker) items(items pcommon.Slice, whole scan.Set) (found scan.Set) {
	var ofFlag scan.Set
	for _, item := range items.All() {
		own := whole
		if name, isFlag := strings.CutPrefix(item.Str(), "--"); !isFlag {
			own, ofFlag = whole|ofFlag, 0
		} else if ofFlag = 0; !strings.ContainsAny(name, "= ") {
			ofFlag = w.key(name).whole
		}
		found |= w.value(item, own)
	}
	return found
}

func (w *walker) bytes(value pcommon.ByteSlice, whole scan.Set) scan.Set {
	data := value.AsRaw()
	if whole != 0 || utf8.Valid(data) {
		return w.text(string(data), whole, func(masked string) { value.FromRaw([]byte(masked)) })
	}
	// It may be compressed or in another encoding, so finding nothing proves nothing.
	w.isUnreadable = true
	found := w.scanner.Overwrite(data)
	if found != 0 && w.masks {
		value.FromRaw(data)
	}
	return found
}

func (w *walker) entries(entries pcommon.Map, whole scan.Set, report func(name string, found scan.Set)) {
	var inNames scan.Set
	for name, value := range entries.All() {
		key := w.key(name)
		found := key.inName
		switch {
		case key.isAllowed:
		case key.ifToken != 0 && w.holdsToken(value):
			found |= w.value(value, whole|key.whole|key.ifToken)
		case key.keepsAddress && whole|key.whole == 0 && value.Type() == pcommon.ValueTypeStr:
			found |= w.textKeepingAddress(value.Str(), value.SetStr)
		default:
			found |= w.value(value, whole|key.whole)
		}
		if inNames |= key.inName; found != 0 {
			report(name, found)
		}
	}
	if inNames != 0 && w.masks {
		w.maskNames(entries)
	}
}

// holdsToken also reads a list, since that is how a span records a header.
func (w *walker) holdsToken(value pcommon.Value) bool {
	if value.Type() == pcommon.ValueTypeSlice && value.Slice().Len() > 0 {
		value = value.Slice().At(0)
	}
	return w.scanner.IsToken(value.Str())
}

// maskNames numbers the names that become equal, so that no entry is lost.
func (w *walker) maskNames(entries pcommon.Map) {
	values := make(map[string]pcommon.Value, entries.Len())
	for name, value := range entries.All() {
		if w.key(name).inName == 0 {
			values[name] = value
		}
	}
	clashes := map[string]int{}
	for name, value := range entries.All() {
		key := w.key(name)
		if key.inName == 0 {
			continue
		}
		unique := key.masked
		for _, isTaken := values[unique]; isTaken; _, isTaken = values[unique] {
			clashes[key.masked]++
			unique = key.masked + "_" + strconv.Itoa(clashes[key.masked]+1)
		}
		values[unique] = value
	}
	// Putting the entries in one by one would take quadratic time.
	names := make(map[string]any, len(values))
	for name := range values {
		names[name] = nil
	}
	renamed := pcommon.NewMap()
	_ = renamed.FromRaw(names) // It fails only on a value of an unknown type.
	for name, value := range renamed.All() {
		values[name].MoveTo(value)
	}
	renamed.MoveTo(entries)
}
