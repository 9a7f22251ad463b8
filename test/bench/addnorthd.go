// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"syscall"
	"time"

	"github.com/google/uuid"
	"github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// northdGoal is the most that an ADD among many ports should take of the time of a bare port in the same steps.
const northdGoal = 1.5

// addAmongPorts measures ADDs in a large cluster whose ovn-northd runs. The network of the ADDs has as many ports as
// each of the others.
func (b *bench) addAmongPorts(ctx context.Context) (err error) {
	progress("starting etcd, kube-apiserver, OVN, a node and a DHCP server")
	s, err := b.installIn(ctx, lab.Options{}, "--log-level", "info")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	p, err := populate(ctx, s.plane, b.sized(125, 2), b.sized(10, 2), smallPod())
	if err != nil {
		return err
	}
	c := &containers{installation: s, network: s.LAN(), samples: b.sized(5, 1)}
	c.network.Namespace = p.tenant(0)
	c.network.Config["name"] = p.tenant(0)
	if err := s.PutNetwork(c.network); err != nil {
		return err
	}
	if err := s.fillBeforeNorthd(ctx, p, b.sized(25_000, 8)); err != nil {
		return err
	}
	daemons, err := findOVNDaemons(s.Lab, time.Duration(b.sized(200, 20))*time.Millisecond)
	if err != nil {
		return err
	}
	rows, err := c.addBesideBarePorts(ctx, daemons)
	if err != nil {
		return err
	}
	t := table{title: fmt.Sprintf("ADD among %d ports on %d networks: the Kubernetes API, ovn-northd, one real node", p.attached, p.networks)}
	t.add(rows...)
	return t.print()
}

// fillBeforeNorthd has the controller write the ports of so many pods while ovn-northd is stopped, which then computes
// its flows only once. The controller is stopped while the pods are stored, since a watch that is resumed would miss
// some, and again until the ports are bound, since it would report each as a problem.
func (s *installation) fillBeforeNorthd(ctx context.Context, p *population, ports int) error {
	progress("writing %d ports", ports)
	startNorthd, err := s.Lab.Kill("central/ovn-northd")
	if err != nil {
		return err
	}
	if err := errors.Join(s.StopController(0, syscall.SIGTERM), p.grow(ctx, ports, 0), s.StartController()); err != nil {
		return err
	}
	if err := errors.Join(awaitPortsOf(ctx, s.Lab.NB, p), s.StopController(1, syscall.SIGTERM)); err != nil {
		return err
	}
	progress("starting ovn-northd")
	register, bind := chassisOperations(p)
	if _, err := transactOnce(ctx, s.Lab.SB, "OVN_Southbound", register); err != nil {
		return err
	}
	if err := errors.Join(startNorthd(), s.awaitNorthd(ctx)); err != nil {
		return err
	}
	progress("binding the ports")
	results, err := transactOnce(ctx, s.Lab.SB, "OVN_Southbound", bind)
	if err != nil {
		return err
	}
	bound := 0
	for _, result := range results {
		bound += result.Count
	}
	if bound != ports {
		return fmt.Errorf("%d of %d ports are bound", bound, ports)
	}
	return errors.Join(s.StartController(), s.awaitNorthd(ctx))
}

// awaitNorthd waits until the southbound database has all changes of the northbound one.
func (s *installation) awaitNorthd(ctx context.Context) error {
	_, err := s.Lab.Nbctl(ctx, "--timeout=600", "--wait=sb", "sync")
	return err
}

// chassisOperations returns what the ovn-controllers of a population's nodes would write to the southbound database:
// their chassis, and that they have bound their ports.
func chassisOperations(p *population) (register, bind []ovsdb.Operation) {
	for i := range p.nodes {
		chassis, encap := ovsdb.UUID{GoUUID: uuid.NewString()}, ovsdb.UUID{GoUUID: uuid.NewString()}
		register = append(register,
			insertion("Encap", encap.GoUUID, ovsdb.Row{"type": "geneve", "ip": attachmentOf(i).addr, "chassis_name": p.node(i)}),
			insertion("Chassis", chassis.GoUUID, ovsdb.Row{"name": p.node(i), "hostname": p.node(i), "encaps": encap}))
		bind = append(bind, ovsdb.Operation{
			Op: ovsdb.OperationUpdate, Table: "Port_Binding", Row: ovsdb.Row{"chassis": chassis, "up": true},
			Where: []ovsdb.Condition{ovsdb.NewCondition("requested_chassis", ovsdb.ConditionEqual, chassis)},
		})
	}
	return register, bind
}

