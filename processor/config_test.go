package sensitivedataprocessor

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/confmap"

	"muster.example/sensitivedataprocessor/internal/scan"
)

func parse(t *testing.T, yaml string) *Config {
	retrieved, err := confmap.NewRetrievedFromYAML([]byte(yaml))
	require.NoError(t, err)
	settings, err := retrieved.AsConf()
	require.NoError(t, err)
	cfg := NewFactory().CreateDefaultConfig().(*Config)
	require.NoError(t, settings.Unmarshal(cfg))
	return cfg
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func readmeConfig(t *testing.T) *Config {
	_, rest, _ := strings.Cut(read(t, "README.md"), "  sensitive_data:\n")
	yaml, _, _ := strings.Cut(rest, "```")
	return parse(t, strings.ReplaceAll(yaml, "${env:PSEUDONYM_KEY}", ""))
}

// spellings returns what a page's tables say is sent, with what arrives.
func spellings(page string) map[string]string {
	page = regexp.MustCompile(`0\{\d+\}`).ReplaceAllStringFunc(page, func(zeros string) string {
		count, _ := strconv.Atoi(zeros[2 : len(zeros)-1])
		return strings.Repeat("0", count)
	})
	rows := map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\|[^|\n]+\\| `([^`]+)` \\| (?:`([^`]+)`)?").FindAllStringSubmatch(page, -1) {
		if rows[row[1]] = row[2]; row[2] == "" {
			rows[row[1]] = row[1]
		}
	}
	return rows
}

func assertSpellings(t *testing.T, cfg *Config, rows map[string]string) {
	scanner, err := scan.New(cfg.rules())
	require.NoError(t, err)
	for sent, expected := range rows {
		masked, _ := scanner.Mask(sent)
		assert.Equal(t, expected, masked, sent)
		assert.Equal(t, sent != expected, scanner.Find(sent) != 0, sent)
		assert.Zero(t, scanner.Find(masked), sent)
	}
}

func TestSpellingsOfTheReadme(t *testing.T) {
	rows := spellings(read(t, "README.md"))
	require.Len(t, rows, 25)
	assertSpellings(t, readmeConfig(t), rows)
}

func TestSpellingsOfTheStockEngine(t *testing.T) {
	// The stock engine adds a space before null, and misses one card.
	rows := spellings(strings.ReplaceAll(read(t, "../docs/guides/sensitive-data.md"), " null", "null"))
	rows["5432 4111 1111 1111 1111 1234"] = "5432 **** 1234"
	require.Len(t, rows, 63)
	assertSpellings(t, parse(t, `{patterns: [email, card, token, us-ssn], keys: [pin, "*secret*"],
  allow: {keys: [message_id], values: ['[^@]+@mq[0-9]+\.example\.com']}}`), rows)
}

func TestValidate(t *testing.T) {
	require.NoError(t, readmeConfig(t).Validate())
	for yaml, expected := range map[string]string{
		"{}":                            "nothing to look for",
		"action: drop":                  "use mask or count",
		"matcher_version: 2":            "has matcher_version 1",
		"patterns: [mail]":              "choose from [card credentials email",
		"patterns: [ip, ip]":            `two patterns are named "ip"`,
		"keys: ['']":                    "is empty",
		"custom_patterns: [{regex: a}]": "invalid pattern name",
		"custom_patterns: [{name: a, regex: '('}]":  "missing closing )",
		"custom_patterns: [{name: a, regex: 'b*'}]": "matches empty text",
		"{keys: [a], allow: {values: ['(']}}":       "allowed value 1",
		"{keys: [a], hash: {patterns: [email]}}":    "not in use",
	} {
		assert.ErrorContains(t, parse(t, yaml).Validate(), expected, yaml)
	}
}
