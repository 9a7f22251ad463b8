// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package stations

// OVN drops the request by which a station becomes known, and clients wait for seconds before they repeat it: kube-vip waits
// for five. So the node sends that request again once the station is admitted, until it is seen to leave the node.

// maxResends is how often the node sends a station's first request.
const maxResends = 10

// Request is the frame with which a client has asked for a lease before it was a station.
type Request struct {
	MAC   string
	Frame []byte

	resends int
}

// beginResends returns the requests that have to be sent now.
func (n *NIC) beginResends() (requests []Request) {
	for _, s := range n.stations {
		if !s.Admitted || s.request == nil {
			continue
		}
		if !s.hasLease() {
			requests = append(requests, *s.request)
		}
		s.request = nil
	}
	return requests
}

// FinishResend records whether a request has left the node.
func (n *NIC) FinishResend(r Request, hasLeft bool) {
	r.resends++
	if s := n.find(r.MAC); s != nil && s.Admitted && !hasLeft && r.resends < maxResends {
		s.request = &r
	}
}
