//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	types100 "github.com/containernetworking/cni/pkg/types/100"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/selection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/chaos"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// workload is a name under which pods come and go, with what their container runtimes know.
type workload struct {
	run     *chaosRun
	number  int
	name    string
	network site.Network
	machine bool
	// adopts says that the machine's guest adopts a static address. recorded is the address of which it must have a
	// record, even while it is stopped. It is the zero Addr if that isn't known.
	adopts   bool
	recorded netip.Addr
	// static and virtual are what the first interface asks for.
	static  string
	virtual []string
	// privileges are what the workload gets by asking for all; nil if it doesn't ask.
	privileges []chaosPrivilege
	podName    string   // of the latest pod
	made       int      // number of pods and sandboxes so far
	now        *sandbox // nil while there is none
	former     []*sandbox
	// identity selects the client identifier of the guest's DHCP client. repeated counts the calls that failed.
	identity, repeated int
}

// sandbox is a sandbox of a pod, with the results of its ADDs by interface.
type sandbox struct {
	pod     *corev1.Pod
	node    int
	netns   string
	results map[string]*types100.Result
	guest   *lab.Guest // nil for a plain pod
	station *lab.Guest // behind the guest's NIC; nil if there is none
	bound   int        // how often the guest was given an address
}

// do carries out one operation. If quiet is set, nothing is failing, so no call may fail.
func (p *workload) do(ctx context.Context, o chaos.Operation, quiet bool) error {
	switch o.Kind {
	case chaos.Create:
		pod, err := p.put(ctx, o.Node)
		if err != nil {
			return err
		}
		return p.createSandbox(ctx, pod, o.Node, quiet)
	case chaos.Delete:
		return p.delete(ctx, o.Order, quiet)
	case chaos.Abandon:
		old, err := p.retireSandbox(ctx)
		if o.Order > 0 {
			err = errors.Join(err, p.run.Lab.DelNetns(old.netns))
		}
		return errors.Join(err, p.remove(ctx))
	case chaos.Replace, chaos.Move:
		return p.replace(ctx, o, quiet)
	case chaos.Plug:
		return p.attach(ctx, "net2", quiet)
	case chaos.Unplug:
		return p.detach(ctx, p.now, "net2", quiet)
	case chaos.Repeat:
		return p.call(ctx, "ADD", p.now, p.firstInterface(), quiet)
	case chaos.LateDel:
		for _, old := range p.former {
			if err := p.call(ctx, "DEL", old, p.firstInterface(), quiet); err != nil {
				return err
			}
		}
		return nil
	case chaos.Check:
		if p.machine {
			return nil // its guest may have another address than the ADD returned
		}
		return p.call(ctx, "CHECK", p.now, p.firstInterface(), false) // it has two seconds
	case chaos.Identify:
		p.identity = (p.identity + 1) % chaos.Identities
		return p.boot(ctx)
	}
	return fmt.Errorf("nobody knows how to do %q", o.Kind)
}

// firstInterface returns the name of the interface that each sandbox has.
func (p *workload) firstInterface() string {
	if p.machine {
		return kubevirt.HashedInterface("nic1")
	}
	return "net1"
}

// nadKey returns the key of an interface's entry in the pod's annotation.
func (p *workload) nadKey(ifname string) string {
	if ifname == p.firstInterface() {
		return "default/" + p.network.Name
	}
	return "default/" + p.network.Name + "/1"
}

// put creates a pod with the workload's name, or a new launcher pod for the machine of that name.
func (p *workload) put(ctx context.Context, node int) (*corev1.Pod, error) {
	p.made++
	pod := p.run.Pod("default", p.name, node, fmt.Sprintf("uid-%s-%d", p.name, p.made))
	if p.machine {
		pod = kubevirt.New("default", p.name, "default/"+p.network.Name).Start(pod.Spec.NodeName)
	} else {
		networks := strings.ReplaceAll(p.run.topology.selection, "GATEWAY", p.run.topology.gateway(node).String())
		pod.Annotations = map[string]string{podnet.SelectionAnnotation: networks}
	}
	requestStaticAddresses(pod.Annotations, strings.Fields(p.static), p.virtual)
	if p.privileges != nil {
		pod.Annotations[selection.ApplianceAnnotation] = "true"
	}
	p.podName = pod.Name
	return pod, p.run.retry(ctx, func() error {
		err := p.run.PutPod(pod)
		if err == nil {
			return nil
		}
		now, notThere := p.run.GetPod("default", p.podName)
		if notThere != nil {
			return err
		}
		*pod = *now // it was created, but the answer was lost
		return nil
	}, false)
}

// remove deletes the pod from the API.
func (p *workload) remove(ctx context.Context) error {
	return p.run.retry(ctx, func() error {
		err := p.run.Delete("pod", "default", p.podName)
		if apierrors.IsNotFound(err) {
			return nil // an earlier try has deleted it, but the answer was lost
		}
		return err
	}, false)
}

