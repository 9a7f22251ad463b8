// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"errors"
	"fmt"
	"net"
	"path"
	"strings"

	"github.com/google/uuid"
)

// remotes is a list of connection methods (ovsdb(7)).
type remotes struct {
	endpoints []string
	clusterID string // "" if any database will do
}

// ParseEndpoints checks a comma-separated list of "unix:/path", "tcp:host:port", "ssl:host:port"
// and at most one "cid:UUID". It returns the servers.
func ParseEndpoints(list string) ([]string, error) {
	r, err := parseRemotes(list)
	return r.endpoints, err
}

func parseRemotes(list string) (remotes, error) {
	var r remotes
	for method := range strings.SplitSeq(list, ",") {
		method = strings.TrimSpace(method)
		if err := r.add(method); err != nil {
			return remotes{}, fmt.Errorf("OVSDB endpoint %q: %w", method, err)
		}
	}
	if len(r.endpoints) == 0 {
		return remotes{}, fmt.Errorf("OVSDB endpoint %q: the list names no server", list)
	}
	return r, nil
}

func (r *remotes) add(method string) error {
	scheme, rest, _ := strings.Cut(method, ":")
	switch scheme {
	case "cid":
		return r.setClusterID(rest)
	case "unix":
		if !path.IsAbs(rest) {
			return errors.New("unix needs an absolute path")
		}
	case "tcp", "ssl":
		host, port, err := net.SplitHostPort(rest)
		if err != nil {
			return err
		}
		if host == "" || port == "" {
			return errors.New("host or port is missing")
		}
	default:
		return errors.New("must be unix:PATH, tcp:HOST:PORT, ssl:HOST:PORT or cid:UUID")
	}
	r.endpoints = append(r.endpoints, method)
	return nil
}

func (r *remotes) setClusterID(text string) error {
	if r.clusterID != "" {
		return errors.New("the list has a cluster ID already")
	}
	id, err := uuid.Parse(text)
	if err != nil {
		return fmt.Errorf("cid needs the UUID that \"ovsdb-tool db-cid\" prints: %w", err)
	}
	r.clusterID = id.String()
	return nil
}

func isSSL(endpoint string) bool { return strings.HasPrefix(endpoint, "ssl:") }