// awaitPortsOf waits until the northbound database has the ports of all attached pods.
func awaitPortsOf(ctx context.Context, endpoint string, p *population) (err error) {
	watch, err := watchPorts(endpoint)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, watch.close()) }()
	for i := range p.attached {
		if _, err := watch.ports.await(ctx, p.port(i), logicalPort.exists); err != nil {
			return err
		}
	}
	return nil
}

// addBesideBarePorts makes ADDs and bare ports by turns, each when OVN rests.
func (c *containers) addBesideBarePorts(ctx context.Context, daemons *ovnDaemons) ([]row, error) {
	bare := &barePorts{containers: c}
	defer bare.closing.Wait()
	pods, err := c.come("added", c.samples+1)
	if err != nil {
		return nil, err
	}
	ports, err := bare.prepare("bare", c.samples)
	if err != nil {
		return nil, err
	}
	// The first pod isn't measured: ovn-controller has to compute the flows of the whole network for it.
	progress("the node's first pod")
	if err := daemons.settle(ctx); err != nil {
		return nil, err
	}
	if _, err := c.call(ctx, "ADD", pods[:1], 1); err != nil {
		return nil, err
	}
	progress("%d ADDs and as many bare ports, by turns", c.samples)
	adds := calls{}
	var yardstick bareSteps
	var addCosts, bareCosts ovnCosts
	for i, port := range ports {
		err := daemons.measure(ctx, &bareCosts, func() error {
			return errors.Join(yardstick.measure(ctx, bare, port), daemons.settle(ctx))
		})
		if err != nil {
			return nil, err
		}
		err = daemons.measure(ctx, &addCosts, func() error {
			took, err := c.call(ctx, "ADD", pods[i+1:i+2], 1)
			maps.Copy(adds, took)
			return errors.Join(err, daemons.settle(ctx))
		})
		if err != nil {
			return nil, err
		}
	}
	steps, _, err := c.steps(ctx, adds)
	if err != nil {
		return nil, err
	}
	rows := yardstick.rows(adds, steps)
	rows = append(rows, addCosts.beside("CPU time for an ADD", "a bare port", bareCosts, 0)...)
	return append(rows, addCosts.recomputeRows("an ADD", "a bare port", bareCosts)...), nil
}

// bareSteps are the times of bare ports that go through the steps of an ADD.
type bareSteps struct{ all, install, lease, pin times.Times }

func (s *bareSteps) measure(ctx context.Context, bare *barePorts, p barePort) error {
	ctx, cancel := context.WithTimeout(ctx, poll.Timeout)
	defer cancel()
	began := time.Now()
	if err := bare.install(ctx, p); err != nil {
		return err
	}
	installed := time.Now()
	lease, err := bare.lease(ctx, p)
	if err != nil {
		return err
	}
	leased := time.Now()
	if err := bare.pin(ctx, p, lease); err != nil {
		return err
	}
	s.pin = append(s.pin, time.Since(leased))
	s.all = append(s.all, time.Since(began))
	s.install = append(s.install, installed.Sub(began))
	s.lease = append(s.lease, leased.Sub(installed))
	return nil
}

// rows compares ADDs with the bare ports, as a whole and in the steps that wait for OVN or for the DHCP server.
func (s *bareSteps) rows(adds calls, steps []step) []row {
	all := latency("ADD with ovn-northd running", adds.times(), "a bare port in the same steps", s.all)
	rows := []row{all.withGoal(judged(fmt.Sprintf("≤ %v ×", northdGoal), all.ratio <= northdGoal))}
	yardsticks := map[string]times.Times{"await OVN": s.install, "acquire lease": s.lease, "await address": s.pin}
	for _, step := range steps {
		if yardstick, ok := yardsticks[step.name]; ok {
			rows = append(rows, latency("  "+step.name, step.times, "a bare port", yardstick))
		}
	}
	return rows
}
