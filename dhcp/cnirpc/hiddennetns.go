// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cnirpc

import "fmt"

// CheckMounts returns an error if the server has leases, but can't see the network namespace of any of them.
func (s *Server) CheckMounts() error {
	dir := s.keeper.HiddenNetnsDir()
	if dir == "" {
		return nil
	}
	return fmt.Errorf("can't see the network namespaces of the running pods, and so can't renew their leases: "+
		"set the chart value paths.netns=%s, or mount that directory with mountPropagation HostToContainer", dir)
}
