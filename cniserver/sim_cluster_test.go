// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addplan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpidentity"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var clusterNodes = [...]string{"node1", "node2"}

// clusterNoise delays and fails writes to the API. Only the DHCP servers lose frames, so that it is known who has received what.
var clusterNoise = simnet.Noise{APIDelay: 100 * time.Millisecond, LosesWrites: true}

// cluster is a simulated segment with two nodes and their controllers. It plays the parts of KubeVirt and the container runtime.
type cluster struct {
	*simulation // It has no node.
	nodes       [len(clusterNodes)]*clusterNode
	dhcp        *simnet.Service
	nad         string
	isAnswered  bool
	// hasRealCalls is that of the history.
	hasRealCalls bool
	clients      []*client
	// twins are the pods that wait for the MAC address of a client.
	twins []*launcher
	// agenda is sorted by time.
	agenda []appointment
	// woken has a value if a port or a client's lease has changed.
	woken chan struct{}
	// returned has what is to be done after the ADDs that have ended.
	returned chan func()
	// beforeChange is called before a daemon starts or stops. onHandover is called when another daemon follows a guest.
	beforeChange func()
	onHandover   func(*client)
	// onStart is called when the real ADD of a workload has succeeded.
	onStart func(*client)
}

type clusterNode struct {
	*simulation
	zone   *simZone
	adds   *runningADDs
	isDown bool
	// isCutOff says that its switch port has lost the VLAN.
	isCutOff bool
	// awaitsUpgrade says that its next daemon finds only what format 9 stores.
	awaitsUpgrade bool
}

type appointment struct {
	at time.Time
	do func()
}

// clientKind says how a workload gets and keeps its address.
type clientKind string

const (
	ordinaryGuest clientKind = "an ordinary guest"
	deafGuest     clientKind = "a guest that misses NAKs"
	onceGuest     clientKind = "a guest that never renews"
	staticGuest   clientKind = "a static guest"
	stationGuest  clientKind = "a station that misses NAKs"
	plainPod      clientKind = "a pod"
)

// client is a workload that wants one of the DHCP server's addresses.
type client struct {
	name string
	kind clientKind
	mac  net.HardwareAddr
	// Client is nil until the workload has started. nic differs from its Host for a station.
	*simnet.Client
	nic *simnet.Host
	// home is where the workload runs. pods are all that have not ended.
	home                  *launcher
	pods                  []*launcher
	launched              int
	isPaused, isUnplugged bool
	// habits are those that don't follow from the kind.
	habits simnet.Habits
	// bootTime is how much longer than a second the guest takes to boot.
	bootTime  time.Duration
	isBooting bool
	// hasDerivedMAC says that its pods ask for no MAC address.
	hasDerivedMAC bool
	// added is the address in the result of its first pod's ADD.
	added netip.Addr
	// published is the lease in a plain pod's entry.
	published simnet.Lease
}

// launcher is one pod of a client.
type launcher struct {
	name string
	node *clusterNode
	port *simnet.Port
	key  string
	// sandbox is that of the real ADD that has succeeded, or nil. sandboxes counts the attempts.
	sandbox   *sandbox
	sandboxes int
}

