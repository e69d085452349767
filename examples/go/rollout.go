package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	musterv1 "example.com/muster-example/gen/muster/v1"
)

// rollOut applies a manifest, starts the rollout of its first family, and follows that to its end.
func rollOut(ctx context.Context, conn *grpc.ClientConn, path, plan string) error {
	yaml, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	// The watch lasts as long as the rollout, so only the other calls get a deadline.
	calls, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	families := musterv1.NewFamilyServiceClient(conn)
	manifests := []*musterv1.Manifest{{Path: path, Yaml: string(yaml)}}
	applied, err := families.Apply(calls, &musterv1.ApplyRequest{Manifests: manifests})
	if err != nil {
		return fmt.Errorf("apply %s: %w", path, err)
	}
	i := slices.IndexFunc(applied.GetResults(), func(r *musterv1.ApplyResponse_Result) bool { return r.GetKind() == "Family" })
	if i < 0 {
		return fmt.Errorf("%s has no family", path)
	}
	family := applied.GetResults()[i]
	request := &musterv1.PreviewRequest{Family: family.GetName(), Revision: family.GetRevision(), Plan: plan}
	previewID, err := preview(calls, families, request)
	if err != nil {
		return err
	}

	// The first message has only a position. A rollout that starts after it cannot end unseen.
	events := watch{client: musterv1.NewNotificationServiceClient(conn)}
	if _, err := events.next(ctx); err != nil {
		return err
	}
	rollout, err := musterv1.NewRolloutServiceClient(conn).StartRollout(calls, &musterv1.StartRolloutRequest{Preview: previewID})
	if err != nil {
		return fmt.Errorf("start the rollout: %w", err)
	}
	fmt.Println("started", rollout.GetId())

	for {
		event, err := events.next(ctx)
		switch {
		case err != nil:
			return err
		case event.GetApproval().GetRollout() == rollout.GetId():
			fmt.Printf("%s: %s\n", event.GetSummary(), event.GetApproval().GetReason())
		case event.GetRollout().GetRollout() != rollout.GetId():
			// A heartbeat, or an event about something else.
		case event.GetType() == musterv1.EventType_EVENT_TYPE_ROLLOUT_HALTED:
			return errors.New(event.GetSummary())
		case event.GetType() == musterv1.EventType_EVENT_TYPE_ROLLOUT_COMPLETED:
			fmt.Println(event.GetSummary())
			return nil
		}
	}
}

// watch reads WatchEvents, and resumes after the last position when the server has been unavailable.
type watch struct {
	client   musterv1.NotificationServiceClient
	stream   grpc.ServerStreamingClient[musterv1.Event]
	position string
}

func (w *watch) next(ctx context.Context) (event *musterv1.Event, err error) {
	for {
		if w.stream == nil {
			w.stream, err = w.client.WatchEvents(ctx, &musterv1.WatchEventsRequest{Position: w.position})
		}
		if err == nil {
			event, err = w.stream.Recv()
		}
		if err == nil {
			w.position = event.GetPosition()
			return event, nil
		}
		if status.Code(err) != codes.Unavailable && !errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("watch events: %w", err)
		}
		w.stream = nil
		time.Sleep(time.Second)
	}
}
