// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

// Reflect makes the node's switch port send the node's broadcasts back to it, until repair is called.
func (n *Node) Reflect() (repair func()) {
	isOn := true
	port := n.uplink.peer
	n.segment.locked(func() {
		port.receivers = append(port.receivers, func(frame []byte) {
			if isOn && frame[0]&1 != 0 {
				port.send(frame, nil)
			}
		})
	})
	return func() { n.segment.locked(func() { isOn = false }) }
}