func newCluster(t *testing.T, h history, log *slog.Logger) *cluster {
	const mostPods = 32
	addresses := 4 + len(h.outsiders)
	w := &cluster{
		isAnswered: h.isAnswered, hasRealCalls: h.hasRealCalls, woken: make(chan struct{}, 1), returned: make(chan func(), mostPods),
		beforeChange: func() {}, onHandover: func(*client) {}, onStart: func(*client) {},
	}
	w.simulation = &simulation{Segment: simnet.New(h.seed, clusterNoise), api: simnet.NewAPI(h.seed, clusterNoise), t: t, seed: h.seed, booted: time.Now(), log: log}
	if h.hasNoObservers {
		w.disabledObservers = allObservers()
	}
	w.dhcp = w.ReplaceDHCP(h.policy, addresses)
	answer := ""
	if h.isAnswered {
		answer = `,"answer":"ovn"`
	}
	learn := ""
	if h.learnsAll {
		learn = `"learn":"all",`
	}
	w.nad = `{"cniVersion":"1.0.0","name":"lan","type":"ovn-k8s-cni-overlay","netAttachDefName":"ns/lan","topology":"localnet",` + learn + `"ipam":{"type":"dhcp"` + answer + `}}`
	zone := &simZone{changed: w.wake}
	for i, name := range clusterNodes {
		if h.hasZones {
			zone = &simZone{name: name, changed: w.wake}
		}
		n := &clusterNode{simulation: new(*w.simulation), zone: zone, awaitsUpgrade: h.hasOldState && i == 0}
		n.node, n.nodeName, n.stateDir, n.datapath, n.log = w.AddNode(name), name, t.TempDir(), &simDatapath{}, log.With("node", name)
		n.startDaemon()
		n.acceptADDs()
		w.nodes[i] = n
		w.setController(zone, true)
	}
	return w
}

func (w *cluster) wake() {
	select {
	case w.woken <- struct{}{}:
	default:
	}
}

func (w *cluster) after(delay time.Duration, do func()) {
	w.agenda = append(w.agenda, appointment{time.Now().Add(delay), do})
	slices.SortStableFunc(w.agenda, func(a, b appointment) int { return a.at.Compare(b.at) })
}

// advance waits for the next change, but no longer than until a time. It then does what is due.
func (w *cluster) advance(until time.Time) {
	if len(w.agenda) > 0 && w.agenda[0].at.Before(until) {
		until = w.agenda[0].at
	}
	select {
	case <-w.woken:
	case <-time.After(time.Until(until)):
	}
	for len(w.returned) > 0 {
		(<-w.returned)()
	}
	for len(w.agenda) > 0 && !time.Now().Before(w.agenda[0].at) {
		due := w.agenda[0]
		w.agenda = w.agenda[1:]
		due.do()
	}
	for _, c := range w.clients {
		if w.isScripted(c) && c.Client != nil && c.Lease() != c.published {
			w.publishPod(c)
		}
	}
	for _, l := range w.launchers() {
		if port := l.node.zone.portOf(l.name); port.name != "" && !port.isUp && l.node.zone.SetUp(port.name, true) == nil {
			port.isUp = true
		}
	}
	synctest.Wait()
}

// launchers returns all pods that have not ended.
func (w *cluster) launchers() []*launcher {
	all := slices.Clone(w.twins)
	for _, c := range w.clients {
		all = append(all, c.pods...)
	}
	return all
}

func (w *cluster) setController(z *simZone, runs bool) {
	switch {
	case runs && z.stop == nil:
		z.start(w.simulation, w.nad)
	case !runs && z.stop != nil:
		z.stop()
		z.stop = nil
	}
}

func (w *cluster) setDaemon(n *clusterNode, runs bool) {
	if runs != n.isDown {
		return
	}
	w.beforeChange()
	n.isDown = !runs
	if runs && n.awaitsUpgrade {
		n.awaitsUpgrade = false
		w.keepOnlyReleasedFields(n)
	}
	if runs {
		n.startDaemon()
		n.acceptADDs()
	} else {
		n.adds.end()
		n.stopDaemon()
	}
	for _, c := range w.clients {
		if c.Client != nil && c.home.node == n {
			w.onHandover(c)
		}
	}
}

// setCutOff takes the VLAN from a node's switch port, or gives it back. The link stays up.
func (n *clusterNode) setCutOff(isCutOff bool) {
	n.isCutOff = isCutOff
	n.node.Drop(func(simnet.Frame) bool { return isCutOff })
}

// canAdd reports whether an ADD on a node would succeed.
func (n *clusterNode) canAdd() bool { return !n.isDown && n.zone.stop != nil }

