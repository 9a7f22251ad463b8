// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"
	ktypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/store"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// States of an attachment.
const (
	stateAdding  = "adding"  // an ADD is under way, or was when the daemon ended
	stateLive    = "live"    // the ADD succeeded
	stateLeaving = "leaving" // to be undone
)

// attachment is the record of one interface that an ADD has made or is making. It has all that is
// needed to undo it, and is written before the first side effect.
type attachment struct {
	State string `json:"state"`
	// Sequence numbers the attachments of a node in the order of their ADDs.
	Sequence    uint64 `json:"sequence"`
	ContainerID string `json:"container_id"`
	IfName      string `json:"ifname"`
	Netns       string `json:"netns"`
	HostIfName  string `json:"host_ifname"`
	Namespace   string `json:"namespace"`
	Pod         string `json:"pod"`
	// UID is podnet.UID of the pod.
	UID ktypes.UID `json:"uid"`
	// SandboxKey is the key of ContainerID in the port's external_ids. It is empty until shielder has
	// migrated the record of an older version.
	SandboxKey string `json:"sandbox_key,omitempty"`

	onNetwork
	endpoint
	addressing
}

// onNetwork identifies an attachment on its network, and has settings from the network's configuration.
type onNetwork struct {
	Network string `json:"network"`
	NADKey  string `json:"nad_key"`
	MAC     string `json:"mac"`
	// ClientID is the DHCP client identifier from the network's configuration, in hexadecimal; empty for the default.
	ClientID string `json:"client_id,omitempty"`
	// IPAM is what the network's configuration says about the DHCP client: see withArgs.
	IPAM *podnet.IPAM `json:"ipam,omitempty"`
	// PhysicalNetwork and VLAN say where the network is outside of this node. MTU is the network's.
	PhysicalNetwork string `json:"physical_network"`
	VLAN            int    `json:"vlan,omitempty"`
	MTU             int    `json:"mtu"`
}

// endpoint says who uses an attachment's address, and through which device.
type endpoint struct {
	// VM is the name of the virtual machine whose guest has the address; empty if the pod itself
	// has it. Discovered is the guest's lease, as the ADD has found it out.
	VM         string      `json:"vm,omitempty"`
	Discovered *dhcp.Lease `json:"discovered,omitempty"`
	// Answered says that OVN answers the guest's DHCP client, and the keeper keeps the lease.
	Answered bool `json:"answered,omitempty"`
	// Device is the attachment's virtual function, and HostIfName then its representor; nil for a veth pair.
	Device *device `json:"device,omitempty"`
	// Watched is set while the node watches the guest's port to see which address the guest really has.
	Watched *watched `json:"watched,omitempty"`
	// Reported says that the ADD has succeeded. From then on the discovered lease is the guest's.
	Reported bool `json:"reported,omitempty"`
}

// addressing says how the pod uses its lease, and what it has besides.
type addressing struct {
	// DefaultRoute says that the pod takes its default route from the lease.
	DefaultRoute bool `json:"default_route,omitempty"`
	// RouteMetric is the metric of the lease's routes in the pod. Later changes of the network's
	// configuration don't affect it.
	RouteMetric int `json:"route_metric,omitempty"`
	// ReleasePending says that all is undone, except that the lease still has to be released.
	ReleasePending bool `json:"owing,omitempty"`
	// IPv6 is set if the pod has IPv6 on the network. Router says that the pod may announce itself as a router.
	IPv6   *ipv6 `json:"ipv6,omitempty"`
	Router bool  `json:"router,omitempty"`
	// External is set if the CNI dhcp plugin has got the lease, and not the keeper.
	External *external `json:"external,omitempty"`
}

// key identifies the attachment as CNI does, by container and interface.
func (a attachment) key() string { return attachmentKey(a.ContainerID, a.IfName) }

