package sensitivedataprocessor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/consumer/consumertest"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/ptrace"
	"go.opentelemetry.io/collector/processor"
	"go.opentelemetry.io/collector/processor/processortest"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"muster.example/sensitivedataprocessor/internal/scan"
)

const address = "kim@example.org"

// In these requests of one record, each $ is a place for a value.
const (
	nested     = `{"kvlistValue":{"values":[{"key":"$","value":{"arrayValue":{"values":[{"stringValue":"$"},{"intValue":"500"}]}}}]}}`
	entries    = `[{"key":"a","value":{"stringValue":"$"}},{"key":"b","value":{"doubleValue":"NaN"}},{"key":"c","value":` + nested + `}]`
	attributes = `"attributes":` + entries
	exemplars  = attributes + `,"exemplars":[{"filteredAttributes":` + entries + `}]`
)

func request(signal, records string) string {
	return fmt.Sprintf(`{"resource%[1]s":[{"resource":{%[2]s},"schemaUrl":"$","scope%[1]s":[
		{"scope":{"name":"$","version":"$",%[2]s},"schemaUrl":"$",%[3]s}]}]}`, signal, attributes, records)
}

func metricRequest(kind, point string) string {
	return request("Metrics", fmt.Sprintf(
		`"metrics":[{"name":"$","description":"$","unit":"$","metadata":%s,%q:{"dataPoints":[{%s}]}}]`, entries, kind, point))
}