func (w *cluster) addClient(kind clientKind) *client {
	c := &client{name: string(rune('a' + len(w.clients))), kind: kind, mac: w.NewMAC()}
	w.clients = append(w.clients, c)
	return c
}

// deriveMAC gives a client the MAC address that its first pod gets if it asks for none. All pods of a VM get the same.
func (c *client) deriveMAC() {
	c.hasDerivedMAC = true
	c.mac = podnet.DeriveVMMAC(simClusterID, "ns", c.name, simNADKey)
	if c.kind == plainPod {
		c.mac = podnet.DeriveMAC(simClusterID, "ns", c.name+"1", simNADKey)
	}
}

func (l *launcher) newPod() *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "ns", Name: l.name, UID: ktypes.UID(l.name), CreationTimestamp: metav1.Now(),
			Labels: map[string]string{}, Annotations: map[string]string{},
		},
		Spec: corev1.PodSpec{NodeName: l.node.nodeName}, Status: corev1.PodStatus{Phase: corev1.PodRunning},
	}
}

// addTwin creates a pod that asks for a running client's MAC address, and gives up after some time. Its ADD waits for the port.
func (w *cluster) addTwin(c *client, n *clusterNode, patience time.Duration) {
	if c.Client == nil || !n.canAdd() {
		return
	}
	c.launched++
	l := &launcher{name: fmt.Sprint("twin-of-", c.name, c.launched), node: n}
	pod := l.newPod()
	var err error
	pod.Annotations[podnet.Annotation], err = podnet.WithEntry("", simNADKey, podnet.Entry{MAC: c.mac, IPAMMode: podnet.IPAMTypeDHCP, Role: podnet.RoleSecondary})
	w.must(err)
	w.api.Put(pod)
	w.twins = append(w.twins, l)
	w.after(patience, func() {
		w.api.Update(l.name, func(pod *corev1.Pod) {
			pod.Status.Phase = corev1.PodFailed
			clear(pod.Annotations)
		})
		w.twins = slices.DeleteFunc(w.twins, func(other *launcher) bool { return other == l })
	})
}

// launch creates a client's next pod. It also adds the pod's port, unless a real ADD will.
func (w *cluster) launch(c *client, n *clusterNode) *launcher {
	c.launched++
	l := &launcher{name: fmt.Sprint(c.name, c.launched), node: n}
	pod := l.newPod()
	if c.kind != plainPod {
		pod.Labels["vm.kubevirt.io/name"] = c.name
	}
	if c.home != nil {
		pod.Labels["kubevirt.io/migrationJobUID"] = l.name
	}
	switch {
	case c.hasDerivedMAC:
		selectNetwork(pod, nil)
	case w.hasRealCalls:
		selectNetwork(pod, c.mac)
	}
	w.api.Put(pod)
	if !w.hasRealCalls {
		l.port = n.node.AddPort(l.name + "_0")
		l.port.SetGuard(w.guardOf(l))
	}
	c.pods = append(c.pods, l)
	return l
}

func (w *cluster) guardOf(l *launcher) portSecurity {
	isVM := podnet.VMName(w.api.Pod(l.name)) != ""
	return portSecurity{zone: l.node.zone, pod: l.name, isAnswered: w.isAnswered && isVM, gateway: w.Gateway.Addr()}
}

// isScripted reports whether a client is a pod for which a script plays the node daemon.
func (w *cluster) isScripted(c *client) bool { return c.kind == plainPod && !w.hasRealCalls }

// start starts a workload on a node.
func (w *cluster) start(c *client, n *clusterNode) {
	if c.home != nil || !n.canAdd() {
		return
	}
	c.home = w.launch(c, n)
	if w.hasRealCalls {
		w.keepAdding(c.home, func(addr netip.Addr) { w.startAfterADD(c, addr) })
		return
	}
	c.nic = c.home.port.AddHost(c.mac)
	host := c.nic
	var leased netip.Addr
	switch c.kind {
	case plainPod:
	case stationGuest:
		c.nic = c.home.port.AddHost(w.NewMAC(), w.NewAddr())
		w.dhcp.Reserve(c.nic.MAC, c.nic.Addr())
		w.add(c, c.home)
	default:
		leased = w.add(c, c.home)
	}
	w.boot(c, host, leased)
}

