// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/healthrules"
)

// TestStepsOfARollout shows health each step of the rollout on node1, when it has just begun and when it has lasted too long.
func TestStepsOfARollout(t *testing.T) {
	const (
		rolling     = "desiredNumberScheduled: 1, currentNumberScheduled: 1"
		unreadyFrom = `phase: Running, conditions: [{type: Ready, status: "False", lastTransitionTime: %s}],
  containerStatuses: [{name: main, restartCount: %d, state: {running: {startedAt: BEGAN}}}]`
	)
	withMetadata := func(object, field string) string {
		return strings.Replace(object, "metadata: {", "metadata: {"+field+", ", 1)
	}
	owner := func(status string) string {
		return withMetadata(ownerText("node", "DaemonSet", status), "managedFields: [{manager: kube-controller-manager, time: BEGAN}]")
	}
	pod := func(field, status string) string {
		return withMetadata(daemonPodText("node", "DaemonSet", "node1", status), field+": BEGAN")
	}
	for name, test := range map[string]struct {
		objects []string
		// isFault says that the step is wrong from its beginning.
		isFault bool
	}{
		"the old pod ends":           {objects: []string{owner(rolling), pod("deletionTimestamp", `phase: Running`)}},
		"no pod exists":              {objects: []string{owner("desiredNumberScheduled: 1")}},
		"the count is behind":        {objects: []string{owner(rolling)}},
		"the new pod is pending":     {objects: []string{owner(rolling), pod("creationTimestamp", "phase: Pending")}},
		"the new pod is not ready":   {objects: []string{owner(rolling), pod("creationTimestamp", fmt.Sprintf(unreadyFrom, "BEGAN", 0))}},
		"the new pod has restarted":  {[]string{owner(rolling), pod("creationTimestamp", fmt.Sprintf(unreadyFrom, "BEGAN", 1))}, true},
		"the new pod has been ready": {[]string{owner(rolling), pod("creationTimestamp", fmt.Sprintf(unreadyFrom, "LATER", 0))}, true},
		"the image is missing":       {[]string{owner(rolling), pod("creationTimestamp", pullStatus)}, true},
		"the new pod crashes":        {[]string{owner(rolling), pod("creationTimestamp", crashStatus)}, true},
		"a quota rejects the pod":    {[]string{owner("desiredNumberScheduled: 1"), quotaEvent}, true},
	} {
		for age, isStuck := range map[time.Duration]bool{30 * time.Second: false, 10 * time.Minute: true} {
			began := time.Now().Add(-age).UTC()
			times := strings.NewReplacer("BEGAN", began.Format(time.RFC3339), "LATER", began.Add(25*time.Second).Format(time.RFC3339))
			objects := append(slices.Clone(test.objects), daemonPodText("controller", "ReplicaSet", "node2", readyStatus))
			for i := range objects {
				objects[i] = times.Replace(objects[i])
			}
			want := healthrules.NotReady
			if isStuck || test.isFault {
				want = healthrules.Unhealthy
			}
			flags, _ := serveDaemonObjects(t, objects)
			if h := healthOf(t, flags); h.State != want || (h.Workloads.AtRisk > 0) != (want == healthrules.Unhealthy) {
				t.Errorf("%s, for %v: want the state %s, got %+v", name, age, want, h)
			}
		}
	}
}
