// Lists a Muster server's agents and previews a family, or applies a manifest and follows its rollout.
//
//	go run . 127.0.0.1:4321 logs
//	go run . 127.0.0.1:4321 ../family.yaml default
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	musterv1 "example.com/muster-example/gen/muster/v1"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 && len(os.Args) != 4 {
		log.Fatal("usage: go run . HOST:PORT (FAMILY | FILE PLAN)")
	}
	if err := run(os.Args[1], os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

func run(address string, args []string) error {
	// Plaintext is for loopback. Use credentials.NewTLS for any other server.
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()

	ctx := context.Background()
	if token := os.Getenv("MUSTER_TOKEN"); token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
	}
	if len(args) == 2 {
		return rollOut(ctx, conn, args[0], args[1])
	}

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := listAgents(ctx, musterv1.NewAgentServiceClient(conn)); err != nil {
		return err
	}
	_, err = preview(ctx, musterv1.NewFamilyServiceClient(conn), &musterv1.PreviewRequest{Family: args[0]})
	return err
}

func listAgents(ctx context.Context, client musterv1.AgentServiceClient) error {
	request := &musterv1.ListAgentsRequest{PageSize: 100}
	for {
		page, err := client.ListAgents(ctx, request)
		if err != nil {
			return fmt.Errorf("list agents: %w", err)
		}
		for _, agent := range page.GetAgents() {
			if agent.GetConnection() == musterv1.Connection_CONNECTION_CONNECTED {
				fmt.Println(agent.GetName(), agent.GetAgentState())
			}
		}
		if page.GetNextPageToken() == "" {
			return nil
		}
		request.PageToken = page.GetNextPageToken()
	}
}

// preview prints a preview and returns its ID.
func preview(ctx context.Context, client musterv1.FamilyServiceClient, request *musterv1.PreviewRequest) (string, error) {
	family := request.GetFamily()
	result, err := client.Preview(ctx, request)
	if err != nil {
		return "", fmt.Errorf("preview %s: %w", family, err)
	}
	fmt.Printf("%s revision %d would change %d agents\n", family, result.GetRevision(), result.GetChanged())
	for _, role := range result.GetRoles() {
		for i, wave := range role.GetWaves() {
			soak := wave.GetSpec().GetSoakMs() / 1000
			fmt.Printf("%s wave %d: size %d, soak %d s\n", role.GetRole(), i+1, wave.GetAgents(), soak)
		}
	}
	return result.GetId(), nil
}
