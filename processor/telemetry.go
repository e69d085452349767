package sensitivedataprocessor

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"

	"go.opentelemetry.io/collector/pipeline"
	"go.opentelemetry.io/collector/processor"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"muster.example/sensitivedataprocessor/internal/scan"
)

const (
	metricPrefix = "otelcol_processor_sensitive_data_"
	// Pairs of a service and a field. Later ones are counted as otherSources.
	maxSources    = 100
	otherSources  = "(other)"
	maxLabelBytes = 128
)

var allBuiltIns = sync.OnceValues(func() (*scan.Scanner, error) { return scan.New(scan.Rules{Patterns: scan.BuiltIns()}) })

type sourceLabels struct{ service, field string }

// telemetry adds tallies to the collector's own metrics.
type telemetry struct {
	records, matches, sources metric.Int64Counter
	common                    []attribute.KeyValue
	// Labels go elsewhere than the data, and a later processor may mask more than this one. Both scanners mask them.
	scanner, builtIns *scan.Scanner

	mutex sync.Mutex
	known map[sourceLabels]bool
}

func newTelemetry(ctx context.Context, set processor.Settings, cfg *Config, signal pipeline.Signal) (*telemetry, error) {
	strict, err := scan.New(cfg.rules().Strict())
	if err != nil {
		return nil, err
	}
	builtIns, errs := allBuiltIns()
	meter := set.MeterProvider.Meter("muster.example/sensitivedataprocessor")
	counter := func(name, description string) metric.Int64Counter {
		created, err := meter.Int64Counter(metricPrefix+name, metric.WithDescription(description), metric.WithUnit("{record}"))
		errs = errors.Join(errs, err)
		return created
	}
	t := &telemetry{
		records: counter("records", "Log records, spans and data points, by outcome."),
		matches: counter("matches", "Records with a match, by pattern."),
		sources: counter("sources", "Records with a match, by pattern, service and field."),
		common: []attribute.KeyValue{
			attribute.String("processor", set.ID.String()),
			attribute.String("otel.signal", signal.String()),
			attribute.String("action", string(cfg.Action)),
		},
		scanner:  strict,
		builtIns: builtIns,
		known:    map[sourceLabels]bool{},
	}
	version, err := meter.Int64Gauge(metricPrefix+"matcher_version", metric.WithDescription("The version of this build's matchers."))
	if err == nil {
		version.Record(ctx, scan.Version)
	}
	return t, errors.Join(errs, err)
}

func (t *telemetry) record(ctx context.Context, batch *tally) {
	add := func(counter metric.Int64Counter, records int64, labels ...attribute.KeyValue) {
		if records > 0 {
			counter.Add(ctx, records, metric.WithAttributes(slices.Concat(t.common, labels)...))
		}
	}
	addForEach := func(patterns scan.Set, counter metric.Int64Counter, records int64, labels ...attribute.KeyValue) {
		for i, name := range t.scanner.Patterns() {
			if patterns&(1<<i) != 0 {
				add(counter, records, append(labels, attribute.String("pattern", name), attribute.String("pattern_index", strconv.Itoa(i)))...)
			}
		}
	}
	add(t.records, batch.matched, attribute.String("outcome", "matched"))
	add(t.records, batch.unreadable, attribute.String("outcome", "unreadable"))
	add(t.records, batch.clean, attribute.String("outcome", "clean"))
	for patterns, records := range batch.byPatterns {
		addForEach(patterns, t.matches, records)
	}
	for from, records := range batch.bySource {
		labels := t.limit(t.labelsOf(from))
		addForEach(from.patterns, t.sources, records,
			attribute.String("service", labels.service), attribute.String("field", labels.field))
	}
}

func (t *telemetry) labelsOf(from source) sourceLabels {
	labels := sourceLabels{service: t.label(from.service), field: from.part}
	if patterns, _ := t.scanner.Key(serviceKey); patterns != 0 {
		labels.service = scan.Placeholder
	}
	if from.name != "" {
		labels.field += "." + t.label(from.name)
	}
	return labels
}

// label masks before it shortens, because a part of a value would not match.
func (t *telemetry) label(text string) string {
	text, _ = t.scanner.Mask(text)
	text, _ = t.builtIns.Mask(text)
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxLabelBytes)], "?"))
}

func (t *telemetry) limit(labels sourceLabels) sourceLabels {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if !t.known[labels] && len(t.known) == maxSources {
		return sourceLabels{otherSources, otherSources}
	}
	t.known[labels] = true
	return labels
}
