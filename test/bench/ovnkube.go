// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/figures"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// A contender sets a system's command, and starts what its controller needs beside it. That ends with the lab.
type contender func(context.Context, *system, *lab.Lab) error

// besideOVNKube measures our controller and then OVN-Kubernetes' with the same code, each on a new API
// server and new databases of the same versions. Without a build of OVN-Kubernetes it measures only ours.
func (b *bench) besideOVNKube(ctx context.Context) error {
	ovn, err := b.commonOVN()
	if err != nil {
		return err
	}
	ours, err := b.contend(ctx, ovn, b.ourController)
	if err != nil {
		return err
	}
	var theirs []row
	title := "Our controller alone, since OVNKUBE=DIR is not given"
	if b.ovnkube != "" {
		if theirs, err = b.contend(ctx, ovn, b.theirController); err != nil {
			return fmt.Errorf("OVN-Kubernetes: %w", err)
		}
		title = fmt.Sprintf("Our controller beside ovnkube-controller (%s), without its cluster manager's share and its default network, on the databases of %s",
			firstLine(ctx, b.ovnkube.Path("ovnkube"), "--version"), firstLine(ctx, filepath.Join(ovn, "bin/ovn-northd"), "--version"))
	}
	rows, err := sideBySide(ours, theirs)
	if err != nil {
		return err
	}
	return (&table{title: title, rows: rows}).print()
}

// commonOVN returns the OVN for both controllers, or why the build can't be measured.
func (b *bench) commonOVN() (string, error) {
	if b.ovnkube == "" {
		return "", nil
	}
	hasDHCP, err := b.ovnkube.HasDHCP()
	if err != nil {
		return "", err
	}
	if !hasDHCP {
		return "", fmt.Errorf("OVNKUBE=%q: by its CRDs this build has no networks with DHCP, so it can't serve the same pods; "+
			"build a version of OVN-Kubernetes that has ipam.mode DHCP", b.ovnkube)
	}
	return b.ovnkube.OVN()
}

func (b *bench) ourController(_ context.Context, s *system, l *lab.Lab) error {
	progress("ovnkube: our controller")
	s.command = func() *exec.Cmd {
		return l.Nodes[0].Command(context.Background(), b.program("ovn-dhcp-ipam"), "controller", "--nb", l.NB, "--sb", l.SB,
			"--kubeconfig", s.kubeconfig, "--leader-elect-resource-namespace", namespace)
	}
	return nil
}

func (b *bench) theirController(ctx context.Context, s *system, l *lab.Lab) error {
	progress("ovnkube: OVN-Kubernetes' controller")
	installed, err := b.ovnkube.Install(ctx, s.plane, l)
	if err != nil {
		return err
	}
	// The node has no such label. On a node with the default network, ovnkube would write every pod's
	// annotation, and its limit of requests to the API would be measured.
	const noDefaultNetwork = "--no-hostsubnet-nodes=!default-network"
	s.command = func() *exec.Cmd { return installed.Controller(noDefaultNetwork) }
	_, err = start(installed.ClusterManager(noDefaultNetwork), filepath.Join(l.Dir, "cluster-manager.log"))
	return err
}

// contend returns the rows of one controller.
func (b *bench) contend(ctx context.Context, ovn string, prepare contender) (_ []row, err error) {
	c, stop, err := newCluster(ctx, "physnet")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	l, err := lab.Start(ctx, lab.Options{OVN: ovn})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.Stop()) }()
	if err := c.plane.Connect(ctx, l.Nodes[0]); err != nil {
		return nil, err
	}
	s := &system{cluster: c, log: filepath.Join(l.Dir, "controller.log")}
	if err := prepare(ctx, s, l); err != nil {
		return nil, err
	}
	// They would take the processors from what is measured.
	for _, name := range []string{"central/ovn-northd", node + "/ovn-controller"} {
		if _, err := l.Kill(name); err != nil {
			return nil, err
		}
	}
	all := []func(*system, context.Context) error{(*system).latency, (*system).cost, (*system).relabel, (*system).restart}
	err = s.measure(ctx, l.NB, []size{{b.sized(1000, 5), all}})
	return s.table.rows, err
}

// sideBySide returns those of our rows that are compared, with theirs as the yardstick unless that is nil.
func sideBySide(ours, theirs []row) ([]row, error) {
	var rows []row
	for _, compared := range []struct{ figure, chart string }{
		{"CPU for a pod deleted and created", "Beside OVN-Kubernetes: CPU for a pod"},
		{"annotation seen → port made", "Beside OVN-Kubernetes: annotation to port"},
		{"annotation seen → address in the port", ""},
		{"pod's label seen → address set changed", "Beside OVN-Kubernetes: label to address set"},
		{"CPU for a pod's label", ""},
		{"in step: time", "Beside OVN-Kubernetes: restart"},
		{"in step: CPU", ""},
		{"in step: transactions", ""},
		{"in step: peak memory", "Beside OVN-Kubernetes: peak memory of a restart"},
	} {
		i := slices.IndexFunc(ours, func(r row) bool { return strings.Contains(r.figure, compared.figure) })
		if i < 0 {
			return nil, fmt.Errorf("no figure has %q in its name", compared.figure)
		}
		r := row{figure: ours[i].figure, got: ours[i].got, work: ours[i].work}
		if theirs != nil {
			// The same code has made both lists.
			ratio, err := quotient(r.got, theirs[i].got)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", r.figure, err)
			}
			r.yardstick, r.ratio, r.chart = "OVN-Kubernetes "+theirs[i].got, ratio, compared.chart
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// quotient divides the first numbers of two figures. It is 0 if the second is.
func quotient(got, yardstick string) (float64, error) {
	dividend, _, err := value(figures.Figure{Got: got})
	if err != nil {
		return 0, err
	}
	divisor, _, err := value(figures.Figure{Got: yardstick})
	if err != nil || divisor == 0 {
		return 0, err
	}
	return dividend / divisor, nil
}
