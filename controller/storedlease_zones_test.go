// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const storedAddr = "192.0.2.5/24"

// leaseZones has the zones n1, n2 and n3, which see the same objects.
type leaseZones struct {
	t     *testing.T
	api   *leaseAPI
	zones map[string]*bench
	older []string // the zones whose controllers know nothing of published leases
}

func runLeaseZones(t *testing.T, older []string, test func(z *leaseZones)) {
	synctest.Test(t, func(t *testing.T) {
		z := &leaseZones{t: t, api: &leaseAPI{}, zones: map[string]*bench{}, older: older}
		for _, name := range []string{"n1", "n2", "n3"} {
			b := &bench{t: t, m: newMemory(), db: &rowStore{}, zone: name, configure: z.configure}
			z.zones[name] = b
			b.start()
			defer func() { b.stop() }()
		}
		for name := range z.zones {
			z.set("{kind: Node, metadata: {name: " + name + "}}")
		}
		z.set(fixture.NAD)
		test(z)
	})
}

func (z *leaseZones) configure(cfg *Config, m *memory) {
	cfg.AnnotatePod = m.annotatePod
	if !slices.Contains(z.older, cfg.Zone) {
		cfg.Source = publishingSource{m, z.api}
	}
}

// restart restarts all controllers, and makes those of the given zones older ones.
func (z *leaseZones) restart(older ...string) {
	z.older = older
	for _, b := range z.zones {
		b.stop()
		b.start()
	}
	time.Sleep(time.Minute)
}

func (z *leaseZones) set(objects string) {
	for _, b := range z.zones {
		b.m.set(z.t, objects)
	}
	time.Sleep(time.Minute)
}

func (z *leaseZones) remove(kind, name string) {
	for _, b := range z.zones {
		b.m.remove(kind, name)
	}
	time.Sleep(time.Minute)
}

// stopVM deletes the n-th pod of the VM.
func (z *leaseZones) stopVM(n int) { z.remove(object.KindPod, fmt.Sprint("ns/p", n)) }

// nthLauncher returns the n-th pod of the VM.
func nthLauncher(n int, node, addr, state string) string {
	name := fmt.Sprint("p", n)
	return strings.NewReplacer(
		"nodeName: n1", "nodeName: "+node,
		"kubevirt.io/name: "+name, "kubevirt.io/name: vm",
		"  uid:", fmt.Sprintf("  creationTimestamp: '2000-01-01T00:00:%02dZ'\n  uid:", n),
	).Replace(fixture.VM(name, mac1, addr, state))
}

// runVM gives the n-th pod of the VM a lease that ends some hours after the start of the test.
func (z *leaseZones) runVM(n int, node string, hours int) {
	pod := nthLauncher(n, node, storedAddr, podnet.StateBound)
	z.set(strings.Replace(pod, `"state"`, fmt.Sprintf(`"expires":"2000-01-01T%02d:00:00Z","state"`, hours), 1))
}

// wantStart starts the VM on a node, and checks after how many hours its stored lease ends. 0 means that it has none.
func (z *leaseZones) wantStart(namespace, node string, hours int) {
	z.t.Helper()
	z.set(strings.Replace(nthLauncher(9, node, "", ""), "namespace: ns", "namespace: "+namespace, 1))
	b := z.zones[node]
	b.port("at the start", "ns.net_"+namespace+"_p9")
	e, _, err := podnet.EntryIn(b.m.Pod(namespace, "p9").Annotations[podnet.Annotation], "ns/net")
	got := 0
	if e.DHCP.Stored != nil {
		got = e.DHCP.Stored.Expires.Hour()
	}
	if err != nil || got != hours {
		z.t.Errorf("on %s, the VM starts with the lease %+v (%v), want one of %d hours", node, e.DHCP.Stored, err, hours)
	}
	z.remove(object.KindPod, namespace+"/p9")
}

