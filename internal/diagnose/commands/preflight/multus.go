// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

// usualMaxPods is the kubelet's default for maxPods.
const usualMaxPods = 110

func (a *analysis) multus() {
	ds := a.cluster.multus()
	if ds == nil {
		a.unknown("Multus", "no DaemonSet that could be read runs it; make sure that it is installed")
		return
	}
	kind := "thin"
	if isThick(ds) {
		kind = "thick"
	}
	if advice := multusMemoryAdvice(ds); advice != "" {
		a.todo("%s", advice)
	}
	if limit := a.cluster.Multus.ConnectionLimit; limit > 0 && limit < usualMaxPods && isThick(ds) {
		a.todo("Remove connectionLimit from Multus' configuration, or raise it from %d to the kubelet's maxPods: once that many pods wait for a DHCP server, "+
			"no other pod on their node can start or stop (docs/installation/kubernetes.md#thin-and-thick-multus).", limit)
	}
	image := containers(ds)[0].Image // the API refuses a DaemonSet without containers
	_, tag := SplitImage(image)
	v, err := version.ParseGeneric(tag)
	if err != nil {
		a.found("Multus", "%s (%s)", kind, nameOf(ds))
		a.unknown("Multus' version", "the name of its image has none: %s", image)
		return
	}
	a.found("Multus", "%s, %s (%s)", v, kind, nameOf(ds))
	if v.LessThan(version.MajorMinor(4, 1)) {
		a.todo("Upgrade Multus to 4.1 or later to use ClusterUserDefinedNetworks (docs/reference/limits.md).")
	}
}

// multusMemoryAdvice checks the limit of thick Multus, in whose container each ADD waits for its lease. It returns "" if
// that is enough.
func multusMemoryAdvice(ds *appsv1.DaemonSet) string {
	const needed = "300Mi"
	if !isThick(ds) {
		return ""
	}
	limit := containers(ds)[0].Resources.Limits.Memory()
	if limit.IsZero() || limit.Cmp(resource.MustParse(needed)) >= 0 {
		return ""
	}
	return fmt.Sprintf("Raise Multus' memory limit from %s to %s: pods that wait for DHCP can exhaust it (docs/installation/kubernetes.md#thin-and-thick-multus).", limit, needed)
}

func (a *analysis) multusIsolation() {
	const subject = "Multus' isolation"
	isolation := a.cluster.isolation()
	if isolation.Unknown != "" {
		a.unknown(subject, "%s", isolation.Unknown)
		return
	}
	a.found(subject, "namespace isolation is %s (docs/operations/security.md)", isolation)
}

// isolation says whether Multus keeps pods from using the NADs of other namespaces.
func (c Cluster) isolation() assess.NamespaceIsolation {
	switch {
	case c.DaemonSetsErr != nil:
		return assess.NamespaceIsolation{Unknown: "Multus' DaemonSet can't be read: " + c.DaemonSetsErr.Error()}
	case c.multus() == nil:
		return assess.NamespaceIsolation{Unknown: "found no DaemonSet of Multus"}
	case c.MultusErr != nil:
		return assess.NamespaceIsolation{Unknown: c.MultusErr.Error()}
	case c.MultusRestartErr != nil:
		return assess.NamespaceIsolation{Unknown: c.MultusRestartErr.Error()}
	case !c.Multus.NamespaceIsolation:
		return assess.NamespaceIsolation{Enabled: new(false)}
	}
	return assess.NamespaceIsolation{Enabled: new(true), Exempt: c.Multus.exemptNamespaces()}
}

// isThick reports whether Multus runs as a daemon.
func isThick(multus *appsv1.DaemonSet) bool {
	return slices.ContainsFunc(containers(multus), func(c corev1.Container) bool {
		command := strings.Join(slices.Concat(c.Command, c.Args), " ")
		return strings.Contains(command, "multus-daemon") || strings.Contains(c.Image, "thick")
	})
}