// startAfterADD starts a workload whose real ADD has returned an address. A pod runs no DHCP client.
func (w *cluster) startAfterADD(c *client, addr netip.Addr) {
	c.added = addr
	w.onStart(c)
	if c.kind == plainPod {
		c.nic = c.home.sandbox.veth.Load().host
		c.Client = c.nic.NewClient(simnet.Habits{}, w.wake)
		return
	}
	c.nic = c.home.port.AddHost(c.mac)
	w.boot(c, c.nic, addr)
}

// boot starts a workload's DHCP client, or gives a static guest the address that its ADD has leased.
func (w *cluster) boot(c *client, host *simnet.Host, leased netip.Addr) {
	habits := c.habits
	habits.MissesNAK = c.kind == deafGuest || c.kind == stationGuest
	habits.NeverRenews = c.kind == onceGuest
	habits.WantsBroadcast = habits.WantsBroadcast || c.kind == plainPod
	c.Client = host.NewClient(habits, w.wake)
	if c.kind == plainPod {
		w.publishPod(c)
	}
	time.Sleep(time.Second)
	boot := func() {
		c.isBooting = false
		switch {
		case c.kind != staticGuest:
			c.Restart()
		case leased.IsValid():
			c.AddAddr(leased)
		}
	}
	if c.bootTime == 0 {
		boot()
		return
	}
	c.isBooting = true
	w.after(c.bootTime, boot)
}

// restart ends a workload, and starts it again on a node. A guest sends no RELEASE.
func (w *cluster) restart(c *client, n *clusterNode) {
	c.setPaused(true)
	c.home.port.StopGuest()
	w.end(c, c.home)
	*c = client{name: c.name, kind: c.kind, mac: c.mac, launched: c.launched, habits: c.habits, bootTime: c.bootTime, hasDerivedMAC: c.hasDerivedMAC}
	time.Sleep(time.Second)
	w.start(c, n)
}

// publishPod writes a plain pod's lease into its entry, as its node daemon would. The pod keeps a lease that the controller rejects.
func (w *cluster) publishPod(c *client) {
	w.notePodGrant(c)
	c.published = c.Lease()
	e := podnet.Entry{MAC: c.mac, IPAMMode: podnet.IPAMTypeDHCP, Role: podnet.RoleSecondary, DHCP: podnet.DHCPStatus{State: podnet.StateLost}}
	if lease := c.published; lease.Addr.IsValid() {
		e.Addrs = []netip.Prefix{netip.PrefixFrom(lease.Addr, simnet.Subnet.Bits())}
		e.DHCP = podnet.DHCPStatus{State: podnet.StateBound, Server: lease.Server, Expires: lease.Expires.UTC().Truncate(time.Second)}
	}
	w.api.Update(c.home.name, func(pod *corev1.Pod) {
		var err error
		pod.Annotations[podnet.Annotation], err = podnet.WithEntry(pod.Annotations[podnet.Annotation], simNADKey, e)
		w.must(err)
	})
}

// notePodGrant tells the node of a plain pod's new lease, which its daemon would have got itself.
func (w *cluster) notePodGrant(c *client) {
	lease, node := c.Lease(), c.home.node
	if !lease.Addr.IsValid() || node.isDown {
		return
	}
	conf, err := podnet.ParseNetConf([]byte(w.nad))
	w.must(err)
	mayBeUnicast := lease.Addr == c.published.Addr && time.Now().Before(c.published.Expires)
	node.daemon.leases.Servers.NoteReply(state.SegmentOf(conf.Link()), dhcpreply.Reply{Server: lease.Server, Addr: lease.Addr, AnswersUnicast: mayBeUnicast})
}

