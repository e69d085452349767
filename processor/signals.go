package sensitivedataprocessor

import (
	"context"
	"iter"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/ptrace"
)

const serviceKey = "service.name"

type hasSchema interface {
	SchemaUrl() string
	SetSchemaUrl(string)
}

type dataPoint interface {
	Attributes() pcommon.Map
}

func (e *engine) processLogs(ctx context.Context, logs plog.Logs) (plog.Logs, error) {
	w := walker{engine: e}
	for _, resource := range logs.ResourceLogs().All() {
		inResource := w.resource(resource.Resource(), resource)
		for _, scope := range resource.ScopeLogs().All() {
			inScope := w.scope(inResource, scope.Scope(), scope)
			for _, record := range scope.LogRecords().All() {
				w.findings = inScope
				w.logRecord(record)
				w.tally.add(w.findings)
			}
		}
	}
	e.telemetry.record(ctx, &w.tally)
	return logs, nil
}

func (e *engine) processTraces(ctx context.Context, traces ptrace.Traces) (ptrace.Traces, error) {
	w := walker{engine: e}
	for _, resource := range traces.ResourceSpans().All() {
		inResource := w.resource(resource.Resource(), resource)
		for _, scope := range resource.ScopeSpans().All() {
			inScope := w.scope(inResource, scope.Scope(), scope)
			for _, span := range scope.Spans().All() {
				w.findings = inScope
				w.span(span)
				w.tally.add(w.findings)
			}
		}
	}
	e.telemetry.record(ctx, &w.tally)
	return traces, nil
}

func (e *engine) processMetrics(ctx context.Context, metrics pmetric.Metrics) (pmetric.Metrics, error) {
	w := walker{engine: e}
	for _, resource := range metrics.ResourceMetrics().All() {
		inResource := w.resource(resource.Resource(), resource)
		for _, scope := range resource.ScopeMetrics().All() {
			inScope := w.scope(inResource, scope.Scope(), scope)
			for _, metric := range scope.Metrics().All() {
				w.findings = inScope
				w.metric(metric)
			}
		}
	}
	e.telemetry.record(ctx, &w.tally)
	return metrics, nil
}

func (w *walker) resource(resource pcommon.Resource, parent hasSchema) findings {
	w.findings = findings{}
	if name, ok := resource.Attributes().Get(serviceKey); ok {
		w.service = name.Str()
	}
	w.attributes("resource.attributes", resource.Attributes())
	w.field("resource.schema_url", parent.SchemaUrl(), parent.SetSchemaUrl)
	return w.findings
}

func (w *walker) scope(inResource findings, scope pcommon.InstrumentationScope, parent hasSchema) findings {
	w.findings = inResource
	w.field("scope.name", scope.Name(), scope.SetName)
	w.note(field{part: "scope.version"}, w.textKeepingAddress(scope.Version(), scope.SetVersion))
	w.attributes("scope.attributes", scope.Attributes())
	w.field("scope.schema_url", parent.SchemaUrl(), parent.SetSchemaUrl)
	return w.findings
}

func (w *walker) logRecord(record plog.LogRecord) {
	if body := record.Body(); body.Type() == pcommon.ValueTypeMap {
		w.attributes("body", body.Map())
	} else {
		w.note(field{part: "body"}, w.value(body, 0))
	}
	w.attributes("attributes", record.Attributes())
	w.field("severity_text", record.SeverityText(), record.SetSeverityText)
	w.field("event_name", record.EventName(), record.SetEventName)
}

func (w *walker) span(span ptrace.Span) {
	w.field("name", span.Name(), span.SetName)
	w.attributes("attributes", span.Attributes())
	w.field("status.message", span.Status().Message(), span.Status().SetMessage)
	w.field("trace_state", span.TraceState().AsRaw(), span.TraceState().FromRaw)
	for _, event := range span.Events().All() {
		w.field("event.name", event.Name(), event.SetName)
		w.attributes("event.attributes", event.Attributes())
	}
	for _, link := range span.Links().All() {
		w.field("link.trace_state", link.TraceState().AsRaw(), link.TraceState().FromRaw)
		w.attributes("link.attributes", link.Attributes())
	}
}

func (w *walker) metric(metric pmetric.Metric) {
	w.field("metric.name", metric.Name(), metric.SetName)
	w.field("metric.description", metric.Description(), metric.SetDescription)
	w.field("metric.unit", metric.Unit(), metric.SetUnit)
	w.attributes("metric.metadata", metric.Metadata())
	switch metric.Type() {
	case pmetric.MetricTypeGauge:
		walkPoints(w, metric.Gauge().DataPoints().All(), pmetric.NumberDataPoint.Exemplars)
	case pmetric.MetricTypeSum:
		walkPoints(w, metric.Sum().DataPoints().All(), pmetric.NumberDataPoint.Exemplars)
	case pmetric.MetricTypeHistogram:
		walkPoints(w, metric.Histogram().DataPoints().All(), pmetric.HistogramDataPoint.Exemplars)
	case pmetric.MetricTypeExponentialHistogram:
		walkPoints(w, metric.ExponentialHistogram().DataPoints().All(), pmetric.ExponentialHistogramDataPoint.Exemplars)
	case pmetric.MetricTypeSummary:
		walkPoints(w, metric.Summary().DataPoints().All(), nil)
	case pmetric.MetricTypeEmpty:
	}
}

func walkPoints[P dataPoint](w *walker, points iter.Seq2[int, P], exemplars func(P) pmetric.ExemplarSlice) {
	inMetric := w.findings
	for _, point := range points {
		w.findings = inMetric
		w.attributes("attributes", point.Attributes())
		if exemplars != nil {
			for _, exemplar := range exemplars(point).All() {
				w.attributes("exemplar.attributes", exemplar.FilteredAttributes())
			}
		}
		w.tally.add(w.findings)
	}
}