// hardwareAddr returns the attachment's MAC address; zeros if somebody has spoilt the record.
func (a attachment) hardwareAddr() net.HardwareAddr {
	mac, err := podnet.ParseMAC(a.MAC)
	if err != nil {
		return make(net.HardwareAddr, 6)
	}
	return mac
}

func attachmentKey(containerID, ifname string) string { return containerID + ":" + ifname }

// awaited reports whether the guest still runs in another pod, and will migrate to this one.
func (a attachment) awaited() bool { return a.Watched != nil && a.Watched.Awaited }

// followed reports whether the attachment's address is the one that the guest is seen to have.
func (a attachment) followed() bool { return a.Watched != nil && (!a.Answered || a.awaited()) }

// replaces reports whether a is newer than old and for the same attachment of a pod: in a newer sandbox, or
// for a newer pod with the same name. The annotation's entry, and with it the logical port, then belongs to a.
func (a attachment) replaces(old attachment) bool {
	return a.Sequence > old.Sequence && a.Namespace == old.Namespace && a.Pod == old.Pod && a.NADKey == old.NADKey
}

// inherits reports whether a replaces old and is the same DHCP client on the same network. The
// lease then belongs to a, too.
func (a attachment) inherits(old attachment) bool {
	return a.replaces(old) && a.Network == old.Network && a.MAC == old.MAC && a.ClientID == old.ClientID
}

// attachments has the records of a node's attachments, and a lock for each: one call at a time
// works on an attachment.
type attachments struct {
	*store.Store[attachment]
	keylock.Locks
	creating sync.Mutex // held while a record is made
	// hostIfNames are the latest names of the node's ends of veth pairs, the oldest first.
	hostIfNames []string
}

func openAttachments(dir string, log *slog.Logger) (*attachments, error) {
	records, err := store.Open[attachment](dir, log)
	return &attachments{Store: records}, err
}

// whenFree calls work for an attachment when no call is at work on it, if it still has a record then.
func (r *attachments) whenFree(ctx context.Context, key string, timeout time.Duration, work func(context.Context, attachment) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	unlock, err := r.Lock(ctx, key, nil)
	if err != nil {
		return err
	}
	defer unlock()
	if a, ok := r.Get(key); ok {
		return work(ctx, a)
	}
	return nil
}

const (
	// workers is how many attachments of a queue are worked on at the same time. workTimeout bounds
	// each, so that a slow one doesn't hold up the others.
	workers     = 4
	workTimeout = 10 * time.Second
)

// workOff calls work for the attachments whose keys come from queue, when no call is at work on
// them, until ctx ends. It logs an error with the message failure, and tries again later.
func (r *attachments) workOff(ctx context.Context, queue workqueue.TypedDelayingInterface[string], log *slog.Logger, failure string, work func(context.Context, attachment) error) error {
	return workOff(ctx, queue, workers, func(key string) {
		if err := r.whenFree(ctx, key, workTimeout, work); err != nil && ctx.Err() == nil {
			log.Warn(failure, "key", key, "err", err)
			queue.AddAfter(key, retryInterval)
		}
	})
}

// workOff calls work for the keys that come from queue until ctx ends. It makes most calls at the same time, and
// never two for one key.
func workOff(ctx context.Context, queue workqueue.TypedInterface[string], most int, work func(key string)) error {
	defer context.AfterFunc(ctx, queue.ShutDown)()
	var g errgroup.Group
	for range most {
		g.Go(func() error {
			for {
				key, ended := queue.Get()
				if ended {
					return ctx.Err()
				}
				work(key)
				queue.Done(key)
			}
		})
	}
	return g.Wait()
}

// replaced reports whether a newer attachment has taken a's place.
func (r *attachments) replaced(a attachment) bool { return r.outlived(a, attachment.replaces) }

// inherited reports whether a newer attachment has a's lease.
func (r *attachments) inherited(a attachment) bool { return r.outlived(a, attachment.inherits) }