// createSandbox makes a sandbox and attaches it. If the ADD fails, it deletes the sandbox and tries another one.
func (p *workload) createSandbox(ctx context.Context, pod *corev1.Pod, node int, quiet bool) error {
	err := p.run.retry(ctx, func() error {
		p.made++
		p.now = &sandbox{pod: pod, node: node, netns: fmt.Sprintf("%s-%d", p.name, p.made), results: map[string]*types100.Result{}}
		if _, err := p.run.Lab.AddNetns(p.now.netns); err != nil {
			return err
		}
		err := p.add(ctx, p.firstInterface())
		if err == nil {
			return nil
		}
		p.repeated++
		return errors.Join(err, p.detach(ctx, p.now, p.firstInterface(), quiet), p.run.Lab.DelNetns(p.now.netns))
	}, quiet)
	if err != nil || !p.machine {
		return err
	}
	mac, err := net.ParseMAC(p.now.results[p.firstInterface()].Interfaces[1].Mac)
	if err != nil {
		return err
	}
	if p.now.guest, err = p.run.Lab.AddGuest(ctx, p.now.netns, p.firstInterface(), mac, p.name); err != nil {
		return err
	}
	return p.boot(ctx)
}

// add makes one ADD.
func (p *workload) add(ctx context.Context, ifname string) error {
	r, err := p.run.CNI(ctx, p.now.node, p.callOf("ADD", p.now, ifname))
	if err == nil {
		p.now.results[ifname] = r
		p.run.used[p.now.node].Store(true)
	}
	return err
}

// attach adds an interface to the pod's sandbox.
func (p *workload) attach(ctx context.Context, ifname string, quiet bool) error {
	return p.run.retry(ctx, func() error {
		err := p.add(ctx, ifname)
		if err == nil {
			return nil
		}
		p.repeated++
		return errors.Join(err, p.detach(ctx, p.now, ifname, quiet))
	}, quiet)
}

// detach repeats a DEL until it succeeds.
func (p *workload) detach(ctx context.Context, s *sandbox, ifname string, quiet bool) error {
	delete(s.results, ifname)
	return p.call(ctx, "DEL", s, ifname, quiet)
}

func (p *workload) callOf(command string, s *sandbox, ifname string) site.Call {
	call := p.run.Attach(command, s.pod, p.network, s.netns)
	call.IfName = ifname
	if command == "CHECK" {
		call.Config = p.run.lanWith(map[string]any{"prevResult": s.results[ifname]}).Conf()
	}
	return call
}

// call repeats a call until it succeeds.
func (p *workload) call(ctx context.Context, command string, s *sandbox, ifname string, quiet bool) error {
	return p.run.retry(ctx, func() error {
		_, err := p.run.CNI(ctx, s.node, p.callOf(command, s, ifname))
		if err != nil {
			p.repeated++
			err = fmt.Errorf("%s of %s: %w", command, s.netns, err)
		}
		return err
	}, quiet)
}

// retireSandbox switches the guest off, and makes the pod's sandbox a former one.
func (p *workload) retireSandbox(ctx context.Context) (*sandbox, error) {
	old := p.now
	p.now, p.former = nil, append(p.former, p.now)
	p.former = p.former[max(0, len(p.former)-4):]
	if old.guest == nil {
		return old, nil
	}
	return old, errors.Join(p.removeStation(ctx, old), old.guest.Stop(ctx), p.run.Lab.DelNetns(old.guest.Netns))
}

// takeDown deletes a sandbox's interfaces. netnsFirst says whether its network namespace goes before them.
func (p *workload) takeDown(ctx context.Context, old *sandbox, netnsFirst, quiet bool) error {
	if netnsFirst {
		if err := p.run.Lab.DelNetns(old.netns); err != nil {
			return err
		}
	}
	for ifname := range old.results {
		if err := p.detach(ctx, old, ifname, quiet); err != nil {
			return err
		}
	}
	if netnsFirst {
		return nil
	}
	return p.run.Lab.DelNetns(old.netns)
}

// delete deletes the pod. order says what goes first: the object, the network namespace, or the interfaces.
func (p *workload) delete(ctx context.Context, order int, quiet bool) error {
	old, err := p.retireSandbox(ctx)
	if err != nil {
		return err
	}
	if order == 0 {
		return errors.Join(p.remove(ctx), p.takeDown(ctx, old, false, quiet))
	}
	return errors.Join(p.takeDown(ctx, old, order == 1, quiet), p.remove(ctx))
}

// replace makes a new sandbox. If the pod moves, that is the sandbox of a new pod on the other node. The
// operation's order says whether the old sandbox's DELs come before or after that.
func (p *workload) replace(ctx context.Context, o chaos.Operation, quiet bool) error {
	old, err := p.retireSandbox(ctx)
	if err != nil {
		return err
	}
	if o.Order == 0 {
		if err := p.takeDown(ctx, old, false, quiet); err != nil {
			return err
		}
	}
	pod := old.pod
	if o.Kind == chaos.Move {
		if err := p.remove(ctx); err != nil {
			return err
		}
		if pod, err = p.put(ctx, o.Node); err != nil {
			return err
		}
	}
	if err := p.createSandbox(ctx, pod, o.Node, quiet); err != nil || o.Order == 0 {
		return err
	}
	return p.takeDown(ctx, old, o.Order == 1, quiet)
}

// boot restarts the guest with its current identity, and waits for its address unless that is static.
func (p *workload) boot(ctx context.Context) error {
	if p.adopts {
		return p.configureAddress(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, convergeTimeout)
	defer cancel()
	g := p.now.guest
	if err := g.Stop(ctx); err != nil {
		return err
	}
	g.ClientArgs = append(duidArgs(byte(p.number*chaos.Identities+p.identity)), "-t", "1000", "-T", "1")
	if err := g.Start(ctx); err != nil {
		return err
	}
	if err := p.replaceStation(ctx); err != nil {
		return err
	}
	p.now.bound++
	_, err := g.Await(ctx, "bound", p.now.bound)
	return err
}
