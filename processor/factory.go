// Package sensitivedataprocessor masks or counts personal data and secrets in logs, traces and metrics.
package sensitivedataprocessor

import (
	"context"
	"fmt"

	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/consumer"
	"go.opentelemetry.io/collector/pipeline"
	"go.opentelemetry.io/collector/processor"
	"go.opentelemetry.io/collector/processor/processorhelper"

	"muster.example/sensitivedataprocessor/internal/scan"
)

const stability = component.StabilityLevelAlpha

// NewFactory returns the factory of the sensitive_data processor.
func NewFactory() processor.Factory {
	return processor.NewFactory(
		component.MustNewType("sensitive_data"),
		func() component.Config { return &Config{Action: ActionMask, MatcherVersion: scan.Version} },
		processor.WithLogs(createLogs, stability),
		processor.WithTraces(createTraces, stability),
		processor.WithMetrics(createMetrics, stability),
	)
}

func createLogs(ctx context.Context, set processor.Settings, cfg component.Config, next consumer.Logs) (processor.Logs, error) {
	e, err := newEngine(ctx, set, cfg.(*Config), pipeline.SignalLogs)
	if err != nil {
		return nil, err
	}
	return processorhelper.NewLogs(ctx, set, cfg, next, e.processLogs, e.capabilities())
}

func createTraces(ctx context.Context, set processor.Settings, cfg component.Config, next consumer.Traces) (processor.Traces, error) {
	e, err := newEngine(ctx, set, cfg.(*Config), pipeline.SignalTraces)
	if err != nil {
		return nil, err
	}
	return processorhelper.NewTraces(ctx, set, cfg, next, e.processTraces, e.capabilities())
}

func createMetrics(ctx context.Context, set processor.Settings, cfg component.Config, next consumer.Metrics) (processor.Metrics, error) {
	e, err := newEngine(ctx, set, cfg.(*Config), pipeline.SignalMetrics)
	if err != nil {
		return nil, err
	}
	return processorhelper.NewMetrics(ctx, set, cfg, next, e.processMetrics, e.capabilities())
}

// engine is one processor in one pipeline.
type engine struct {
	scanner   *scan.Scanner
	telemetry *telemetry
	masks     bool
}

func newEngine(ctx context.Context, set processor.Settings, cfg *Config, signal pipeline.Signal) (*engine, error) {
	scanner, err := scan.New(cfg.rules())
	if err != nil {
		return nil, err
	}
	own, err := newTelemetry(ctx, set, cfg, signal)
	if err != nil {
		return nil, err
	}
	if cfg.MatcherVersion > scan.Version {
		set.Logger.Warn(fmt.Sprintf("matcher_version is %d, but this build has version %d and may find less: upgrade the collector",
			cfg.MatcherVersion, scan.Version))
	}
	if cfg.Action == ActionMask && len(cfg.Hash.Patterns) > 0 && cfg.Hash.Key == "" {
		set.Logger.Warn("hash.key is empty, so values are masked instead of hashed")
	}
	return &engine{scanner: scanner, telemetry: own, masks: cfg.Action == ActionMask}, nil
}

func (e *engine) capabilities() processorhelper.Option {
	return processorhelper.WithCapabilities(consumer.Capabilities{MutatesData: e.masks})
}