// add runs those steps of a VM's ADD that need no kernel, and returns the leased address.
func (w *cluster) add(c *client, l *launcher) netip.Addr {
	d := l.node.daemon
	ctx := framebudget.NewContext(w.t.Context(), d.frames)
	conf, err := podnet.ParseNetConf([]byte(w.nad))
	w.must(err)
	in := addplan.Input{Call: cnicall.Call{ContainerID: l.name, IfName: "net1", Netns: l.node.stateDir}, Conf: conf, Pod: w.api.Pod(l.name), MAC: c.nic.MAC, Now: time.Now()}
	in.Request.NADKey = simNADKey
	in.Guest, err = d.pods.FindGuest(ctx, in.Pod, in.Call.IfName, in.Request.Request, conf)
	w.must(err)
	a, _, err := addplan.Plan(in)
	w.must(err)
	if one := (podnet.Privileges{Stations: 1}); c.kind == stationGuest {
		a.Static = &podnet.Static{Appliance: &podnet.Appliance{Privileges: one}, Grant: &podnet.Grant{Appliance: &podnet.ApplianceGrant{Privileges: one}}}
	}
	l.key = a.Key()
	unlock, err := d.attachments.Lock(ctx, l.key, nil)
	w.must(err)
	defer unlock()
	w.must(d.attacher.CreateRecord(ctx, a))
	w.insist(func() error { return d.pods.PublishMAC(ctx, a) })
	if a.Guest.Migrating {
		w.must(d.leases.Acquire(ctx, a))
	} else {
		w.acquireFromNodePort(ctx, d, a)
	}
	w.must(d.guests.Track(ctx, a))
	w.insist(func() error { return d.pods.PublishAddress(ctx, a) })
	a.State, a.Reported = state.Live, true
	w.must(d.attachments.Put(l.key, a.Attachment))
	d.site.Added(a)
	return a.Lease.Addr.Addr()
}

// acquireFromNodePort gets an ADD's lease without a network namespace. The VM starts without a lease if that takes too long.
func (w *cluster) acquireFromNodePort(ctx context.Context, d simDaemon, a *state.Add) {
	limited, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	lease, err := d.leases.Replace(limited, a.Attachment, dhcp.Lease{GuestIdentity: dhcpidentity.Encode(map[uint8][]byte{dhcpidentity.HostName: []byte(a.VM)})})
	a.Offline = err != nil
	a.Lease = dhcp.Lease{HardwareAddr: a.HWAddr}
	if err == nil {
		a.Lease = lease
	}
	switch {
	case !a.OVNAnswersGuest():
		a.Discovered = &a.Lease
	case a.Offline:
		w.must(d.keeper.Seek(ctx, a.Key(), dhcp.Client{Netns: a.Netns, IfName: a.IfName, Guest: true, Config: dhcp.Config{HardwareAddr: a.HWAddr}}))
	}
}

// insist repeats a write that the noise has failed. That happens at most once in a minute.
func (w *cluster) insist(write func() error) {
	if write() != nil {
		w.must(write())
	}
}

// migration has the durations of a migration's phases.
type migration struct {
	// copying lasts until the switchover. From then on, QEMU lingers on the source, and KubeVirt takes its time for reporting the
	// arrival and for ending the source pod.
	copying, lingering, reporting, ending time.Duration
	// sourceAway and targetAway say for how long a daemon is down from the start of the copying on.
	sourceAway, targetAway time.Duration
	// isCancelled says that the copying ends with the target pod, and the guest stays.
	isCancelled bool
}

// migrate begins to move a guest to the other node.
func (w *cluster) migrate(c *client, m migration) {
	other := w.nodes[1-slices.Index(w.nodes[:], c.home.node)]
	if c.kind == plainPod || len(c.pods) > 1 || c.isUnplugged || !other.canAdd() {
		return
	}
	target := w.launch(c, other)
	if w.hasRealCalls {
		w.keepAdding(target, func(netip.Addr) { w.copyGuest(c, target, m) })
		return
	}
	w.add(c, target)
	w.copyGuest(c, target, m)
}

