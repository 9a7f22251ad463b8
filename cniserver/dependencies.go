// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addplan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

const (
	// dependencyRetry replaces dependency.PollInterval while a program fails.
	dependencyRetry = time.Second
	// dependencyTimeout is long, because ovn-controller doesn't answer while it computes flows.
	dependencyTimeout = 20 * time.Second
)

// errUnchecked is the result of a check that could show nothing this time.
var errUnchecked = errors.New("not checked")

// turnedOff is the result of a check that a setting rules out. It names the setting.
type turnedOff string

func (t turnedOff) Error() string { return string(t) }

// uncheckable is the result of a check that is turned on, but can show nothing on this node. It says why.
type uncheckable string

func (u uncheckable) Error() string { return string(u) }

// follow returns a function that reports the results of a check until its context ends.
func (s *Server) follow(name dependency.Name, check func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		use := s.dependencies.Track(name)
		defer use.Close()
		for {
			// All checks need the database, whose session reports its own errors.
			if _, err := s.vswitch.Chassis(ctx); err != nil {
				return err
			}
			limited, cancel := context.WithTimeout(ctx, dependencyTimeout)
			err := check(limited)
			cancel()
			pause := dependency.PollInterval
			setting, isTurnedOff := errors.AsType[turnedOff](err)
			why, isUncheckable := errors.AsType[uncheckable](err)
			if isUncheckable {
				s.dependencies.SetUncheckable(name, string(why))
			} else {
				s.dependencies.SetUnchecked(name, string(setting))
			}
			switch {
			case isTurnedOff, isUncheckable, errors.Is(err, errUnchecked):
				use.Forget()
			case err != nil:
				use.Report(err)
				pause = dependencyRetry
			default:
				use.Report(nil)
			}
			if err := backoff.Sleep(ctx, pause); err != nil {
				return err
			}
		}
	}
}

// checkVSwitchd claims no success if the database is reached over the network, because Ping then can't ask ovs-vswitchd.
func (s *Server) checkVSwitchd(ctx context.Context) error {
	err := s.vswitch.Ping(ctx)
	if err == nil && !strings.HasPrefix(s.cfg.OVSDB, "unix:") {
		return turnedOff("--ovs-db is no Unix socket, so the node daemon can't find that of ovs-vswitchd")
	}
	return err
}

// checkOVNController returns what ovn-controller says against itself.
func (s *Server) checkOVNController(ctx context.Context) error {
	chassis, err := s.vswitch.Chassis(ctx)
	if err != nil {
		return errUnchecked
	}
	status, err := s.portLimit.AskOVNController(ctx, "connection-status")
	isHidden := errors.Is(err, portlimit.ErrNoSocket) || errors.Is(err, os.ErrPermission)
	if isHidden && s.portLimit.OVNVersion() == "" && chassis.HasController() {
		// An installation need not give the daemon access to the socket.
		return uncheckable("the node daemon can't open its control socket; if ovn-controller runs, check --ovn-run-dir and the socket's owner")
	}
	if err := connectionFault(status, err); err != nil {
		return err
	}
	if status, _ := s.portLimit.AskOVNController(ctx, "debug/status"); status == "paused" {
		return errors.New("ovn-controller is paused")
	}
	return nil
}

// connectionFault returns the fault in ovn-controller's answer to connection-status, or nil. All nodes may use one southbound
// database. They then lose it together, and after a large change there all of them compute flows and don't answer.
func connectionFault(status string, err error) error {
	switch {
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return dependency.Shared(err)
	case err != nil:
		return err
	case status != "connected":
		return dependency.Shared(fmt.Errorf("ovn-controller is %s to the southbound database", status))
	}
	return nil
}

// nodeKnower is an optional interface of Pods. Only the commands' own Pods have it, which no other module can get or wrap.
type nodeKnower interface {
	// KnownNode returns the daemon's Node from memory, or nil.
	KnownNode(name string) *corev1.Node
}

// checkChassis returns why the node's chassis can't get the ports of its pods.
func (s *Server) checkChassis(ctx context.Context) error {
	chassis, err := s.vswitch.Chassis(ctx)
	if err != nil {
		return errUnchecked
	}
	var requested string
	if source, ok := s.cfg.Pods.(nodeKnower); ok {
		if node := source.KnownNode(s.cfg.NodeName); node != nil {
			requested = cmp.Or(node.Annotations["k8s.ovn.org/node-chassis-id"], s.cfg.NodeName)
		}
	}
	hostname, _ := os.Hostname() // Without one, only the names in Open vSwitch count.
	return chassis.Check(requested, hostname)
}

// denialKnower is an optional interface of Pods, like nodeKnower.
type denialKnower interface {
	// DeniedWrite returns when and why the last write of a pod was denied, if that still matters.
	DeniedWrite(namespace, name string) (time.Time, error)
}

// dependenciesFor adds a pod's denied write to the list. That may explain the pod's faults, but leaves the daemon ready.
func (s *Server) dependenciesFor(namespace, pod string) dependency.States {
	all := s.dependencies.States()
	if source, ok := s.cfg.Pods.(denialKnower); ok {
		if at, err := source.DeniedWrite(namespace, pod); err != nil {
			return all.With(dependency.APIWrite, at, err)
		}
	}
	return all
}

// Ready returns an error, which says why, while the server doesn't run, lacks capabilities, or can't see the network
// namespaces of running pods. It also does while something that the server depends on fails or has yet to answer, such as
// Open vSwitch, ovn-controller or its disk. A restart repairs none of these, so the error is not for a liveness probe.
func (s *Server) Ready(ctx context.Context) error {
	if !s.serving.Load() {
		return errors.New("CNI calls are not served")
	}
	if err := s.checkCanAttach(); err != nil {
		return err
	}
	return s.dependencies.Readiness().Err()
}

// checkCanAttach returns an error while the daemon lacks capabilities, or can't see the network namespace of a running pod.
func (s *Server) checkCanAttach() error {
	return cmp.Or(addplan.CheckCapabilities(s.missing), s.attacher.CheckNetnsVisible())
}
