// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/behavior"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// plansPerLab is how many plans are played at once in one lab. Its subnet has addresses for no more.
const plansPerLab = 20

// TestBridgeComparison plays the random plans of package behavior on our network and on a Linux bridge, and compares who
// reaches whom after each step. SEED is the first seed, and SEEDS their number. With -v it logs each step, and the
// probes that were slow.
func TestBridgeComparison(t *testing.T) {
	testenv.Declare(t, testenv.Fabric)
	t.Parallel()
	compareSeeds(t, seedCount(t), behavior.New)
}

// TestBridgeComparisonInAuditMode is TestBridgeComparison for guests that use MAC addresses, IP addresses and protocols
// without a grant.
func TestBridgeComparisonInAuditMode(t *testing.T) {
	testenv.Declare(t, testenv.StartsFirst)
	t.Parallel()
	compareSeeds(t, seedCount(t), behavior.NewAudited)
}

func seedCount(t *testing.T) uint64 {
	text := cmp.Or(os.Getenv("SEEDS"), "3")
	count, err := strconv.ParseUint(text, 10, 16)
	if err != nil || count == 0 {
		t.Fatalf("SEEDS=%s is not a number from 1 to 65535", text)
	}
	return count
}

// TestBridgeComparisonOfManySeeds has enough seeds for every action with and without a policy.
func TestBridgeComparisonOfManySeeds(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	compareSeeds(t, 2*plansPerLab, behavior.New)
}

func compareSeeds(t *testing.T, count uint64, newPlan func(seed uint64) behavior.Plan) {
	first := seed.FromEnv(t)
	var all []placedPlan
	for i := range count {
		all = append(all, placedPlan{newPlan(first + i), byte(i % plansPerLab)})
	}
	for plans := range slices.Chunk(all, plansPerLab) {
		t.Run(fmt.Sprint("from ", plans[0].Seed), func(t *testing.T) {
			t.Parallel()
			newComparison(t, plans).run()
		})
	}
}

// comparison is a lab with both networks, in which several plans are played.
type comparison struct {
	*world
	plans        []placedPlan
	bridge, ours *observedNetwork
	// nodeSteps holds the steps that all plans take together.
	nodeSteps map[behavior.Action]*nodeStep
}

// nodeStep happens when each plan has arrived at it or has failed.
type nodeStep struct {
	arrivals sync.WaitGroup
	done     chan struct{}
}

func newComparison(t *testing.T, plans []placedPlan) *comparison {
	w := newWorld(t, site.Options{
		// The userspace datapath of Open vSwitch 3.1.0 can abort when a tracked connection expires.
		Lab:            lab.Options{Nodes: 2},
		ControllerArgs: []string{"--static-ranges", grantsOfPlans(plans)},
		// All plans add ports at the same time, which a busy machine is slow to install.
		NodeArgs: []string{"--install-timeout", "80s", "--add-timeout", "2m"},
	})
	w.must(os.WriteFile(w.udhcpcScriptPath(), []byte(udhcpcScript), 0o755))
	w.prioritizeOVS()
	c := &comparison{world: w, plans: plans, nodeSteps: map[behavior.Action]*nodeStep{}}
	c.bridge = w.observeNetwork("bridge", w.newLinuxBridge())
	c.ours = w.observeNetwork("ours", w.newOurNetwork(plans))
	for _, action := range []behavior.Action{behavior.LoseNode, behavior.ReturnNode} {
		c.nodeSteps[action] = &nodeStep{done: make(chan struct{})}
		c.nodeSteps[action].arrivals.Add(len(plans))
	}
	return c
}

func (c *comparison) run() {
	var running sync.WaitGroup
	for _, plan := range c.plans {
		running.Go(func() { c.runPlan(plan) })
	}
	c.takeNodeStep(behavior.LoseNode, (*observedNetwork).loseNode)
	c.takeNodeStep(behavior.ReturnNode, (*observedNetwork).returnNode)
	running.Wait()
}

func (c *comparison) takeNodeStep(action behavior.Action, do func(*observedNetwork, *world)) {
	step := c.nodeSteps[action]
	step.arrivals.Wait()
	go func() { // A failure ends only this goroutine, so the plans don't wait forever.
		defer close(step.done)
		do(c.bridge, c.world)
		do(c.ours, c.world)
	}()
	<-step.done
}

// runPlan plays a plan in a subtest, up to its first difference.
func (c *comparison) runPlan(plan placedPlan) {
	arrive := map[behavior.Action]func(){}
	for action, step := range c.nodeSteps {
		arrive[action] = sync.OnceFunc(step.arrivals.Done)
		defer arrive[action]()
	}
	c.t.Run(fmt.Sprint("seed ", plan.Seed), func(t *testing.T) {
		w := worldNode{world: c.world}.forSubtest(t).world
		onBridge := w.newPlayer(plan, c.bridge)
		onOurs := w.newPlayer(plan, c.ours)
		defer onOurs.explainFailure()
		t.Logf("%s, with the policy types [%s]", plan.Kind, plan.Policy)
		for i, step := range plan.Steps {
			if shared, ok := c.nodeSteps[step.Action]; ok {
				arrive[step.Action]()
				<-shared.done
			}
			t.Logf("%s step %d: %v", time.Now().Format(time.TimeOnly), i+1, step)
			if err := compareStep(step, onBridge, onOurs); err != nil {
				t.Fatalf("seed %d, step %d, %v: %v", plan.Seed, i+1, step, err)
			}
		}
	})
}

func compareStep(step behavior.Step, onBridge, onOurs *player) error {
	if step.Action == behavior.Misbehave {
		onOurs.assertHonestWorkloadsLostNothing()
	}
	if step.Action == behavior.Enforce {
		if err := onOurs.enforceAfterReport(step); err != nil {
			return err
		}
	}
	onBridge.play(step)
	onOurs.play(step)
	for _, round := range step.Rounds {
		if err := compareRound(round, onBridge, onOurs); err != nil {
			return err
		}
		if err := onOurs.checkDropsAreNamed(step.Workload, round, dropWarning); err != nil {
			return err
		}
	}
	return nil
}

func compareRound(round behavior.Round, onBridge, onOurs *player) error {
	differences := make([]error, len(round))
	var probing sync.WaitGroup
	for i, probe := range round {
		port := onOurs.plan.firstPort() + uint16(i)
		differences[i] = fmt.Errorf("%v has failed", probe) // This stays if a helper ends the goroutine.
		probing.Go(func() {
			differences[i] = probe.Compare(onBridge.probe(probe, port, true), onOurs.probe(probe, port, probe.BlockedBy == ""))
		})
	}
	probing.Wait()
	return errors.Join(differences...)
}
