package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/open-telemetry/opamp-go/protobufs"
)

const (
	// A collector that still runs after this long counts as started.
	startTimeout = 3 * time.Second
	// A collector whose backend is down keeps retrying when it is asked to stop.
	stopTimeout = 3 * time.Second
)

// collector runs one process, and returns to the last working binary and config if a new one does not start.
type collector struct {
	storage    string
	instanceID string
	report     func(started time.Time, failure error)

	mutex  sync.Mutex
	binary string
	// Empty before the first config, until which no process runs.
	arguments []string
	process   *os.Process
	exited    chan struct{}
}

func (c *collector) useConfig(config *protobufs.AgentConfigMap) error {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	identity := fmt.Sprintf("service: {telemetry: {resource: {service.instance.id: %s}}}", c.instanceID)
	arguments := []string{"--config=yaml:" + identity}
	for _, name := range slices.Sorted(maps.Keys(config.ConfigMap)) {
		path, err := writeNew(c.storage, config.ConfigMap[name].Body)
		if err != nil {
			return err
		}
		arguments = append(arguments, "--config="+path)
	}
	return c.switchTo(c.binary, arguments)
}

func (c *collector) useBinary(binary string) error {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return c.switchTo(binary, c.arguments)
}

func (c *collector) switchTo(binary string, arguments []string) error {
	if err := c.restart(binary, arguments); err != nil {
		return errors.Join(err, c.restart(c.binary, c.arguments))
	}
	c.binary, c.arguments = binary, arguments
	return nil
}

func (c *collector) restart(binary string, arguments []string) error {
	c.stop()
	if len(arguments) == 0 {
		return nil
	}
	command := exec.Command(binary, arguments...)
	command.Stderr = os.Stderr
	started := time.Now()
	if err := command.Start(); err != nil {
		return fmt.Errorf("the collector did not start: %w", err)
	}
	exited := make(chan struct{})
	c.process, c.exited = command.Process, exited
	go func() {
		defer close(exited)
		c.report(started, fmt.Errorf("the collector exited: %v", command.Wait()))
	}()
	select {
	case <-exited:
		return fmt.Errorf("the collector did not start: %s", command.ProcessState)
	case <-time.After(startTimeout):
		c.report(started, nil)
		return nil
	}
}

func (c *collector) stop() {
	if c.process == nil {
		return
	}
	// Both signals fail if it has exited already.
	_ = c.process.Signal(os.Interrupt)
	select {
	case <-c.exited:
	case <-time.After(stopTimeout):
		_ = c.process.Kill()
		<-c.exited
	}
	c.process = nil
}

// versionOf reads `otelcol-test version 0.158.0`.
func versionOf(binary string) (string, error) {
	output, err := exec.Command(binary, "--version").Output()
	_, version, _ := strings.Cut(strings.TrimSpace(string(output)), " version ")
	return version, err
}

func writeNew(directory string, content []byte) (string, error) {
	file, err := os.CreateTemp(directory, "")
	if err != nil {
		return "", err
	}
	_, err = file.Write(content)
	return file.Name(), errors.Join(err, file.Close())
}
