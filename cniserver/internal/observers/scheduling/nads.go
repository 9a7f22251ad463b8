// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// namespaceShare is how many segments of each namespace come before the further ones of any other.
const namespaceShare = 16

// request is a NAD that asks for the resource of its segment.
type request struct {
	namespace, name string
	created         time.Time
	network         string
	on              state.Segment
}

// requestOf returns false unless a NAD is valid, is ours, and names the resource of its own segment. A layer3 network also
// needs a subnet for the node.
func requestOf(nad *unstructured.Unstructured, pluginType, node string) (request, bool) {
	if nad == nil {
		return request{}, false
	}
	config, _, _ := unstructured.NestedString(nad.Object, "spec", "config")
	conf := nadconfig.Read(nad.GetNamespace()+"/"+nad.GetName(), config, pluginType).Conf
	if conf == nil || conf.Topology == podnet.TopologyLayer3 && !topology.NodeSubnet(conf, node).IsValid() {
		return request{}, false
	}
	on := segment.Of(conf.Topology, conf.Name, conf.PhysicalNetworkName, conf.VLANID)
	r := request{namespace: nad.GetNamespace(), name: nad.GetName(), created: nad.GetCreationTimestamp().Time, network: conf.Name, on: on}
	return r, nad.GetAnnotations()[noderesource.NADAnnotation] == string(noderesource.NameOf(on))
}

// choose returns the segments that get a resource with their networks, and how many requests are left out. Older NADs go first.
func choose(requests []request) (networks map[state.Segment][]string, leftOut int) {
	slices.SortFunc(requests, func(a, b request) int {
		return cmp.Or(a.created.Compare(b.created), cmp.Compare(a.namespace, b.namespace), cmp.Compare(a.name, b.name))
	})
	var withinShare, further []request
	shares := map[string][]state.Segment{}
	for _, r := range requests {
		share := shares[r.namespace]
		if len(share) == namespaceShare || slices.Contains(share, r.on) {
			further = append(further, r)
			continue
		}
		shares[r.namespace] = append(share, r.on)
		withinShare = append(withinShare, r)
	}
	networks = map[state.Segment][]string{}
	for _, r := range append(withinShare, further...) {
		switch {
		case networks[r.on] == nil && len(networks) == noderesource.MaxResources:
			leftOut++
		case !slices.Contains(networks[r.on], r.network):
			networks[r.on] = append(networks[r.on], r.network)
		}
	}
	return networks, leftOut
}

// nadSet has the requests of the whole cluster.
type nadSet struct {
	cfg     Config
	changed signal

	mu       sync.Mutex
	requests map[string]request
	isSynced bool
	// chosen is the result of choose, or nil if that is outdated.
	chosen map[state.Segment][]string
}

func newNADSet(cfg Config, changed signal) *nadSet {
	return &nadSet{cfg: cfg, changed: changed, requests: map[string]request{}}
}

func (s *nadSet) follow(ctx context.Context) error {
	changed := func(namespace, name string, nad *unstructured.Unstructured) {
		key := namespace + "/" + name
		// The catcher logs a panic, and the NAD then counts as unchanged.
		_ = panics.FromContext(ctx).Do("read the resource", "NetworkAttachmentDefinition "+key, func() { s.put(key, nad) })
	}
	return s.cfg.API.FollowNADs(ctx, changed, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.isSynced = true
		s.changed.send()
	})
}

func (s *nadSet) put(key string, nad *unstructured.Unstructured) {
	r, isRequest := requestOf(nad, s.cfg.PluginType, s.cfg.Node)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.requests, key)
	if isRequest {
		s.requests[key] = r
	}
	s.chosen = nil
	s.changed.send()
}

// segments returns the networks by segment, and false until all NADs have been read.
func (s *nadSet) segments() (map[state.Segment][]string, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.chosen != nil || !s.isSynced {
		return s.chosen, s.isSynced
	}
	var leftOut int
	s.chosen, leftOut = choose(slices.Collect(maps.Values(s.requests)))
	if leftOut > 0 {
		s.cfg.Log.Warn("NADs name too many resources, so those of some newer NADs are not offered", "limit", noderesource.MaxResources, "nads", leftOut)
	}
	return s.chosen, true
}
