// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package services

import (
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive"
)

// A guest that was ready before its migration counts as ready while its new pod is not. KubeVirt sets that pod's
// readiness gate only when it marks the migration as ended, and the pod's probes have to pass, too.
const (
	// handoverLimit is how long that lasts after KubeVirt's mark.
	handoverLimit = time.Minute
	// longestHandover is how long it lasts in all. On a busy cluster the mark can be more than a minute late.
	longestHandover = 5 * time.Minute
	// labelNodeName is the mark: KubeVirt sets it to the pod's own node when it begins to keep the readiness gate.
	labelNodeName = "kubevirt.io/nodeName"
)

// backend is an attachment of a pod that a Service selects.
type backend struct {
	pod *corev1.Pod
	derive.Attachment
}

// endpoint is an endpoint with one address, and what its slice must say.
type endpoint struct {
	discoveryv1.Endpoint
	family discoveryv1.AddressType
	ports  []discoveryv1.EndpointPort
}

// handovers has, for each pod that has the readiness of its guest's former pod, when that ends.
type handovers map[types.UID]time.Time

// wantedEndpoints returns the endpoints of a Service by address, and the handovers that are under way.
func wantedEndpoints(s *service, backends []backend, existing []*discoveryv1.EndpointSlice, before handovers, now time.Time) (map[string]endpoint, handovers) {
	listed := byAddress(existing)
	wanted, after := map[string]endpoint{}, handovers{}
	for _, b := range backends {
		for _, addr := range b.Addrs {
			old := listed[addr.String()]
			if !s.lists(b, addr, old) {
				continue
			}
			serving := isReady(b.pod)
			if end := b.handoverEnd(old, before, now); !serving && now.Before(end) {
				serving = true
				after[b.pod.UID] = end
			}
			wanted[addr.String()] = endpoint{s.endpointOf(b.pod, addr, serving), familyOf(addr), s.portsOf(b.pod)}
		}
	}
	return wanted, after
}

func byAddress(existing []*discoveryv1.EndpointSlice) map[string]*discoveryv1.Endpoint {
	listed := map[string]*discoveryv1.Endpoint{}
	for _, slice := range existing {
		for i, e := range slice.Endpoints {
			if len(e.Addresses) > 0 && e.TargetRef != nil {
				listed[e.Addresses[0]] = &slice.Endpoints[i]
			}
		}
	}
	return listed
}

// lists reports whether the Service lists an address. old is the address's present endpoint; nil for none.
func (s *service) lists(b backend, addr netip.Addr, old *discoveryv1.Endpoint) bool {
	if !addr.IsGlobalUnicast() || !slices.Contains(s.Spec.IPFamilies, corev1.IPFamily(familyOf(addr))) {
		return false
	}
	stays := old != nil && (old.TargetRef.UID == b.pod.UID || b.Migrated)
	if s.nad == "" {
		return stays
	}
	return b.NAD == s.nad && (stays || !b.Doubtful)
}

// handoverEnd returns until when a pod has the readiness of its guest's former pod; the zero time for never.
func (b backend) handoverEnd(old *discoveryv1.Endpoint, before handovers, now time.Time) time.Time {
	if !b.Migrated || old == nil || !ptr.Deref(old.Conditions.Serving, false) {
		return time.Time{}
	}
	end, begun := before[b.pod.UID]
	if !begun && old.TargetRef.UID != b.pod.UID {
		end = now.Add(longestHandover)
	}
	afterMark := now.Add(handoverLimit)
	if b.pod.Labels[labelNodeName] == b.pod.Spec.NodeName && afterMark.Before(end) {
		return afterMark
	}
	return end
}

func familyOf(addr netip.Addr) discoveryv1.AddressType {
	if addr.Is4() {
		return discoveryv1.AddressTypeIPv4
	}
	return discoveryv1.AddressTypeIPv6
}

// endpointOf has the conditions of Kubernetes' own controller. Unlike that, it gives the host name whatever the
// pod's subdomain is: a running machine can't be given one.
func (s *service) endpointOf(pod *corev1.Pod, addr netip.Addr, serving bool) discoveryv1.Endpoint {
	terminating := pod.DeletionTimestamp != nil
	ready := s.Spec.PublishNotReadyAddresses || serving && !terminating
	e := discoveryv1.Endpoint{
		Addresses:  []string{addr.String()},
		Conditions: discoveryv1.EndpointConditions{Ready: &ready, Serving: &serving, Terminating: &terminating},
		NodeName:   new(pod.Spec.NodeName),
		TargetRef:  &corev1.ObjectReference{Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID},
	}
	if pod.Spec.Hostname != "" {
		e.Hostname = new(pod.Spec.Hostname)
	}
	return e
}

// portsOf returns the Service's ports on a pod, without those whose named target the pod lacks.
func (s *service) portsOf(pod *corev1.Pod) (ports []discoveryv1.EndpointPort) {
	for _, p := range s.Spec.Ports {
		if number, ok := targetOf(p, pod); ok {
			ports = append(ports, discoveryv1.EndpointPort{Name: new(p.Name), Protocol: new(p.Protocol), Port: &number, AppProtocol: p.AppProtocol})
		}
	}
	return ports
}

func targetOf(p corev1.ServicePort, pod *corev1.Pod) (int32, bool) {
	if p.TargetPort.Type == intstr.Int {
		return p.TargetPort.IntVal, true
	}
	for _, named := range namedPorts(pod) {
		if named.Name == p.TargetPort.StrVal && named.Protocol == p.Protocol {
			return named.ContainerPort, true
		}
	}
	return 0, false
}
