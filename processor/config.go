package sensitivedataprocessor

import (
	"fmt"

	"go.opentelemetry.io/collector/config/configopaque"

	"muster.example/sensitivedataprocessor/internal/scan"
)

// Action is what the processor does with a match.
type Action string

const (
	// ActionMask replaces and counts it.
	ActionMask Action = "mask"
	// ActionCount counts it, and changes no data.
	ActionCount Action = "count"
)

// Config is described in README.md.
type Config struct {
	Action         Action          `mapstructure:"action"`
	MatcherVersion int             `mapstructure:"matcher_version"`
	Patterns       []string        `mapstructure:"patterns"`
	CustomPatterns []CustomPattern `mapstructure:"custom_patterns"`
	Keys           []string        `mapstructure:"keys"`
	Allow          Allow           `mapstructure:"allow"`
	Hash           Hash            `mapstructure:"hash,omitempty"`
}

// CustomPattern is a named regex in RE2 syntax.
type CustomPattern struct {
	Name  string `mapstructure:"name"`
	Regex string `mapstructure:"regex"`
}

// Allow exempts fields by name, and matches by a regex that fits the whole match.
type Allow struct {
	Keys   []string `mapstructure:"keys"`
	Values []string `mapstructure:"values"`
}

// Hash names the patterns whose matches are replaced with a keyed hash.
type Hash struct {
	Patterns []string            `mapstructure:"patterns"`
	Key      configopaque.String `mapstructure:"key"`
}

// Validate is called by the collector before it starts.
func (c *Config) Validate() error {
	if c.Action != ActionMask && c.Action != ActionCount {
		return fmt.Errorf("unknown action %q: use %s or %s", c.Action, ActionMask, ActionCount)
	}
	_, err := scan.New(c.rules())
	return err
}

func (c *Config) rules() scan.Rules {
	rules := scan.Rules{
		Patterns: c.Patterns, Keys: c.Keys,
		AllowedKeys: c.Allow.Keys, AllowedValues: c.Allow.Values,
		Hashed: c.Hash.Patterns, HashKey: string(c.Hash.Key),
		Version: c.MatcherVersion,
	}
	for _, custom := range c.CustomPatterns {
		rules.Custom = append(rules.Custom, scan.Custom(custom))
	}
	return rules
}