// wantStored checks how many records are published, and which zones have a row or a derivation for the lease.
func (z *leaseZones) wantStored(records int, zones ...string) {
	z.t.Helper()
	synctest.Wait()
	if got := len(z.leases("record")); got != records {
		z.t.Errorf("%d records are published, want %d", got, records)
	}
	for name, b := range z.zones {
		hasRow := strings.Contains(b.db.String(), "ovn-dhcp-ipam/lease")
		isDerived := b.loop.state.Keys()[rowgroup.Lease("net", "ns", mac1)]
		if want := slices.Contains(zones, name); hasRow != want || isDerived != want {
			z.t.Errorf("zone %s has a row: %v, and a derivation: %v, want %v", name, hasRow, isDerived, want)
		}
	}
}

func (z *leaseZones) leases(kind string) []coordinationv1.Lease {
	list, err := z.api.List(z.t.Context(), metav1.ListOptions{LabelSelector: storedlease.Key + "=" + kind})
	if err != nil {
		z.t.Fatal(err)
	}
	return list.Items
}

func TestStoredLeaseCostsOtherZonesNothing(t *testing.T) {
	runLeaseZones(t, nil, func(z *leaseZones) {
		for _, step := range []struct {
			name         string
			do           func()
			gets, writes int
		}{
			{"start", func() { z.set(nthLauncher(1, "n1", "", "")); z.runVM(1, "n1", 1) }, 2, 1},
			{"renewal", func() { z.runVM(1, "n1", 2) }, 1, 1},
			{"controllers' restart", func() { z.restart() }, 1, 0},
			{"stop", func() { z.stopVM(1) }, 0, 0},
			{"expiry", func() { time.Sleep(2 * time.Hour) }, 1, 1},
		} {
			other := z.zones["n2"].db
			transactions, writes := other.Transactions(), z.api.leaseWrites()
			step.do()
			if n := other.Transactions() - transactions; n != 0 {
				z.t.Errorf("the %s has cost another zone %d transactions", step.name, n)
			}
			if gets, writes := int(z.api.gets.Swap(0)), z.api.leaseWrites()-writes; gets != step.gets || writes != step.writes {
				z.t.Errorf("the %s has cost the API %d reads and %d writes, want %d and %d", step.name, gets, writes, step.gets, step.writes)
			}
		}
		z.wantStored(0)
	})
}

