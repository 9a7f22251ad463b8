// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"slices"
	"strings"
)

const networkStatusFlag = "--update-network-status"

// mayHaveOldNetworkStatusDefault reports whether there are node daemons whose flags say nothing about network-status.
func (c Cluster) mayHaveOldNetworkStatusDefault() bool {
	for _, container := range containers(c.nodeDaemons()) {
		if slices.ContainsFunc(container.Args, func(arg string) bool { return strings.HasPrefix(arg, networkStatusFlag) }) {
			return false
		}
	}
	return c.nodeDaemons() != nil
}

// networkStatus reports a Helm release that leaves network-status stale only because that was the default of v0.10.0.
func (a *analysis) networkStatus() {
	const (
		subject = "network-status"
		unsure  = "it isn't kept current; unless you have chosen that, set the chart value updateNetworkStatus to true (%v)"
	)
	switch release := a.cluster.Release; {
	case a.cluster.ReleaseErr != nil:
		a.unknown(subject, unsure, a.cluster.ReleaseErr)
	case release == nil:
	case release.Chart.Metadata.Name != chartName:
		a.unknown(subject, unsure, "the values are those of the parent chart "+release.Chart.Metadata.Name)
	case release.Chosen.UpdateNetworkStatus == nil && release.Chart.Defaults.UpdateNetworkStatus == false:
		a.found(subject, "not kept current, because the Helm release has updateNetworkStatus: false from an older chart's defaults")
		a.todo("Add --set updateNetworkStatus=true to helm upgrade, because --reuse-values keeps the old default. " +
			"Otherwise a pod's network-status can name an address that another pod has by then (docs/guides/pod-interfaces.md#keep-network-status-current).")
	}
}
