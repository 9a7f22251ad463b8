// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// teller returns a bench whose loop writes annotations. It appends each of them to written, and calls before ahead of
// each write.
func teller(written *[]string, before func(b *bench) error) *bench {
	b := &bench{}
	b.configure = func(cfg *Config, m *memory) {
		cfg.AnnotatePod = func(ctx context.Context, namespace, name string, uid types.UID, annotation string, change func(string) (string, error)) error {
			if err := before(b); err != nil {
				return err
			}
			return m.annotatePod(ctx, namespace, name, uid, annotation, func(old string) (string, error) {
				now, err := change(old)
				*written = append(*written, now)
				return now, err
			})
		}
	}
	return b
}

// TestFormerAddress checks that a pod that is created again has its former address in its annotation before it has a
// port. That must not depend on which controller saw the pod before.
func TestFormerAddress(t *testing.T) {
	const addr = "10.1.0.5"
	for name, test := range map[string]struct {
		again func(b *bench)
		want  bool
	}{
		"at once": {func(b *bench) {}, true},
		"later":   {func(b *bench) { b.m.remove(object.KindPod, "ns/p1"); time.Sleep(time.Hour) }, true},
		"entry removed before": {func(b *bench) {
			b.m.annotate("ns", "p1", podnet.Annotation, "{}")
			synctest.Wait()
			b.m.remove(object.KindPod, "ns/p1")
		}, true},
		"to another controller": {func(b *bench) {
			b.stop()
			b.m.remove(object.KindPod, "ns/p1")
			b.start()
		}, true},
		"with another MAC address": {func(b *bench) { b.m.set(t, fixture.Pod("p1", "0a:00:00:00:00:02", "")); synctest.Wait() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			var written []string
			teller(&written, func(b *bench) error {
				b.db.do(func() {
					for _, p := range b.db.rows.Ports {
						if p.Name == port1 && !strings.Contains(fmt.Sprint(p.Addresses), addr) {
							t.Errorf("the port is there before the node is told: %v", p.Addresses)
						}
					}
				})
				return nil
			}).run(t, func(b *bench) {
				b.wantNetworkAnd("at first", port1)
				test.again(b)
				synctest.Wait()
				if len(written) > 0 {
					t.Errorf("written for no pod: %v", written)
				}
				if test.want {
					b.m.set(t, fixture.Pod("p1", mac1, ""))
				}
				b.wantNetworkAnd("again", port1)
				if told := len(written) == 1 && strings.Contains(written[0], `"former":"`+addr+`"`); told != test.want || len(written) > 1 {
					t.Errorf("written: %v", written)
				}
			}, fixture.NAD, fixture.Pod("p1", mac1, addr+"/24"))
		})
	}
}

// TestFormerAddressAfterFailure checks that the former address is still known after an ADD has failed.
func TestFormerAddressAfterFailure(t *testing.T) {
	var written []string
	teller(&written, func(*bench) error { return nil }).run(t, func(b *bench) {
		b.m.remove(object.KindPod, "ns/p1")
		for try := range 3 {
			synctest.Wait()
			b.m.set(t, fixture.Pod("p1", mac1, "")) // an ADD
			b.wantNetworkAnd("in an ADD", port1)
			if len(written) != try+1 || !strings.Contains(written[try], `"former":"10.1.0.5"`) {
				t.Errorf("written in ADD %d: %v", try, written)
			}
			b.m.annotate("ns", "p1", podnet.Annotation, "{}")
		}
	}, fixture.NAD, fixture.Pod("p1", mac1, "10.1.0.5/24"))
}

// TestRefusedAddressIsNoFormerAddress fails an ADD whose address another pod holds. The next ADD must not ask for
// that address, even if the holder has gone by then.
func TestRefusedAddressIsNoFormerAddress(t *testing.T) {
	var written []string
	teller(&written, func(*bench) error { return nil }).run(t, func(b *bench) {
		b.m.set(t, fixture.Pod("p2", "0a:00:00:00:00:02", "10.1.0.5/24"))
		b.wantProblem("two have the address", podevent.AddressInUse)
		b.m.annotate("ns", "p2", podnet.Annotation, "{}")
		synctest.Wait()
		b.m.remove(object.KindPod, "ns/p1")
		synctest.Wait()
		b.m.set(t, fixture.Pod("p2", "0a:00:00:00:00:02", ""))
		synctest.Wait()
		// The conflict makes the controller write records of both ports.
		if strings.Contains(strings.Join(written, ""), `"former"`) {
			t.Errorf("written: %v", written)
		}
	}, fixture.NAD, fixture.Pod("p1", mac1, "10.1.0.5/24"))
}

// TestTakenAddressIsNoFormerAddress checks that a pod doesn't ask for its former address once another pod has that.
func TestTakenAddressIsNoFormerAddress(t *testing.T) {
	var written []string
	teller(&written, func(*bench) error { return nil }).run(t, func(b *bench) {
		b.m.remove(object.KindPod, "ns/p1")
		synctest.Wait()
		b.m.set(t, fixture.Pod("p2", "0a:00:00:00:00:02", "10.1.0.5/24"))
		synctest.Wait()
		b.m.set(t, fixture.Pod("p1", mac1, ""))
		synctest.Wait()
		if len(written) > 0 {
			t.Errorf("written: %v", written)
		}
	}, fixture.NAD, fixture.Pod("p1", mac1, "10.1.0.5/24"))
}

// TestFormerAddressUntold checks that a port doesn't wait long for an API that can't write the annotation.
func TestFormerAddressUntold(t *testing.T) {
	var written []string
	teller(&written, func(*bench) error { time.Sleep(formerTimeout); return errors.New("down") }).run(t, func(b *bench) {
		b.m.remove(object.KindPod, "ns/p1")
		time.Sleep(time.Minute)
		b.wantNetworkAnd("without the pod")
		b.m.set(t, fixture.Pod("p1", mac1, ""))
		b.wantNetworkAnd("while it is told")
		time.Sleep(formerTimeout)
		b.wantNetworkAnd("then", port1)
	}, fixture.NAD, fixture.Pod("p1", mac1, "10.1.0.5/24"))
}

// TestFormerAddressOfNewerPod checks that a pod gets the former address even if it replaces another during the write.
func TestFormerAddressOfNewerPod(t *testing.T) {
	var written []string
	tries := 0
	teller(&written, func(b *bench) error {
		if tries++; tries == 1 {
			b.m.set(t, strings.Replace(fixture.Pod("p1", mac1, ""), "uid: uid-p1", "uid: newer", 1))
		}
		return nil
	}).run(t, func(b *bench) {
		b.m.remove(object.KindPod, "ns/p1")
		synctest.Wait()
		b.m.set(t, fixture.Pod("p1", mac1, ""))
		time.Sleep(minRetry)
		b.wantNetworkAnd("of the newer pod", port1)
		if len(written) != 1 || !strings.Contains(written[0], `"former":"10.1.0.5"`) {
			t.Errorf("written: %v", written)
		}
	}, fixture.NAD, fixture.Pod("p1", mac1, "10.1.0.5/24"))
}
