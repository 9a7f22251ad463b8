// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package bynetwork has the gauges whose labels name a node, a network and a segment. Tenants can create networks and choose their
// names, so it limits the number of series and the length of these labels.
package bynetwork

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
)

// NodeLabel is the label with a node's name. Many scrape configurations set "node" themselves, and Prometheus would then rename ours.
const NodeLabel = "ovn_node"

const (
	// maxPlaces is how many places are named for each combination of the other labels. The rest are counted together.
	maxPlaces = 50
	// maxLabel is the length of the longest network or segment, in bytes.
	maxLabel = 150
	// others is the network and the segment of the places that are not named.
	others = "(others)"
)

// Place says where something is. Fields that don't apply, or are unknown, are empty.
type Place struct{ Node, Network, Segment string }

// SegmentName returns the name of a segment in a Place.
func SegmentName(s segment.Segment) string {
	switch {
	case s == segment.Segment{}:
		return ""
	case s.Overlay != "":
		return s.Topology() + " " + s.Overlay
	case s.VLAN == 0:
		return s.PhysicalNetwork + " untagged"
	}
	return fmt.Sprintf("%s VLAN %d", s.PhysicalNetwork, s.VLAN)
}

// census is like metrics.Census, but has the labels of a Place too.
type census struct {
	opts   prometheus.GaugeOpts
	labels []string
	count  func(one func(Place, ...string))
}

// NewCensus returns a gauge that is counted each time that Prometheus asks. count calls one for each thing that exists, with
// a value for each of labels, which tenants must not be able to choose. It may be called at any time, also concurrently.
func NewCensus(opts prometheus.GaugeOpts, labels []string, count func(one func(Place, ...string))) prometheus.Collector {
	return census{opts, slices.Concat(labels, []string{NodeLabel, "network", "segment"}), count}
}

// Describe implements prometheus.Collector.
func (c census) Describe(to chan<- *prometheus.Desc) {
	prometheus.NewGaugeVec(c.opts, c.labels).Describe(to)
}

// Collect implements prometheus.Collector.
func (c census) Collect(to chan<- prometheus.Metric) {
	const separator = "\n"
	groups := map[string]map[Place]float64{} // by the values of the other labels
	c.count(func(at Place, values ...string) {
		key := strings.Join(values, separator)
		if groups[key] == nil {
			groups[key] = map[Place]float64{}
		}
		groups[key][at]++
	})
	gauge := prometheus.NewGaugeVec(c.opts, c.labels)
	for key, counts := range groups {
		// The order doesn't depend on the counts, because an alert's wait starts again when its labels change.
		for i, at := range slices.SortedFunc(maps.Keys(counts), comparePlaces) {
			named := at
			if i >= maxPlaces {
				named = Place{at.Node, others, others}
			}
			values := append(strings.Split(key, separator), named.Node, labelValue(named.Network), labelValue(named.Segment))
			gauge.WithLabelValues(values...).Add(counts[at])
		}
	}
	gauge.Collect(to)
}

func comparePlaces(a, b Place) int {
	return cmp.Or(cmp.Compare(a.Network, b.Network), cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.Node, b.Node))
}

func labelValue(text string) string { return plaintext.Shorten(plaintext.Line(text), maxLabel) }
