// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package adopted defines the record of an address that a guest has adopted.
//
// A record is a Lease in the installation's namespace, where tenants can't write. Its name follows from the network and
// the address. So if the controllers of two zones adopt an address at once, only one can create the record. A Lease
// needs no CRD, the controller writes Leases anyway, and "kubectl get leases" shows the holder.
package adopted

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Key is the label that every record's Lease has with the value "true", and the annotation that holds the Record.
const Key = "ovn-dhcp-ipam/adopted-address"

// Selector is the label selector for the Leases of all records.
const Selector = Key + "=true"

// Holder is the NIC that has an address. The VM's name is no part of it, so a VM that is imported again keeps its address.
type Holder struct {
	Network   string `json:"network"`
	Namespace string `json:"namespace"`
	// MAC is in the form of net.HardwareAddr.String.
	MAC string `json:"mac"`
}

// Record says who has adopted an address. It is stored data: new fields must be optional.
type Record struct {
	Holder
	Addr netip.Addr `json:"address"`
	// VM is the name of the VM that had the NIC last.
	VM string `json:"vm"`
	// Zone is where the VM ran last. The controller of that zone is the first to maintain the record.
	Zone    string    `json:"zone,omitempty"`
	Adopted time.Time `json:"adopted"`
	// Expires is when a stopped VM loses the address. It is zero while the VM has an active pod.
	Expires time.Time `json:"expires,omitzero"`
	// Secondary says that the NIC has an earlier address of the same family, so that this one may be a cluster's shared address.
	Secondary bool `json:"secondary,omitempty"`
	// Term counts how often the address has moved to another NIC: see podnet.Takeover.
	Term int `json:"term,omitempty"`

	// Version is the resourceVersion of the Lease, on which an update or a deletion depends.
	Version string `json:"-"`
	// UID is that of the Lease. Without it, the API server would answer an update of a deleted Lease by creating it again.
	UID types.UID `json:"-"`
}

// Expired reports whether the record's time has run out.
func (r Record) Expired(now time.Time) bool { return !r.Expires.IsZero() && !now.Before(r.Expires) }

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// Name returns the name of the Lease for an address on a network. A hash keeps networks apart whose names differ only in
// what an object's name can't have.
func Name(network string, a netip.Addr) string {
	readable := notInName.ReplaceAllString(strings.ToLower(network), "-")
	hash := sha256.Sum256([]byte(network))
	return fmt.Sprintf("adopted-%.40s-%s-%x", readable, strings.ReplaceAll(a.String(), ":", "-"), hash[:4])
}

// Lease returns the object that stores the record. It has no namespace.
func (r Record) Lease() *coordinationv1.Lease {
	text, _ := json.Marshal(r) // it fails only for times after the year 9999
	holder := r.Namespace + "/" + r.VM
	return &coordinationv1.Lease{
		TypeMeta: metav1.TypeMeta{APIVersion: coordinationv1.SchemeGroupVersion.String(), Kind: "Lease"},
		ObjectMeta: metav1.ObjectMeta{
			Name:            Name(r.Network, r.Addr),
			ResourceVersion: r.Version,
			UID:             r.UID,
			Labels:          map[string]string{Key: "true"},
			Annotations:     map[string]string{Key: string(text)},
		},
		Spec: coordinationv1.LeaseSpec{HolderIdentity: &holder},
	}
}

// FromLease returns the record in a Lease.
func FromLease(lease *coordinationv1.Lease) (Record, error) {
	r := Record{Version: lease.ResourceVersion, UID: lease.UID}
	if err := json.Unmarshal([]byte(lease.Annotations[Key]), &r); err != nil {
		return Record{}, fmt.Errorf("annotation %s of Lease %s: %w", Key, lease.Name, err)
	}
	mac, err := net.ParseMAC(r.MAC)
	if err != nil || r.Namespace == "" || !r.Addr.IsGlobalUnicast() {
		return Record{}, fmt.Errorf("annotation %s of Lease %s: must have a namespace, a MAC address and the IP address of a host", Key, lease.Name)
	}
	if name := Name(r.Network, r.Addr); name != lease.Name {
		return Record{}, fmt.Errorf("annotation %s of Lease %s: the record of %s on network %q must have the name %s", Key, lease.Name, r.Addr, r.Network, name)
	}
	r.MAC = mac.String()
	return r, nil
}
