// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"fmt"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// countingSelector counts the sets of labels that it is asked about.
type countingSelector struct {
	labels.Selector
	calls int
}

func (s *countingSelector) Matches(l labels.Labels) bool {
	s.calls++
	return s.Selector.Matches(l)
}

// TestReachChecksEqualLabelsOnce checks that finding the zones of a policy doesn't unpack each pod of a Deployment.
func TestReachChecksEqualLabelsOnce(t *testing.T) {
	source, pods, _ := podStore("")
	source.author.zone = "here"
	source.followed["Node"] = followed{store: newStore()}
	for i, group := range []struct{ namespace, app string }{{"shop", "web"}, {"shop", "db"}, {"other", "web"}} {
		for replica := range 10 {
			pod := podWith(map[string]string{"app": group.app}, map[string]string{podnet.Annotation: `{"shop/lan":{}}`})
			pod.Namespace = group.namespace
			pod.Name = fmt.Sprint(group.app, replica)
			pod.Spec.NodeName = fmt.Sprint("node", i, "-", replica%2)
			if err := pods.Add(pod); err != nil {
				t.Fatal(err)
			}
		}
	}
	var policy objectName
	policy.Namespace = "shop"
	web := &countingSelector{Selector: labels.SelectorFromSet(labels.Set{"app": "web"})}
	got := sets.List(source.reachOf(policy, selectorHistory{current: revisionSelector{pods: web}}).zones)
	if want := []string{"global", "node0-0", "node0-1"}; !slices.Equal(got, want) {
		t.Errorf("zones = %q, want %q", got, want)
	}
	if web.calls != 2 {
		t.Errorf("the selector was checked %d times, want once for each of the namespace's 2 sets of labels", web.calls)
	}
}
