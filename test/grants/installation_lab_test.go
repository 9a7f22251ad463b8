// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package grants

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/tools/cache"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/informersource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestUpgradeAndRemoval begins with rights that lack all that concerns grants.
func TestUpgradeAndRemoval(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.allowController("old", "pods,nodes,namespaces,network-attachment-definitions")
	c.installationAs(controllerUser).TryGrantCRD(t.Context())
	cfg := c.config("")
	stop := c.start(cfg)
	poll.Eventually(t, poll.True("the network's rows", func() bool { return len(cfg.Database.Keys()) > 0 }))
	stop()

	c.run("helm install ipam " + deploy + "chart --create-namespace -n " + namespace)
	c.await("kubectl get networkgrants", "") // The controller has kept trying.

	c.run("kubectl delete " + grantCRD)
	c.install(installation.Interconnect)
	for _, verb := range []string{"create", "patch", "update"} {
		if _, err := c.output("kubectl auth can-i " + verb + " " + grantCRD + " --as " + controllerUser); !strings.HasSuffix(fmt.Sprint(err), "no\n") {
			t.Errorf("may a zone's controller %s the CRD? Got the error %v, want the answer no", verb, err)
		}
	}
	c.must(c.Apply(t.Context(), c.grant("kept")))
	c.run("helm uninstall ipam -n " + namespace)
	c.run("kubectl delete --ignore-not-found --wait=false -f " + deploy + "install.yaml")
	c.run("kubectl get networkgrant kept")
}

func TestStatusHasOneWriter(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	c := newCluster(t)
	c.install(installation.Interconnect)
	began := time.Now()
	stop := map[string]func(){}
	for _, zone := range []string{"z1", "z2", "z3", "z4", "z5"} {
		stop[zone] = c.start(c.config(zone))
	}
	c.must(c.Apply(t.Context(), c.grant("g")))
	c.awaitCondition("g", "True")
	c.must(c.Apply(t.Context(), c.grant("g", "default/lan", "default/lna")))
	c.awaitCondition("g", "False")
	writer, err := c.output("kubectl get lease network-grant-status -o jsonpath={.spec.holderIdentity} -n " + namespace)
	c.must(err)
	stop[writer]()
	c.must(c.Apply(t.Context(), c.grant("g")))
	c.awaitCondition("g", "True")

	requests, err := c.Requests(began)
	c.must(err)
	writes := 0
	for _, r := range requests {
		if strings.Contains(r.URI, "networkgrants/g/status") {
			writes++
		}
	}
	if writes >= len(stop) {
		t.Errorf("%d zones made %d writes for three changes", len(stop), writes)
	}
}

func TestEmbeddedController(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	c := newCluster(t)
	c.install(installation.Beside)
	factory := dynamicinformer.NewDynamicSharedInformerFactory(c.Dynamic, 0)
	t.Cleanup(factory.Shutdown)
	informer := func(group, resource string) cache.SharedInformer {
		return factory.ForResource(schema.GroupVersionResource{Group: group, Version: "v1", Resource: resource}).Informer()
	}
	host := informersource.Host{
		Client:                       c.Client,
		Pods:                         informer("", "pods"),
		Nodes:                        informer("", "nodes"),
		Namespaces:                   informer("", "namespaces"),
		NetworkAttachmentDefinitions: informer("k8s.cni.cncf.io", "network-attachment-definitions"),
	}
	hosts := factory.ForResource(v1alpha1.NetworkGrantResource()).Informer()
	factory.Start(t.Context().Done())
	for name, grants := range map[string]cache.SharedInformer{"own-watch": nil, "hosts-informer": hosts} {
		host.NetworkGrants = grants
		cfg := c.config("")
		c.must(informersource.Configure(&cfg, host))
		stop := c.start(cfg)
		c.must(c.Apply(t.Context(), c.grant(name)))
		c.awaitCondition(name, "True Granted")
		stop()
	}
}
