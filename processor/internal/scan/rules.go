// Package scan finds and masks sensitive values in text. It knows nothing about telemetry.
package scan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const (
	// Version rises when a built-in pattern starts to match other text.
	Version = 5
	// fallbackPrefix starts the regex of a custom pattern that is meant for builds without the built-in one of its name.
	fallbackPrefix = "(?P<fallback>"
	// KeysPattern is the name under which values are counted that Rules.Keys masks.
	KeysPattern = "keys"
	// A Set has 32 bits.
	maxPatterns = 32
	// Of all built-in patterns and keys together.
	maxMatchers = 32
)

// Rules say what a Scanner looks for.
type Rules struct {
	// The names of built-in patterns. A custom pattern that is named here takes that place in a Set, and the others follow.
	Patterns      []string
	Custom        []Custom
	Keys          []string
	AllowedKeys   []string
	AllowedValues []string
	Hashed        []string
	// Without a key, hashed patterns are masked like the others.
	HashKey string
	// The version of the built-in patterns, or 0 for this build's. In version 1, ip also finds private addresses, in any field.
	Version int
}

// Strict returns the same patterns, with nothing allowed or hashed.
func (r Rules) Strict() Rules {
	r.AllowedKeys, r.AllowedValues, r.Hashed = nil, nil, nil
	return r
}

// Custom is a pattern in RE2 syntax.
type Custom struct {
	Name  string
	Regex string
}

// Set has bit i for the pattern Scanner.Patterns()[i].
type Set uint32

var (
	builtIns = map[string][]matcher{
		"email":       {email},
		"card":        {card},
		"token":       {bearer, jwt, prefixed(cloudKeys)},
		"credentials": {basicAuth, tokenAuth, odbcPassword, urlPassword, privateKey, prefixed(vendorKeys)},
		"iban":        {iban},
		"us-ssn":      {ssn},
		"phone":       {internationalPhone, northAmericanPhone},
		"ip":          public.matchers(),
		"private-ip":  private.matchers(),
	}
	patternName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,62}$`)
)

// New checks the rules and compiles them.
func New(rules Rules) (*Scanner, error) {
	s := &Scanner{allowedKeys: newNames(rules.AllowedKeys), hashKey: []byte(rules.HashKey), triggers: &triggerTable{}}
	if slices.Contains(rules.Keys, "") || slices.Contains(rules.AllowedKeys, "") {
		return nil, errors.New("a key name is empty: remove it")
	}
	if err := s.addPatterns(rules); err != nil {
		return nil, err
	}
	for i, source := range rules.AllowedValues {
		allowed, err := regexp.Compile(source)
		if err != nil {
			return nil, fmt.Errorf("allowed value %d: %w", i+1, err)
		}
		allowed.Longest()
		s.allowedValues = append(s.allowedValues, allowed)
	}
	for _, name := range rules.Hashed {
		i := slices.Index(s.patterns, name)
		if i < 0 {
			return nil, fmt.Errorf("hashed pattern %q is not in use: choose from %v", name, s.patterns)
		}
		if rules.HashKey != "" {
			s.hashed |= 1 << i
		}
	}
	if len(rules.AllowedKeys) > 0 {
		s.addMatcher(allowedValueOf(s.allowedKeys), exempt)
	}
	s.keepingAddresses = s.without(s.addresses)
	return s, nil
}

// BuiltIns returns the names of the built-in patterns.
func BuiltIns() []string {
	return slices.Sorted(maps.Keys(builtIns))
}

func (s *Scanner) addPatterns(rules Rules) (err error) {
	unlisted := slices.DeleteFunc(slices.Clone(rules.Custom), func(c Custom) bool {
		return strings.HasPrefix(c.Regex, fallbackPrefix) && builtIns[c.Name] != nil && slices.Contains(rules.Patterns, c.Name)
	})
	for _, name := range rules.Patterns {
		// A custom pattern wins, so that a new built-in one breaks no config.
		if i := slices.IndexFunc(unlisted, func(c Custom) bool { return c.Name == name }); i >= 0 {
			err = s.addCustom(unlisted[i])
			unlisted = slices.Delete(unlisted, i, i+1)
		} else {
			err = s.addBuiltIn(name, cmp.Or(rules.Version, Version))
		}
		if err != nil {
			return err
		}
	}
	for _, custom := range unlisted {
		if err = s.addCustom(custom); err != nil {
			return err
		}
	}
	if len(rules.Keys) > 0 {
		pattern, err := s.register(KeysPattern)
		if err != nil {
			return err
		}
		s.addKeys(rules.Keys, pattern)
	}
	if len(s.patterns) == 0 {
		return errors.New("there is nothing to look for: add a pattern or a key")
	}
	return nil
}

func (s *Scanner) addBuiltIn(name string, version int) error {
	if builtIns[name] == nil {
		return fmt.Errorf("unknown pattern %q: choose from %v", name, BuiltIns())
	}
	pattern, err := s.register(name)
	if err != nil {
		return err
	}
	matchers := builtIns[name]
	switch {
	case name == "card" && version >= 3:
		matchers = append(slices.Clip(matchers), formCard)
	case name == "token" && version == 3:
		matchers = append(slices.Clip(matchers), tokenParameter)
	case name == "token" && version >= 4:
		matchers, s.namedTokens = append(slices.Clip(matchers), namedToken), pattern
	case name == "ip" && version == 1:
		matchers = (public | private | lookAlike).matchers()
	case name == "ip", name == "private-ip":
		s.addresses |= pattern
	case name == "credentials":
		s.addKeys(credentialKeys, pattern)
	}
	for _, m := range matchers {
		s.addMatcher(m, pattern)
	}
	return nil
}

func (s *Scanner) addCustom(custom Custom) error {
	pattern, err := s.register(custom.Name)
	if err != nil {
		return err
	}
	compiled, err := compileRegex(custom.Regex, pattern)
	if err != nil {
		return fmt.Errorf("pattern %q: %w", custom.Name, err)
	}
	s.regexes = append(s.regexes, compiled)
	return nil
}

func (s *Scanner) register(name string) (Set, error) {
	switch {
	case !patternName.MatchString(name):
		return 0, fmt.Errorf("invalid pattern name %q: use up to 63 lower-case letters, digits and dashes", name)
	case slices.Contains(s.patterns, name):
		return 0, fmt.Errorf("two patterns are named %q: rename or remove one", name)
	case len(s.patterns) == maxPatterns:
		return 0, fmt.Errorf("there are more than %d patterns: combine or remove some", maxPatterns)
	}
	s.patterns = append(s.patterns, name)
	return 1 << (len(s.patterns) - 1), nil
}

func (s *Scanner) addKeys(globs []string, pattern Set) {
	keys := newNames(globs)
	s.keys = append(s.keys, keyRule{keys, pattern})
	for _, m := range (maskedKeys{keys, s.allowedKeys}).matchers() {
		s.addMatcher(m, pattern)
	}
}

func (s *Scanner) addMatcher(m matcher, pattern Set) {
	for _, trigger := range m.triggers {
		if bit := s.triggers.add(trigger, m.around, len(s.matchers)); m.raw {
			s.raw |= bit
		} else {
			s.decoded |= bit
		}
	}
	m.pattern, m.isByPlace = pattern, m.isByPlace || m.raw
	s.matchers = append(s.matchers, m)
}
