// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ShieldedSandboxKey replaces idSandbox on the ports that ovnkube-node would harm. ovnkube-node treats every Interface
// and QoS with idSandbox as its own:
//
//   - Each of its ADDs and DELs removes the QoS of all ports of the sandbox (clearPodBandwidth).
//   - Every minute it deletes the ports whose iface-id-ver is no pod's UID in the API, which is so for static
//     pods (checkForStaleOVSPodInterfaces).
//
// All other ports keep idSandbox, by which older versions of this daemon find them.
const ShieldedSandboxKey = "ovn-dhcp-ipam/sandbox"

// SandboxKeyFor returns the key of the sandbox in the external_ids of a pod's ports.
func SandboxKeyFor(pod *corev1.Pod, limits podnet.Bandwidth) string {
	if limits.Ingress > 0 || podnet.UID(pod) != pod.UID {
		return ShieldedSandboxKey
	}
	return idSandbox
}
