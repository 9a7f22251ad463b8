// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package informersource

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// What the rows of testdata/objects.yaml contain.
const (
	portRow   = "0a:58:c0:00:02:07 192.0.2.7"
	denyRow   = "deny/lan/default/"
	policyRow = "tcp.dst==8080"
	qosRow    = "tcp.dst==5060"
)

// filledDatabase returns what a controller on dynamic informers has written.
func filledDatabase(t *testing.T) *nbdb.Fake {
	t.Helper()
	db := &nbdb.Fake{}
	stop := runController(t, startInformers(t, dynamicObjects(t)).host(), db)
	wantError(t, stop(), context.Canceled.Error())
	for _, want := range []string{portRow, denyRow, policyRow, qosRow, "chassis-1"} {
		if !strings.Contains(db.String(), want) {
			t.Fatalf("no row has %q:\n%s", want, db)
		}
	}
	return db
}

func wantRows(t *testing.T, db *nbdb.Fake, want string) {
	t.Helper()
	if diff := cmp.Diff(want, db.String()); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error = %v, want %q", err, want)
	}
}

func TestTypedAndDynamicGiveSameRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &nbdb.Fake{}
		runController(t, startInformers(t, typedObjects(t)).host(), db)
		wantRows(t, db, filledDatabase(t).String())
	})
}

func TestNamedPortIsResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if rows := filledDatabase(t).String(); !strings.Contains(rows, "tcp.dst==9090") {
			t.Errorf("no ACL has the number of the pod's port:\n%s", rows)
		}
	})
}

func TestInformersAreLeftAsTheyWere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, objects := range []map[string]runtime.Object{typedObjects(t), dynamicObjects(t)} {
			informers := startInformers(t, objects)
			stop := runController(t, informers.host(), &nbdb.Fake{})
			if err := stop(); !errors.Is(err, context.Canceled) {
				t.Errorf("Run() = %v, want context.Canceled", err)
			}
			for kind, informer := range informers {
				if informer.handlers != 0 || informer.IsStopped() {
					t.Errorf("%s: %d handlers, stopped = %v", kind, informer.handlers, informer.IsStopped())
				}
				if diff := cmp.Diff([]any{objects[kind]}, informer.GetStore().List()); diff != "" {
					t.Errorf("%s in the host's cache (-want +got):\n%s", kind, diff)
				}
			}
		}
	})
}

func TestNothingIsWrittenBeforeAllHaveSynced(t *testing.T) {
	for late := range typedObjects(t) {
		t.Run(late, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := &nbdb.Fake{}
				empty := db.String()
				informers := newInformers(t, typedObjects(t))
				runController(t, informers.host(), db)
				informers.startExcept(t, late)
				wantRows(t, db, empty)

				go informers[late].RunWithContext(t.Context())
				settle()
				wantRows(t, db, filledDatabase(t).String())
			})
		})
	}
}

func TestUnconvertibleObjectAtStartKeepsRows(t *testing.T) {
	broken := typedObjects(t)[kindPolicy].(*MultiNetworkPolicy)
	broken.Broken = true
	badPod := dynamicObjects(t)["Pod"].(*unstructured.Unstructured)
	badPod.Object["spec"] = map[string]any{"nodeName": true}
	for name, test := range map[string]struct {
		kind   string
		object runtime.Object
		want   string
	}{
		"no JSON":       {kindPolicy, broken, "MultiNetworkPolicy informer: convert default/isolate"},
		"other type":    {kindPolicy, &networkingv1.NetworkPolicy{ObjectMeta: broken.ObjectMeta}, "type *v1.NetworkPolicy"},
		"metadata only": {kindNAD, &metav1.PartialObjectMetadata{ObjectMeta: broken.ObjectMeta}, "type *v1.PartialObjectMetadata"},
		"other kind":    {kindPolicy, dynamicObjects(t)[kindQoS], `kind "NetworkQoS"`},
		"bad field":     {"Pod", badPod, "spec.nodeName"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := filledDatabase(t)
				before := db.String()
				objects := typedObjects(t)
				objects[test.kind] = test.object
				stop := runController(t, startInformers(t, objects).host(), db)
				wantError(t, stop(), test.want)
				wantRows(t, db, before)
			})
		})
	}
}

func TestUnconvertibleUpdateKeepsRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &nbdb.Fake{}
		informers := startInformers(t, typedObjects(t))
		stop := runController(t, informers.host(), db)
		broken := typedObjects(t)[kindPolicy].(*MultiNetworkPolicy)
		broken.Broken = true
		informers[kindPolicy].api.Modify(broken)
		settle()
		wantError(t, stop(), "convert default/isolate")
		wantRows(t, db, filledDatabase(t).String())
	})
}

func TestStoppedInformerEndsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &nbdb.Fake{}
		informers := newInformers(t, typedObjects(t))
		informers.startExcept(t, kindPolicy)
		ctx, stopInformer := context.WithCancel(t.Context())
		go informers[kindPolicy].RunWithContext(ctx)
		stop := runController(t, informers.host(), db)
		stopInformer()
		settle()
		wantError(t, stop(), "MultiNetworkPolicy informer: it has stopped")

		stop = runController(t, informers.host(), db)
		wantError(t, stop(), "stopped already")
		wantRows(t, db, filledDatabase(t).String())
	})
}

func TestDeletionsAndTombstones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := filledDatabase(t)
		informers := startInformers(t, typedObjects(t))
		runController(t, informers.host(), db)
		informers[kindQoS].api.Delete(typedObjects(t)[kindQoS])
		// The informer misses this deletion, and finds it out when it lists again.
		informers[kindPolicy].api.DeleteDropWatch(typedObjects(t)[kindPolicy])
		informers[kindPolicy].api.ResetWatch()
		settle()
		for row, want := range map[string]bool{portRow: true, denyRow: false, policyRow: false, qosRow: false} {
			if got := strings.Contains(db.String(), row); got != want {
				t.Errorf("rows contain %q = %v, want %v", row, got, want)
			}
		}
	})
}

func TestClusterWithoutOptionalCRDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &nbdb.Fake{}
		host := startInformers(t, typedObjects(t)).host()
		host.MultiNetworkPolicies = nil
		host.NetworkQoSes = nil
		runController(t, host, db)
		if !strings.Contains(db.String(), portRow) {
			t.Errorf("the pod has no port:\n%s", db)
		}
	})
}

func TestMissingFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		complete := newInformers(t, typedObjects(t)).host()
		wantError(t, Configure(&controller.Config{}, complete), "Config.Log")
		for field, unset := range map[string]func(*Host){
			"Client":                       func(h *Host) { h.Client = nil },
			"Dynamic":                      func(h *Host) { h.Client, h.Dynamic = kubernetes.New(nil), nil },
			"Pods":                         func(h *Host) { h.Pods = nil },
			"Nodes":                        func(h *Host) { h.Nodes = nil },
			"Namespaces":                   func(h *Host) { h.Namespaces = nil },
			"NetworkAttachmentDefinitions": func(h *Host) { h.NetworkAttachmentDefinitions = nil },
		} {
			host := complete
			unset(&host)
			wantError(t, Configure(&controller.Config{Log: slog.Default()}, host), "Host."+field)
		}
	})
}

func TestInvalidVMLabelPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := startInformers(t, dynamicObjects(t)).host()
		host.VMLabelPrefixes = "example.com"
		wantError(t, Configure(&controller.Config{Log: slog.Default()}, host), `Host.VMLabelPrefixes: prefix "example.com"`)
	})
}

// withoutPods is a wrapper, written as README.md shows, that hides all pods.
type withoutPods struct {
	controller.FullSource
	controller.GrantStatusWriter
}

func (withoutPods) Pod(_, _ string) *corev1.Pod { return nil }

// TestWrappedSource checks Configure's part. The controller's tests check each feature that it takes from Unwrapped.
func TestWrappedSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &nbdb.Fake{}
		cfg := controller.Config{Database: db, Log: slog.New(slog.DiscardHandler)}
		must(t, Configure(&cfg, startInformers(t, typedObjects(t)).host()))
		if cfg.Unwrapped != cfg.Source {
			t.Errorf("Unwrapped is a %T, want the Source", cfg.Unwrapped)
		}
		cfg.Source = withoutPods{cfg.Source.(controller.FullSource), cfg.Source.(controller.GrantStatusWriter)}
		c, err := controller.New(cfg)
		must(t, err)
		go c.Run(t.Context())
		settle()
		if rows := db.String(); strings.Contains(rows, portRow) || !strings.Contains(rows, "localnet") {
			t.Errorf("want the network without the pod's port:\n%s", rows)
		}
	})
}
