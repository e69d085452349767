// Packageagent is a small OpAMP supervisor that accepts collector packages, which the upstream one does not yet.
// opamp-go's own client and package syncer do the protocol and the download. It keeps no state over a restart.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"runtime"
	"time"

	"github.com/google/uuid"
	"github.com/open-telemetry/opamp-go/client"
	"github.com/open-telemetry/opamp-go/client/types"
	"github.com/open-telemetry/opamp-go/protobufs"
)

const capabilities = protobufs.AgentCapabilities_AgentCapabilities_ReportsStatus |
	protobufs.AgentCapabilities_AgentCapabilities_AcceptsRemoteConfig |
	protobufs.AgentCapabilities_AgentCapabilities_ReportsRemoteConfig |
	protobufs.AgentCapabilities_AgentCapabilities_ReportsHealth |
	protobufs.AgentCapabilities_AgentCapabilities_ReportsHeartbeat |
	protobufs.AgentCapabilities_AgentCapabilities_AcceptsPackages |
	protobufs.AgentCapabilities_AgentCapabilities_ReportsPackageStatuses

type agent struct {
	name      string
	uid       uuid.UUID
	client    client.OpAMPClient
	collector *collector
}

func main() {
	endpoint := flag.String("endpoint", "", "WebSocket URL of the OpAMP server")
	name := flag.String("name", "", "host.name to report")
	binary := flag.String("collector", "", "collector binary to start with")
	storage := flag.String("storage", "", "directory for configs and packages")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	a := &agent{name: *name, uid: uuid.Must(uuid.NewV7()), client: client.NewWebSocket(nil)}
	a.collector = &collector{storage: *storage, instanceID: a.uid.String(), binary: *binary, report: a.reportHealth}
	must(a.describe(*binary))
	a.reportHealth(time.Now(), nil)

	// Configs are applied in order, without blocking the client's receiver.
	configs := make(chan *protobufs.AgentRemoteConfig, 16)
	go func() {
		for config := range configs {
			a.apply(config)
		}
	}()
	onMessage := func(_ context.Context, message *types.MessageData) {
		if message.RemoteConfig != nil {
			configs <- message.RemoteConfig
		}
		if message.PackageSyncer != nil {
			must(message.PackageSyncer.Sync(ctx))
		}
	}
	progressInterval := time.Second
	must(a.client.Start(ctx, types.StartSettings{
		OpAMPServerURL:           *endpoint,
		InstanceUid:              types.InstanceUid(a.uid),
		Capabilities:             capabilities,
		Callbacks:                types.Callbacks{OnMessage: onMessage},
		PackagesStateProvider:    &packageStore{storage: *storage, install: a.install},
		DownloadReporterInterval: &progressInterval,
	}))
	<-ctx.Done()
}

func (a *agent) apply(config *protobufs.AgentRemoteConfig) {
	report := func(status protobufs.RemoteConfigStatuses, message string) {
		must(a.client.SetRemoteConfigStatus(&protobufs.RemoteConfigStatus{
			LastRemoteConfigHash: config.ConfigHash,
			Status:               status,
			ErrorMessage:         message,
		}))
	}
	report(protobufs.RemoteConfigStatuses_RemoteConfigStatuses_APPLYING, "")
	if err := a.collector.useConfig(config.Config); err != nil {
		report(protobufs.RemoteConfigStatuses_RemoteConfigStatuses_FAILED, err.Error())
		return
	}
	report(protobufs.RemoteConfigStatuses_RemoteConfigStatuses_APPLIED, "")
}

func (a *agent) install(binary string) error {
	if err := a.collector.useBinary(binary); err != nil {
		return err
	}
	return a.describe(binary)
}

// describe reports the version that the binary prints, not the one that was offered.
func (a *agent) describe(binary string) error {
	version, err := versionOf(binary)
	if err != nil {
		return err
	}
	return a.client.SetAgentDescription(&protobufs.AgentDescription{
		IdentifyingAttributes: []*protobufs.KeyValue{
			attribute("service.name", "otelcol-test"),
			attribute("service.instance.id", a.uid.String()),
			attribute("service.version", version),
		},
		NonIdentifyingAttributes: []*protobufs.KeyValue{
			attribute("host.name", a.name),
			attribute("os.type", runtime.GOOS),
			attribute("host.arch", runtime.GOARCH),
			attribute("role", "agent"),
			attribute("muster.own_metrics", "true"),
		},
	})
}

func (a *agent) reportHealth(started time.Time, failure error) {
	health := &protobufs.ComponentHealth{Healthy: failure == nil, StartTimeUnixNano: uint64(started.UnixNano())}
	if failure != nil {
		health.LastError = failure.Error()
	}
	must(a.client.SetHealth(health))
}

func attribute(key, value string) *protobufs.KeyValue {
	text := &protobufs.AnyValue_StringValue{StringValue: value}
	return &protobufs.KeyValue{Key: key, Value: &protobufs.AnyValue{Value: text}}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