// inUse returns the attachment that uses a lease, if there is one. While its ADD is under way,
// inUse returns an error, so that the keeper calls again later.
func (r *attachments) inUse(key string) (a attachment, ok bool, err error) {
	a, ok = r.Get(key)
	if ok && a.State == stateAdding {
		return a, false, fmt.Errorf("the ADD of pod %s/%s is under way", a.Namespace, a.Pod)
	}
	return a, ok && a.State == stateLive, nil
}

// outlived reports whether by holds between old and some attachment that is not being undone.
func (r *attachments) outlived(old attachment, by func(a, old attachment) bool) bool {
	for _, other := range r.All() {
		if other.State != stateLeaving && by(other, old) {
			return true
		}
	}
	return false
}

// ofDevice returns the attachments that have or had a device, by their records.
func (r *attachments) ofDevice(pci string) []attachment {
	var out []attachment
	for _, a := range r.All() {
		if a.Device != nil && a.Device.PCI == pci {
			out = append(out, a)
		}
	}
	return out
}

// freeKey returns the NAD key of a new attachment. That is wanted, which follows from the pod's
// network selection, unless another interface of the pod has it. A running pod's selection can lose
// an element: those after it then move up, while their interfaces stay.
func (r *attachments) freeKey(c call, wanted string) string {
	taken := map[string]bool{}
	for _, a := range r.All() {
		if a.ContainerID == c.containerID && a.IfName != c.ifname {
			taken[a.NADKey] = true
		}
	}
	key, name := wanted, podnet.NADName(wanted)
	for n := 0; taken[key]; n++ {
		key = podnet.NADKey(name, n)
	}
	return key
}

// create writes the record of an ADD. It returns the newest attachment whose lease the new one inherits;
// nil if there is none. It ends older ADDs of the same attachment, which are of no use any more.
func (r *attachments) create(a *adding) (older *attachment, err error) {
	r.creating.Lock()
	defer r.creating.Unlock()
	all := r.All()
	for _, other := range all {
		if other.ContainerID == a.ContainerID && other.NADKey == a.NADKey && other.key() != a.key() {
			return nil, fail(types.ErrTryAgainLater, fmt.Errorf("CNI_IFNAME %q: the pod is being attached to %s as %q at the same time", a.IfName, a.NADKey, other.IfName))
		}
		a.Sequence = max(a.Sequence, other.Sequence+1)
	}
	for key, other := range all {
		if !a.replaces(other) {
			continue
		}
		if other.State == stateAdding {
			r.Interrupt(key, errSuperseded)
		}
		if a.inherits(other) && (older == nil || other.Sequence > older.Sequence) {
			older = &other
		}
	}
	if a.Device == nil {
		if a.HostIfName, err = r.newHostIfName(a.ContainerID, all); err != nil {
			return nil, err
		}
	}
	return older, r.Put(a.key(), a.attachment)
}

const maxIfName = 15

// maxHostIfNames is how many names have to be given before one is given again.
const maxHostIfNames = 256

// newHostIfName returns a name for the node's end of a container's veth pair: the start of the
// container's ID, and an index. No interface has the name or had it just now: in the userspace
// datapath, ovs-vswitchd would treat the new interface as the former one when it is behind.
func (r *attachments) newHostIfName(containerID string, all map[string]attachment) (string, error) {
	taken := map[string]bool{}
	for _, other := range all {
		taken[other.HostIfName] = true
	}
	for _, name := range r.hostIfNames {
		taken[name] = true
	}
	for index := 0; ; index++ {
		suffix := fmt.Sprintf("_%d", index)
		name := containerID[:min(len(containerID), maxIfName-len(suffix))] + suffix
		if taken[name] {
			continue
		}
		link, err := findLink(netlink.LinkByName, name)
		if err != nil {
			return "", err
		}
		if link == nil {
			r.hostIfNames = append(r.hostIfNames[max(0, len(r.hostIfNames)-maxHostIfNames+1):], name)
			return name, nil
		}
	}
}

// errSuperseded ends work for an attachment that a newer one has replaced.
var errSuperseded = errors.New("a newer sandbox of the pod has taken its place")
