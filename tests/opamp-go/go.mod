// The peer of the `deployed` step of scripts/bench.
// Raise the version with `go get github.com/open-telemetry/opamp-go@<version>`.
module opamp-go

go 1.25.0

require github.com/open-telemetry/opamp-go v0.23.0

require (
	github.com/gorilla/websocket v1.5.3 // indirect
	google.golang.org/protobuf v1.36.11 // indirect
)
