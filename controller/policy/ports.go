// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
)

// l4 is a protocol and some of its ports.
type l4 struct {
	// protocol is OVN's name of the protocol, or "None" for any.
	protocol string
	ports    []portRange // sorted; nil if protocol is "None"
}

// anyProtocol is OVN-Kubernetes' name for any protocol.
const anyProtocol = "None"

var protocols = map[corev1.Protocol]string{"TCP": "tcp", "UDP": "udp", "SCTP": "sctp"}

// ports returns one l4 for each protocol in a list of ports, and the ports that are given by name.
func (v *validator) ports(at *field.Path, specs []networkingv1.NetworkPolicyPort) ([]l4, []namedport.Key) {
	var named []namedport.Key
	byProtocol := map[string][]portRange{}
	for i, spec := range specs {
		if isNamed(spec) {
			named = append(named, v.namedPort(at.Index(i), spec))
			continue
		}
		protocol, ports := v.port(at.Index(i), spec)
		byProtocol[protocol] = append(byProtocol[protocol], ports)
	}
	var out []l4
	for protocol, ports := range byProtocol {
		slices.SortFunc(ports, func(a, b portRange) int { return cmp.Or(a.first-b.first, a.last-b.last) })
		out = append(out, l4{protocol, slices.Compact(ports)})
	}
	slices.SortFunc(out, func(a, b l4) int { return strings.Compare(a.protocol, b.protocol) })
	slices.SortFunc(named, func(a, b namedport.Key) int { return strings.Compare(portID(a), portID(b)) })
	return out, slices.Compact(named)
}

func isNamed(spec networkingv1.NetworkPolicyPort) bool {
	return spec.Port != nil && spec.Port.Type == intstr.String
}

func (v *validator) namedPort(at *field.Path, spec networkingv1.NetworkPolicyPort) namedport.Key {
	name := spec.Port.StrVal
	if problems := validation.IsValidPortName(name); len(problems) > 0 {
		v.note(at.Child("port"), name, "must be a number without quotes, or a name, which "+problems[0])
	}
	if spec.EndPort != nil {
		v.note(at.Child("port"), name, "must be a number if endPort is set")
	}
	return namedport.Key{Protocol: v.protocol(at, spec), Name: name}
}

func (v *validator) protocol(at *field.Path, spec networkingv1.NetworkPolicyPort) corev1.Protocol {
	protocol := ptr.Deref(spec.Protocol, corev1.ProtocolTCP)
	if protocols[protocol] == "" {
		v.note(at.Child("protocol"), string(protocol), "must be TCP, UDP or SCTP")
	}
	return protocol
}

// portRange has the ports from first to last. If first is 0, it has all ports.
type portRange struct{ first, last int }

func (v *validator) port(at *field.Path, spec networkingv1.NetworkPolicyPort) (protocol string, ports portRange) {
	protocol = protocols[v.protocol(at, spec)]
	if spec.Port != nil {
		ports.first = inRange(v, at.Child("port"), &spec.Port.IntVal, 1, 65535)
	}
	ports.last = inRange(v, at.Child("endPort"), spec.EndPort, 1, 65535)
	if ports.last != 0 && ports.last < ports.first {
		v.note(at.Child("endPort"), ports.last, fmt.Sprintf("must not be less than port, %d", ports.first))
	}
	if ports.last != 0 && spec.Port == nil {
		v.note(at.Child("endPort"), ports.last, "needs port")
	}
	ports.last = max(ports.first, ports.last)
	return protocol, ports
}

// match returns a match for packets that have one of the ports at an end, source or destination. It is "" for any protocol.
func (l l4) match(end string) string {
	if l.protocol == anyProtocol {
		return ""
	}
	port := l.protocol + "." + end
	var single, terms []string
	for _, p := range l.ports {
		switch {
		case p.first == 0:
			return l.protocol
		case p.first == p.last:
			single = append(single, fmt.Sprint(p.first))
		default:
			terms = append(terms, fmt.Sprintf("%d<=%s<=%d", p.first, port, p.last))
		}
	}
	switch len(single) {
	case 0:
	case 1:
		terms = append([]string{port + "==" + single[0]}, terms...)
	default:
		terms = append([]string{port + "=={" + strings.Join(single, ",") + "}"}, terms...)
	}
	return and(l.protocol, either(terms))
}
