package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/open-telemetry/opamp-go/client/types"
	"github.com/open-telemetry/opamp-go/protobufs"
)

// packageStore is opamp-go's PackagesStateProvider for one top-level package, which is a plain executable.
// The syncer runs one sync at a time, but reports its progress from another goroutine.
type packageStore struct {
	storage string
	install func(binary string) error

	allHash     []byte
	contentHash []byte
	state       types.PackageState
	statuses    atomic.Pointer[protobufs.PackageStatuses]
}

func (s *packageStore) UpdateContent(_ context.Context, _ string, data io.Reader, contentHash, _ []byte) error {
	content, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	if actual := sha256.Sum256(content); !bytes.Equal(actual[:], contentHash) {
		return fmt.Errorf("the download has another SHA-256: %x", actual)
	}
	binary, err := writeNew(s.storage, content)
	if err != nil {
		return err
	}
	if err := os.Chmod(binary, 0o700); err != nil {
		return err
	}
	if err := s.install(binary); err != nil {
		return err
	}
	s.contentHash = contentHash
	return nil
}

func (s *packageStore) CreatePackage(name string, kind protobufs.PackageType) error {
	if name != "" || kind != protobufs.PackageType_PackageType_TopLevel {
		return fmt.Errorf("only the top-level package is supported, not %q", name)
	}
	s.state = types.PackageState{Exists: true, Type: kind}
	return nil
}

func (s *packageStore) DeletePackage(string) error {
	return fmt.Errorf("the collector cannot be deleted")
}

func (s *packageStore) Packages() ([]string, error) {
	if !s.state.Exists {
		return nil, nil
	}
	return []string{""}, nil
}

func (s *packageStore) PackageState(string) (types.PackageState, error) { return s.state, nil }

func (s *packageStore) SetPackageState(_ string, state types.PackageState) error {
	state.Exists = true
	s.state = state
	return nil
}

func (s *packageStore) FileContentHash(string) ([]byte, error) { return s.contentHash, nil }

func (s *packageStore) AllPackagesHash() ([]byte, error) { return s.allHash, nil }

func (s *packageStore) SetAllPackagesHash(hash []byte) error {
	s.allHash = hash
	return nil
}

func (s *packageStore) LastReportedStatuses() (*protobufs.PackageStatuses, error) {
	return s.statuses.Load(), nil
}

func (s *packageStore) SetLastReportedStatuses(statuses *protobufs.PackageStatuses) error {
	s.statuses.Store(statuses)
	return nil
}
