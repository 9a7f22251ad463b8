// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package site

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
)

// StartController starts a controller; the first is number 0. With a zone for each node, a number stands for one
// process in each zone, and these are started, signaled and stopped together.
func (s *Site) StartController() error {
	i := len(s.controllers)
	s.controllers = append(s.controllers, nil)
	for zone := range s.Lab.Zones {
		args, err := s.controllerArgs(i, zone)
		if err != nil {
			return err
		}
		cmd := shipped.Command(context.Background(), s.binary("ovn-dhcp-ipam"), s.supported(args)...)
		cmd.Env = append(cmd.Environ(), s.options.Env...)
		d, err := s.startDaemon(cmd, s.controllerFile(i, zone, ".log"))
		if err != nil {
			return err
		}
		s.controllers[i] = append(s.controllers[i], d)
	}
	return nil
}

func (s *Site) controllerArgs(i, zone int) ([]string, error) {
	id := identity{account: controllerAccount}
	if len(s.Lab.Nodes) > 0 {
		id.node = s.Lab.Nodes[zone].Name
	}
	source, err := s.objects.flags(id)
	if err != nil {
		return nil, err
	}
	z := s.Lab.Zones[zone]
	args := append([]string{"controller"}, s.options.Chart.flagsOn(id.node, "controller")...)
	if s.options.Chart != nil {
		// The controllers of all sites share a network namespace, so none can have the chart's port.
		args = append(args, "--metrics-bind-address", "")
	}
	args = append(args, "--nb", z.NB, "--sb", z.SB, "--log-level", "debug", "--socket", s.controllerFile(i, zone, ".sock"))
	if s.options.Overlays != "" && s.besideOVNKubernetes() {
		args = append(args, "--networks=false")
	}
	if s.options.Lab.ZonePerNode {
		args = append(args, "--zone="+id.node, "--leader-elect=false")
	}
	args = slices.Concat(args, source, s.formArgs(), s.options.ControllerArgs)
	if zone > 0 {
		// The controllers share a network namespace, so only the first zone's can have the address.
		args = append(args, "--metrics-bind-address", "")
	}
	return args, nil
}

func (s *Site) controllerFile(i, zone int, extension string) string {
	name := fmt.Sprint("controller", i)
	if zone > 0 {
		name += "-" + s.Lab.Nodes[zone].Name
	}
	return filepath.Join(s.Lab.Dir, name+extension)
}

// LastController returns the index of the controller that was started last.
func (s *Site) LastController() int { return max(len(s.controllers)-1, 0) }

// ControllerSocket returns the socket on which a controller of the first zone answers questions.
func (s *Site) ControllerSocket(i int) string { return s.controllerFile(i, 0, ".sock") }

// ControllerSocketFor is ControllerSocket for the zone of a node.
func (s *Site) ControllerSocketFor(i, node int) string {
	return s.controllerFile(i, slices.Index(s.Lab.Zones, s.Lab.Nodes[node].Zone), ".sock")
}

// StopController ends a controller with a signal, if it still runs, and waits until it has
// ended. With SIGTERM, an exit status other than 0 is an error. So is a crash, with any signal.
func (s *Site) StopController(i int, sig syscall.Signal) error {
	err := s.inEachZone(i, func(d *daemon) error { return d.stop(sig) })
	s.controllers[i] = nil
	return err
}

// SignalController sends a signal to a controller.
func (s *Site) SignalController(i int, sig syscall.Signal) error {
	return s.inEachZone(i, func(d *daemon) error { return s.signal(d, sig) })
}

// SignalControllerOf is SignalController for the zone of one node.
func (s *Site) SignalControllerOf(i, node int, sig syscall.Signal) error {
	zone := slices.Index(s.Lab.Zones, s.Lab.Nodes[node].Zone)
	return s.signal(s.controllers[i][zone], sig)
}

// ControllerPID returns the process ID of a running controller of the first zone.
func (s *Site) ControllerPID(i int) int { return s.controllers[i][0].Cmd.Process.Pid }

// ControllerRuns reports whether a controller has not ended yet in any zone.
func (s *Site) ControllerRuns(i int) bool {
	for _, d := range s.controllers[i] {
		select {
		case <-d.Ended:
			return false
		default:
		}
	}
	return true
}

// ControllerEnded waits until a controller has ended by itself. A crash is an error.
func (s *Site) ControllerEnded(ctx context.Context, i int) error {
	err := s.inEachZone(i, func(d *daemon) error { return d.awaitEnd(ctx) })
	s.controllers[i] = nil
	return err
}

func (s *Site) inEachZone(i int, do func(*daemon) error) error {
	var errs []error
	for _, d := range s.controllers[i] {
		errs = append(errs, do(d))
	}
	return errors.Join(errs...)
}

// SetControllerFlag changes the value of a flag in Options.ControllerArgs, for the controllers that are started later.
func (s *Site) SetControllerFlag(name, value string) error {
	args := slices.Clone(s.options.ControllerArgs)
	i := slices.Index(args, name)
	if i < 0 || i == len(args)-1 {
		return fmt.Errorf("the controller's arguments %q have no value for %s", args, name)
	}
	args[i+1] = value
	s.options.ControllerArgs = args
	return nil
}