// copyGuest goes on with a migration after the ADD of its target.
func (w *cluster) copyGuest(c *client, target *launcher, m migration) {
	source := c.home
	target.port.AddHost(c.mac).SetPaused(true) // QEMU waits there.
	w.interrupt(source.node, m.sourceAway)
	w.interrupt(target.node, m.targetAway)
	time.Sleep(time.Second) // The ADD waits for OVN.
	if m.isCancelled {
		w.after(m.copying, target.port.StopGuest)
		w.after(m.copying+m.ending, func() {
			w.api.Update(target.name, func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodFailed })
			w.end(c, target)
		})
		return
	}
	w.after(m.copying, func() {
		w.beforeChange()
		target.port.TakeOver(slices.Compact([]*simnet.Host{c.nic, c.Host})...)
		source.port.AddHost(c.mac).SetPaused(true)
		c.home = target
		c.nic.SendRARP()
		w.onHandover(c)
		w.after(m.lingering, source.port.StopGuest)
		w.after(m.reporting, func() {
			w.api.Update(target.name, func(pod *corev1.Pod) { pod.Annotations["kubevirt.io/migration-target-ready-timestamp"] = "now" })
			w.after(m.lingering+m.ending, func() { w.end(c, source) })
		})
	})
}

// interrupt stops a daemon for some time, unless that is 0.
func (w *cluster) interrupt(n *clusterNode, away time.Duration) {
	if away > 0 && !n.isDown {
		w.setDaemon(n, false)
		w.after(away, func() { w.setDaemon(n, true) })
	}
}

// end completes a pod, and repeats its DEL until the daemon runs.
func (w *cluster) end(c *client, l *launcher) {
	if w.api.Pod(l.name).Status.Phase == corev1.PodRunning {
		w.api.Update(l.name, func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodSucceeded })
	}
	if l.node.isDown {
		w.after(10*time.Second, func() { w.end(c, l) })
		return
	}
	if w.hasRealCalls {
		w.del(l)
	} else {
		w.remove(l)
	}
	c.pods = slices.DeleteFunc(c.pods, func(other *launcher) bool { return other == l })
}

// remove undoes add.
func (w *cluster) remove(l *launcher) {
	d := l.node.daemon
	ctx := framebudget.NewContext(w.t.Context(), d.frames)
	unlock, err := d.attachments.Lock(ctx, l.key, nil)
	w.must(err)
	defer unlock()
	a, _ := d.attachments.Get(l.key)
	a.State = state.Leaving
	w.must(d.attachments.Put(l.key, a))
	w.must(d.guests.Forget(ctx, a))
	w.must(d.keeper.Forget(ctx, l.key))
	w.insist(func() error {
		_, err := d.pods.RemoveEntry(ctx, a)
		return err
	})
	w.must(d.attachments.Delete(l.key))
	l.node.node.RemovePort(l.name + "_0")
}

func (c *client) setPaused(isPaused bool) {
	c.isPaused = isPaused
	c.SetPaused(isPaused)
	c.nic.SetPaused(isPaused)
}

// unplug removes a guest's NIC. No DEL follows.
func (c *client) unplug() {
	c.isUnplugged = true
	c.setPaused(true)
	c.home.port.Unplug()
}

// sender returns what the client may send where it runs.
func (c *client) sender() sender { return c.home.node.zone.portOf(c.home.name).senders[c.mac.String()] }

func (c *client) mayUse(addr netip.Addr) bool { return c.sender().mayUse(addr) }

// runs reports whether the workload has started, and still has its NIC. It may be paused.
func (c *client) runs() bool { return c.Client != nil && !c.isUnplugged }

// works reports whether the client has an address, and may send from it.
func (c *client) works() bool { return c.mayUse(c.Addr()) }
