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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const (
	// A program on the node is asked for its state at the first interval, and at the second while it fails.
	dependencyInterval = 5 * time.Second
	dependencyRetry    = time.Second
	// dependencyTimeout is long, because ovn-controller doesn't answer while it computes flows.
	dependencyTimeout = 20 * time.Second
)

// errUnchecked is the result of a check that could show nothing.
var errUnchecked = errors.New("not checked")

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
			pause := dependencyInterval
			switch {
			case errors.Is(err, errUnchecked):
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
		return errUnchecked
	}
	return err
}

// checkOVNController returns what ovn-controller says against itself.
func (s *Server) checkOVNController(ctx context.Context) error {
	chassis, err := s.vswitch.Chassis(ctx)
	if err != nil {
		return errUnchecked
	}
	status, err := s.ports.AskOVNController(ctx, "connection-status")
	isHidden := errors.Is(err, portlimit.ErrNoSocket) || errors.Is(err, os.ErrPermission)
	if isHidden && s.ports.OVNVersion() == "" && chassis.HasController() {
		return errUnchecked // An installation need not give the daemon access to the socket.
	}
	if err := connectionFault(status, err); err != nil {
		return err
	}
	if status, _ := s.ports.AskOVNController(ctx, "debug/status"); status == "paused" {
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

// nodeKnower is an optional interface of Pods.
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

// denialKnower is an optional interface of Pods.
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

// withCause puts the first of the PortFaults before the error of an ADD that has waited in vain.
// An ADD gets the errors of the API and the disk itself, and the list's may name another tenant's pod.
func withCause(err error, all dependency.States) error {
	causes := all.PortFaults()
	if len(causes) == 0 || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	// Error: the node daemon has no working ovn-controller
	// Error: the node daemon has no working ovs-vswitchd
	// Error: the node daemon can't use the database of Open vSwitch
	// Error: the node daemon has no usable chassis
	// Remedy: Repair Open vSwitch or ovn-controller on the pod's node.
	err = fmt.Errorf("the node daemon %s: %s; %w", causes[0].Name.Problem(), causes[0].LastError, err)
	return cnierr.WithReason(cmp.Or(causes[0].Name.Reason(), podevent.NodeDaemonNotReady), err)
}

// withOVNControllerState adds what the node knows to the error of a port that OVN has not installed, unless withCause will.
func withOVNControllerState(err error, all dependency.States) error {
	known := all.Only(dependency.OVNController)
	if len(known) == 0 || len(all.PortFaults()) > 0 || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	if silence := time.Since(known[0].LastSuccess); silence > 2*dependencyInterval {
		return fmt.Errorf("%w; ovn-controller has not answered for %v", err, silence.Round(time.Second))
	}
	return fmt.Errorf("%w; ovn-controller is connected, and needs the port from the controller and ovn-northd", err)
}
