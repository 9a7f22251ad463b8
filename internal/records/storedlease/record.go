// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package storedlease carries the stored leases of virtual machines from one zone to another.
//
// The zone in which a VM runs publishes a record of its DHCP lease. The zone in which the VM starts next reads that
// record by its name, so nobody watches the records. A record is a Kubernetes Lease in the installation's namespace,
// where tenants can't write.
//
// Older and embedded controllers publish nothing, and all zones have to store the leases of their VMs. So each zone that
// does publish announces that in one more Lease, which never changes. These are watched.
package storedlease

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// Key is the label of all Leases of this package, and the annotation that holds a Record.
	Key = "ovn-dhcp-ipam/stored-lease"
	// These are the values of the label Key.
	kindRecord = "record"
	kindZone   = "zone"
	// expiresLabel has the end of a record's DHCP lease in Unix seconds, so that the API server can select expired records.
	expiresLabel = "ovn-dhcp-ipam/expires"
	// addressLabel has a record's addressHash, so that the API server can select the records with one address.
	addressLabel = "ovn-dhcp-ipam/address-hash"
)

// NIC identifies the holder of a lease. It includes the namespace, so that no VM gets the lease of another namespace's VM.
type NIC struct {
	Network   string `json:"network"`
	Namespace string `json:"namespace"`
	MAC       string `json:"mac"`
}

// String returns network/namespace/MAC.
func (n NIC) String() string { return n.Network + "/" + n.Namespace + "/" + n.MAC }

func (n NIC) leaseName() string { return hashedName("stored-lease", n.String()) }

// hashedName returns a name or label value for a text that need not be valid in one.
func hashedName(prefix, text string) string {
	return fmt.Sprintf("%s-%.16x", prefix, sha256.Sum256([]byte(text)))
}

// Scope is the stored form of where a lease is valid: on a VLAN, or in the subnet of a layer2 network.
type Scope struct {
	PhysicalNetwork string `json:"physical_network"`
	VLAN            int    `json:"vlan,omitempty"`
	Subnet          string `json:"subnet,omitempty"`
}

// Record says which lease a NIC has. It is stored data: new fields must be optional.
type Record struct {
	NIC
	Scope
	// Lease is nil if the NIC has none. The API then has no record.
	Lease *podnet.StoredLease `json:"lease"`
	// PodCreated is the creation time of the pod that has reported the lease.
	PodCreated time.Time `json:"pod_created"`
}

// segment returns the segment of a record's lease. Separate layer2 networks can have the same subnet.
func (r Record) segment() segment.Segment {
	if r.Subnet != "" {
		return segment.Segment{Overlay: r.Network}
	}
	return segment.Segment{PhysicalNetwork: r.PhysicalNetwork, VLAN: r.VLAN}
}

// mayReplace reports whether r may replace or remove a published record. A zone that was cut off must not undo what
// another has published for a later pod. But after a failed migration, the earlier pod is the one that renews the lease.
func (r Record) mayReplace(published Record) bool {
	if published.Lease == nil || !published.PodCreated.After(r.PodCreated) {
		return true
	}
	return r.Lease != nil && r.Lease.Addr == published.Lease.Addr && !r.Lease.Expires.Before(published.Lease.Expires)
}

// encode returns the Kubernetes Lease for a record that has a lease.
func (r Record) encode() *coordinationv1.Lease {
	text, _ := json.Marshal(r) // can't fail, because the lease was read from JSON
	labels := map[string]string{Key: kindRecord, addressLabel: r.addressHash()}
	if !r.Lease.Expires.IsZero() {
		labels[expiresLabel] = strconv.FormatInt(r.Lease.Expires.Unix(), 10)
	}
	return &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: r.leaseName(), Labels: labels, Annotations: map[string]string{Key: string(text)}},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: new(r.NIC.String())},
	}
}

// decode returns the record in a Kubernetes Lease.
func decode(lease *coordinationv1.Lease) (Record, error) {
	var r Record
	if err := json.Unmarshal([]byte(lease.Annotations[Key]), &r); err != nil {
		return Record{}, fmt.Errorf("annotation %s of Lease %s: %w", Key, lease.Name, err)
	}
	if err := r.Lease.Validate(); err != nil {
		return Record{}, fmt.Errorf("annotation %s of Lease %s: lease.%w", Key, lease.Name, err)
	}
	if r.leaseName() != lease.Name {
		return Record{}, fmt.Errorf("annotation %s of Lease %s: %q is not the NIC that the Lease is named after", Key, lease.Name, r.NIC)
	}
	return r, nil
}