// TestPublishedLease begins each case with a VM that runs on n1 with a lease of one hour.
func TestPublishedLease(t *testing.T) {
	otherPod := strings.Replace(fixture.Pod("other", "0a:00:00:00:00:03", storedAddr), "nodeName: n1", "nodeName: n3", 1)
	for name, test := range map[string]func(z *leaseZones){
		"renewed": func(z *leaseZones) {
			z.runVM(1, "n1", 3)
			z.stopVM(1)
			z.restart()
			z.wantStored(1, "n1")
			z.wantStart("other", "n2", 0)
			z.wantStart("ns", "n2", 3)
		},
		"released": func(z *leaseZones) {
			z.set(nthLauncher(1, "n1", "", podnet.StateLost))
			z.stopVM(1)
			z.wantStored(0)
			z.wantStart("ns", "n2", 0)
		},
		"given to a pod that is gone again": func(z *leaseZones) {
			z.stopVM(1)
			z.set(otherPod)
			z.remove(object.KindPod, "ns/other")
			z.wantStored(0)
			z.wantStart("ns", "n2", 0)
		},
		"network deleted": func(z *leaseZones) {
			z.stopVM(1)
			z.remove(object.KindNAD, "ns/net")
			z.wantStored(0)
		},
		"its zone is down": func(z *leaseZones) {
			z.zones["n1"].stop()
			z.stopVM(1)
			z.wantStart("ns", "n2", 1)
			z.set(otherPod)
			z.wantStart("ns", "n2", 0)
			z.remove(object.KindPod, "ns/other")
			z.set(strings.Replace(fixture.NAD, `"topology"`, `"vlanID":7,"topology"`, 1))
			z.wantStart("ns", "n2", 0)
			z.set(fixture.NAD)
			time.Sleep(time.Hour)
			z.wantStart("ns", "n2", 0)
			time.Sleep(24 * time.Hour)
			z.wantStored(0, "n1")
		},
		"its former zone returns": func(z *leaseZones) {
			z.zones["n1"].stop()
			z.stopVM(1)
			z.runVM(2, "n2", 3)
			z.stopVM(2)
			z.zones["n1"].start()
			time.Sleep(time.Hour)
			z.wantStored(1, "n2")
			z.wantStart("ns", "n1", 3)
		},
		"migrated": func(z *leaseZones) {
			z.runVM(2, "n2", 1)
			z.stopVM(1)
			z.wantStored(1, "n2")
			z.stopVM(2)
			z.wantStart("ns", "n3", 1)
		},
		"migration failed": func(z *leaseZones) {
			z.runVM(2, "n2", 1)
			z.stopVM(2)
			z.wantStored(1, "n1")
			z.set(nthLauncher(1, "n1", "", podnet.StateLost))
			z.stopVM(1)
			z.wantStored(0)
		},
		"the API fails for a while": func(z *leaseZones) {
			z.api.failWith(errors.New("unavailable"))
			z.runVM(1, "n1", 3)
			z.stopVM(1)
			z.wantStart("ns", "n2", 0)
			z.api.failWith(nil)
			time.Sleep(time.Minute)
			z.wantStart("ns", "n2", 3)
		},
		"the API fails briefly at the start": func(z *leaseZones) {
			z.stopVM(1)
			z.api.failWith(errors.New("too many requests"))
			time.AfterFunc(5*time.Second, func() { z.api.failWith(nil) })
			z.wantStart("ns", "n2", 1)
		},
		"given to another VM while its zone is down": func(z *leaseZones) {
			z.zones["n1"].stop()
			z.stopVM(1)
			z.set(strings.ReplaceAll(nthLauncher(2, "n3", storedAddr, podnet.StateBound), mac1, "0a:00:00:00:00:03"))
			z.stopVM(2)
			if records := z.leases("record"); len(records) != 1 {
				z.t.Errorf("%d records are published, want only the other VM's", len(records))
			}
			z.wantStart("ns", "n2", 0)
		},
		"its node registers again": func(z *leaseZones) {
			before := z.leases("zone")
			z.set("{kind: Node, metadata: {name: n1, uid: second}}")
			for _, lease := range before {
				if *lease.Spec.HolderIdentity != "n1" {
					continue
				}
				if err := z.api.DeleteAdoption(z.t.Context(), &lease); err != nil {
					z.t.Fatal(err)
				}
			}
			z.wantStored(1, "n1")
		},
		"rollback": func(z *leaseZones) {
			for _, lease := range z.leases("zone") {
				if err := z.api.DeleteAdoption(z.t.Context(), &lease); err != nil {
					z.t.Fatal(err)
				}
			}
			z.wantStored(1, "n1", "n2", "n3")
			z.stopVM(1)
			z.restart("n1", "n2", "n3")
			z.wantStart("ns", "n1", 1)
			z.wantStart("ns", "n2", 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runLeaseZones(t, nil, func(z *leaseZones) {
				z.runVM(1, "n1", 1)
				z.wantStored(1, "n1")
				test(z)
			})
		})
	}
}

func TestStoredLeaseInRollingUpgrade(t *testing.T) {
	runLeaseZones(t, []string{"n1", "n2", "n3"}, func(z *leaseZones) {
		z.runVM(1, "n1", 1)
		z.stopVM(1)
		z.restart("n1")
		z.wantStart("ns", "n2", 1)

		z.runVM(2, "n2", 2)
		z.stopVM(2)
		z.wantStored(1, "n1", "n2")
		z.wantStart("ns", "n1", 2)

		z.runVM(3, "n1", 3)
		z.stopVM(3)
		z.wantStored(0, "n1", "n2", "n3")
		z.wantStart("ns", "n3", 3)

		z.runVM(4, "n1", 4)
		z.restart()
		z.wantStored(1, "n1")
	})
}

func TestRejectedPublicationIsCounted(t *testing.T) {
	runLeaseZones(t, nil, func(z *leaseZones) {
		metric := z.zones["n1"].loop.unpublishedLeasesMetric()
		z.api.overQuota.Store(true)
		z.runVM(1, "n1", 1)
		synctest.Wait()
		if got := onlyValue(z.t, metric); got != 1 {
			z.t.Errorf("with a full quota, %v leases count as unpublished, want 1", got)
		}
		z.api.overQuota.Store(false)
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := onlyValue(z.t, metric); got != 0 {
			z.t.Errorf("without the quota, %v leases count as unpublished, want 0", got)
		}
	})
}
