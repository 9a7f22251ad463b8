// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"hash/maphash"
	"maps"
	"sync"
)

// sharedLabels lets pods with equal labels, such as those of a Deployment, have the same map. The smallest map takes more
// memory than the rest of a keptPod. Only a fixed number of recent maps is remembered, so none has to be released.
type sharedLabels struct {
	seed   maphash.Seed
	mu     sync.Mutex
	byHash [256]map[string]string
}

func newSharedLabels() *sharedLabels { return &sharedLabels{seed: maphash.MakeSeed()} }

// share returns labels, or an earlier map that is equal. Nobody may change either from now on.
func (s *sharedLabels) share(labels map[string]string) map[string]string {
	if len(labels) == 0 {
		return labels
	}
	var hash uint64
	for key, value := range labels {
		hash += maphash.Comparable(s.seed, [2]string{key, value})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	recent := &s.byHash[hash%uint64(len(s.byHash))]
	if !maps.Equal(*recent, labels) {
		*recent = labels
	}
	return *recent
}