var requests = []string{
	request("Logs", `"logRecords":[{"severityText":"$","eventName":"$","body":{"stringValue":"$"},`+attributes+`}]`),
	request("Logs", `"logRecords":[{"body":`+nested+`}]`),
	request("Spans", fmt.Sprintf(`"spans":[{"name":"$","traceState":"$","status":{"message":"$"},%[1]s,
		"events":[{"name":"$",%[1]s}],"links":[{"traceState":"$",%[1]s}]}]`, attributes)),
	metricRequest("gauge", exemplars), metricRequest("sum", exemplars), metricRequest("histogram", exemplars),
	metricRequest("exponentialHistogram", exemplars+`,"positive":{},"negative":{}`), metricRequest("summary", attributes),
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

type collector struct {
	t   *testing.T
	cfg *Config
	set processor.Settings
	own *componenttest.Telemetry
}

func newCollector(t *testing.T, action Action) collector {
	c := collector{t, readmeConfig(t), processortest.NewNopSettings(NewFactory().Type()), componenttest.NewTelemetry()}
	c.cfg.Action, c.set.TelemetrySettings = action, c.own.NewTelemetrySettings()
	return c
}

func (c collector) consumeLogs(logs plog.Logs) {
	p := must(NewFactory().CreateLogs(c.t.Context(), c.set, c.cfg, consumertest.NewNop()))
	if !p.Capabilities().MutatesData {
		logs.MarkReadOnly()
	}
	require.NoError(c.t, p.ConsumeLogs(c.t.Context(), logs))
}

// consume takes and returns OTLP JSON.
func (c collector) consume(text string) string {
	ctx, next := c.t.Context(), consumertest.NewNop()
	switch {
	case strings.Contains(text, "resourceLogs"):
		logs := must(new(plog.JSONUnmarshaler).UnmarshalLogs([]byte(text)))
		c.consumeLogs(logs)
		return string(must(new(plog.JSONMarshaler).MarshalLogs(logs)))
	case strings.Contains(text, "resourceSpans"):
		traces := must(new(ptrace.JSONUnmarshaler).UnmarshalTraces([]byte(text)))
		require.NoError(c.t, must(NewFactory().CreateTraces(ctx, c.set, c.cfg, next)).ConsumeTraces(ctx, traces))
		return string(must(new(ptrace.JSONMarshaler).MarshalTraces(traces)))
	default:
		metrics := must(new(pmetric.JSONUnmarshaler).UnmarshalMetrics([]byte(text)))
		require.NoError(c.t, must(NewFactory().CreateMetrics(ctx, c.set, c.cfg, next)).ConsumeMetrics(ctx, metrics))
		return string(must(new(pmetric.JSONMarshaler).MarshalMetrics(metrics)))
	}
}

func (c collector) counts(name string, by attribute.Key) map[string]int64 {
	counts := map[string]int64{}
	for _, point := range must(c.own.GetMetric(metricPrefix + name)).Data.(metricdata.Sum[int64]).DataPoints {
		label, _ := point.Attributes.Value(by)
		counts[label.AsString()] += point.Value
	}
	return counts
}

func logsOf(service string, bodies ...any) plog.Logs {
	logs := plog.NewLogs()
	resource := logs.ResourceLogs().AppendEmpty()
	resource.Resource().Attributes().PutStr(serviceKey, service)
	records := resource.ScopeLogs().AppendEmpty().LogRecords()
	for _, body := range bodies {
		must(0, records.AppendEmpty().Body().FromRaw(body))
	}
	return logs
}

func TestEveryFieldIsMaskedAndCountedAndNoOtherChanges(t *testing.T) {
	masking, counting, places := newCollector(t, ActionMask), newCollector(t, ActionCount), int64(0)
	for _, template := range requests {
		for i := range template {
			if template[i] != '$' {
				continue
			}
			places++
			sent := template[:i] + address + template[i+1:]
			require.JSONEq(t, sent, counting.consume(sent))
			require.JSONEq(t, template[:i]+"****"+template[i+1:], counting.consume(masking.consume(sent)))
		}
	}
	assert.Equal(t, map[string]int64{"email": places}, masking.counts("matches", "pattern"))
	assert.Equal(t, map[string]int64{"matched": places, "clean": places}, counting.counts("records", "outcome"))
}

func TestValuesOfEveryType(t *testing.T) {
	type object = map[string]any
	token := strings.Repeat("a0", 8)
	harmless := object{"time_to_first_token": 0.25, "eos_token": "</s>", "token": "/var/run/secrets/token", "token_id": token}
	for _, row := range []struct{ sent, arrives any }{
		{object{"vault_token": token, "x-csrf-token": []any{token}}, object{"vault_token": "****", "x-csrf-token": []any{"****"}}},
		{harmless, harmless},
		{[]any{int64(4111111111111111), 4111111111111111.0, 0.5, true}, []any{"****", "****", 0.5, true}},
		{object{"PIN": int64(7), "a": object{"Secrets": []any{"x"}}}, object{"PIN": "****", "a": object{"Secrets": []any{"****"}}}},
		{object{"k8s.pod.ip": "192.0.2.7", "peer": "192.0.2.7"}, object{"k8s.pod.ip": "192.0.2.7", "peer": "****"}},
		{object{address: "x", "lee@example.org": "x", "****": "y"}, object{"****": "y", "****_2": "x", "****_3": "x"}},
		{[]any{"--pin", "a", "b", "--pin", "--secret=c", "d"}, []any{"--pin", "****", "b", "--pin", "--secret=****", "d"}},
		{[]byte("to " + address), []byte("to ****")},
		{[]byte("\xff\x0f" + address), []byte("\xff\x0f***************")},
	} {
		logs := logsOf("shop", row.sent)
		newCollector(t, ActionMask).consumeLogs(logs)
		assert.Equal(t, row.arrives, logs.ResourceLogs().At(0).ScopeLogs().At(0).LogRecords().At(0).Body().AsRaw())
	}
}

func TestScrapedTargetsAndVersionsStayDistinct(t *testing.T) {
	const target = `{"resourceMetrics":[{"resource":{"attributes":[{"key":%q,"value":{"stringValue":%q}}]}}]}`
	for _, row := range []struct{ key, sent, arrives, inVersion1 string }{
		{"service.instance.id", "10.0.1.5:9100", "10.0.1.5:9100", "****:9100"},
		{"service.instance.id", "192.0.2.7:9100", "192.0.2.7:9100", "****:9100"},
		{"server.address", "10.0.1.6", "10.0.1.6", "****"},
		{"webengine.version", "21.0.0.12", "21.0.0.12", "****"},
		{"client.address", "10.0.1.6", "****", "****"},
		{"server.address", "from 192.0.2.7", "from ****", "from ****"},
		{"server.address", "4111111111111111", "****", "****"},
	} {
		c := newCollector(t, ActionMask)
		for yaml, arrives := range map[string]string{
			"patterns: [card, ip, private-ip]": row.arrives, "{patterns: [card, ip], matcher_version: 1}": row.inVersion1,
		} {
			c.cfg = parse(t, yaml)
			assert.JSONEq(t, fmt.Sprintf(target, row.key, arrives), c.consume(fmt.Sprintf(target, row.key, row.sent)))
		}
	}
}

func TestAnyMatcherVersionStartsAndTheRunningOneIsReported(t *testing.T) {
	for version := range scan.Version + 2 {
		c := newCollector(t, ActionMask)
		c.cfg.MatcherVersion = version
		require.NoError(t, c.cfg.Validate())
		c.consumeLogs(logsOf("shop", address))
		assert.Equal(t, map[string]int64{"email": 1}, c.counts("matches", "pattern"))
		running := must(c.own.GetMetric(metricPrefix + "matcher_version")).Data.(metricdata.Gauge[int64])
		assert.EqualValues(t, scan.Version, running.DataPoints[0].Value)
	}
}

func TestBinaryDataIsNotCountedAsClean(t *testing.T) {
	c := newCollector(t, ActionCount)
	c.consumeLogs(logsOf("shop", []byte{0x1f, 0x8b}, "fine", address))
	assert.Equal(t, map[string]int64{"unreadable": 1, "clean": 1, "matched": 1}, c.counts("records", "outcome"))
}

func TestSourcesAreMaskedEvenWhenOnlyCounting(t *testing.T) {
	c := newCollector(t, ActionCount)
	c.consumeLogs(logsOf("job of "+address, map[string]any{address: "x"}, "fine"))
	assert.Equal(t, map[string]int64{"job of ****": 3}, c.counts("sources", "service"))
	assert.Equal(t, map[string]int64{"body.****": 1, "resource.attributes.service.name": 2}, c.counts("sources", "field"))
}

func TestSourcesAreLimited(t *testing.T) {
	c, bodies := newCollector(t, ActionMask), []any{}
	for n := range maxSources + 50 {
		bodies = append(bodies, map[string]any{fmt.Sprint("field", n): address})
	}
	c.consumeLogs(logsOf("shop", bodies...))
	assert.Equal(t, map[string]int64{"shop": maxSources, otherSources: 50}, c.counts("sources", "service"))
}
