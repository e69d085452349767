// A minimal OpAMP server on opamp-go, which scripts/bench measures beside Muster.
// It checks one bearer token, keeps each agent's last sequence number, and stores nothing on disk.
package main

import (
	"context"
	"crypto/subtle"
	"flag"
	"log"
	"net/http"
	"os"
	"os/signal"
	"sync"

	"github.com/open-telemetry/opamp-go/protobufs"
	"github.com/open-telemetry/opamp-go/server"
	"github.com/open-telemetry/opamp-go/server/types"
)

type agents struct {
	lock     sync.Mutex
	sequence map[[16]byte]uint64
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
	return response
}

func main() {
	listen := flag.String("listen", "127.0.0.1:4320", "address to listen on")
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
	err := server.New(nil).Start(server.StartSettings{
		Settings:       server.Settings{Callbacks: types.Callbacks{OnConnecting: onConnecting}},
		ListenEndpoint: *listen,
	})
	if err != nil {
		log.Fatalf("cannot listen on %s: %v", *listen, err)
	}
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	<-interrupted.Done()
}
