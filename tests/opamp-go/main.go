// A minimal OpAMP server on opamp-go, which scripts/bench measures beside Muster.
// It checks one bearer token, keeps each agent's last sequence number, offers one config, and stores nothing on disk.
package main

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"flag"
	"log"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/open-telemetry/opamp-go/protobufs"
	"github.com/open-telemetry/opamp-go/server"
	"github.com/open-telemetry/opamp-go/server/types"
)

type agents struct {
	lock     sync.Mutex
	sequence map[[16]byte]uint64
	config   *protobufs.AgentRemoteConfig
	applied  atomic.Int64
}

// onMessage asks for the agent's full state after a gap in its sequence numbers.
func (a *agents) onMessage(_ context.Context, _ types.Connection, message *protobufs.AgentToServer) *protobufs.ServerToAgent {
	var uid [16]byte
	copy(uid[:], message.InstanceUid)
	a.lock.Lock()
	last, known := a.sequence[uid]
	a.sequence[uid] = message.SequenceNum
	a.lock.Unlock()
	response := &protobufs.ServerToAgent{
		InstanceUid:  message.InstanceUid,
		Capabilities: uint64(protobufs.ServerCapabilities_ServerCapabilities_AcceptsStatus),
	}
	if known && message.SequenceNum != last+1 {
		response.Flags = uint64(protobufs.ServerToAgentFlags_ServerToAgentFlags_ReportFullState)
	}
	if a.config != nil {
		response.Capabilities |= uint64(protobufs.ServerCapabilities_ServerCapabilities_OffersRemoteConfig |
			protobufs.ServerCapabilities_ServerCapabilities_AcceptsEffectiveConfig)
	}
	if !known {
		response.RemoteConfig = a.config
	}
	if message.GetRemoteConfigStatus().GetStatus() == protobufs.RemoteConfigStatuses_RemoteConfigStatuses_APPLIED {
		a.applied.Add(1)
	}
	return response
}

// readConfig reads a JSON object of file names and bodies.
func readConfig(path string) (*protobufs.AgentRemoteConfig, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var bodies map[string]string
	if err := json.Unmarshal(text, &bodies); err != nil {
		return nil, err
	}
	files := map[string]*protobufs.AgentConfigFile{}
	for name, body := range bodies {
		files[name] = &protobufs.AgentConfigFile{Body: []byte(body), ContentType: "text/yaml"}
	}
	return &protobufs.AgentRemoteConfig{Config: &protobufs.AgentConfigMap{ConfigMap: files}, ConfigHash: []byte("only")}, nil
}

// closeOthers ends the connection of any request that is not OpAMP, so that exports of own metrics hold no memory.
func closeOthers(response http.ResponseWriter, _ *http.Request) {
	response.Header().Set("Connection", "close")
}

func main() {
	listen := flag.String("listen", "127.0.0.1:4320", "address to listen on")
	config := flag.String("config", "", "JSON object of the files to offer")
	cert := flag.String("cert", "", "TLS certificate")
	key := flag.String("key", "", "TLS key")
	flag.Parse()
	token := os.Getenv("OPAMP_TOKEN")
	if token == "" {
		log.Fatal("OPAMP_TOKEN is not set: set it to the bearer token that agents send")
	}
	authorization := []byte("Bearer " + token)
	fleet := &agents{sequence: map[[16]byte]uint64{}}
	callbacks := types.ConnectionCallbacks{OnMessage: fleet.onMessage}
	onConnecting := func(request *http.Request) types.ConnectionResponse {
		if subtle.ConstantTimeCompare([]byte(request.Header.Get("Authorization")), authorization) != 1 {
			return types.ConnectionResponse{HTTPStatusCode: http.StatusUnauthorized}
		}
		return types.ConnectionResponse{Accept: true, ConnectionCallbacks: callbacks}
	}
	handler, connContext, err := server.New(nil).Attach(server.Settings{Callbacks: types.Callbacks{OnConnecting: onConnecting}})
	if err == nil && *config != "" {
		fleet.config, err = readConfig(*config)
	}
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		for range time.Tick(time.Second) {
			log.Printf("applied %d", fleet.applied.Load())
		}
	}()
	http.HandleFunc("/v1/opamp", handler)
	http.HandleFunc("/", closeOthers)
	listener := &http.Server{Addr: *listen, ConnContext: connContext, ReadHeaderTimeout: 10 * time.Second}
	if *cert != "" {
		log.Fatal(listener.ListenAndServeTLS(*cert, *key))
	}
	log.Fatal(listener.ListenAndServe())
}
