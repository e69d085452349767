//go:build ignore

// Writes the one log entry that its argument names.
package main

import (
	"log"
	"log/slog"
	"os"
	"runtime/debug"
)

type cart struct{ total int }

func (c *cart) charge(items []string, note string) int { return c.total + len(items) + len(note) }

func main() {
	var missing *cart
	switch os.Args[1] {
	case "info":
		slog.Info("order placed without an error")
	case "logfmt":
		slog.New(slog.NewTextHandler(os.Stderr, nil)).Warn("stock is low", "left", 3)
	case "recovered":
		defer func() { log.Printf("ERROR cannot take the order: %v\n%s", recover(), debug.Stack()) }()
		missing.charge(os.Args, "gift")
	case "nil":
		missing.charge(os.Args, "gift")
	case "goroutine":
		debug.SetTraceback("all")
		go func() { panic("payment failed") }()
		select {}
	case "deadlock":
		<-make(chan int)
	}
}
