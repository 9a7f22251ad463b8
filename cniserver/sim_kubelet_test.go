// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file plays the kubelet and the container runtime in a cluster whose pods get the real ADD and DEL.

// kubeletPause is the time after which the kubelet repeats a failed call.
const kubeletPause = 10 * time.Second

// runningADDs are the ADDs of one daemon.
type runningADDs struct {
	ctx    context.Context
	cancel context.CancelFunc
	sync.WaitGroup
}

// acceptADDs must be called after each start of a node's daemon.
func (n *clusterNode) acceptADDs() {
	n.adds = &runningADDs{}
	n.adds.ctx, n.adds.cancel = context.WithCancel(n.daemon.newContext(n.t.Context()))
	n.t.Cleanup(n.adds.end)
}

func (r *runningADDs) end() {
	r.cancel()
	r.Wait()
}

// selectNetwork makes a pod ask for the cluster's network, and for a MAC address unless that is nil.
func selectNetwork(pod *corev1.Pod, mac net.HardwareAddr) {
	request := ""
	if mac != nil {
		request = fmt.Sprintf(`,"mac":%q`, mac)
	}
	pod.Annotations[podnet.SelectionAnnotation] = `[{"name":"lan","interface":"net1"` + request + `}]`
}

// keepAdding repeats the ADD of a pod until it succeeds, and then calls done with the address in its result.
func (w *cluster) keepAdding(l *launcher, done func(netip.Addr)) {
	w.addOnce(l, func(addr netip.Addr, err error) {
		if err != nil {
			w.after(kubeletPause, func() { w.keepAdding(l, done) })
			return
		}
		done(addr)
	})
}

// addOnce begins an ADD in a new sandbox. A DEL follows if that fails. advance calls done.
func (w *cluster) addOnce(l *launcher, done func(netip.Addr, error)) {
	n := l.node
	if n.isDown {
		done(netip.Addr{}, fmt.Errorf("the daemon of %s doesn't answer", n.nodeName))
		return
	}
	s := w.newSandbox(l)
	d, ctx := n.daemon, n.adds.ctx
	n.adds.Go(func() {
		var addr netip.Addr
		err := d.attacher.Add(ctx, s.call, func(result json.RawMessage) error {
			var parsed struct {
				IPs []struct{ Address netip.Prefix }
			}
			err := json.Unmarshal(result, &parsed)
			if len(parsed.IPs) > 0 {
				addr = parsed.IPs[0].Address.Addr()
			}
			return err
		})
		n.log.Info("ADD", "pod", l.name, "addr", addr, "err", err)
		if err != nil {
			err = errors.Join(err, d.attacher.Del(ctx, s.call))
		}
		w.returned <- func() {
			if err == nil {
				l.sandbox, l.port, l.key = s, s.veth.Load().port, s.call.Key()
			}
			done(addr, err)
		}
		w.wake()
	})
}

func (w *cluster) newSandbox(l *launcher) *sandbox {
	l.sandboxes++
	id := fmt.Sprintf("%s-%d", l.name, l.sandboxes)
	netns := filepath.Join(l.node.stateDir, "netns-"+id) // The keeper of leases tells namespaces apart by their inodes.
	w.must(os.WriteFile(netns, nil, 0o600))
	call, err := cnicall.Parse(wire.Request{Config: []byte(w.nad), Env: map[string]string{
		"CNI_COMMAND": "ADD", "CNI_CONTAINERID": id, "CNI_NETNS": netns, "CNI_IFNAME": "net1", "CNI_ARGS": "K8S_POD_NAMESPACE=ns;K8S_POD_NAME=" + l.name,
	}})
	w.must(err)
	s := &sandbox{call: call, node: l.node.node, guard: w.guardOf(l), changed: w.wake}
	l.node.datapath.sandboxes.Store(netns, s)
	return s
}

// del runs the DEL of a pod whose ADD has succeeded. Its daemon must run.
func (w *cluster) del(l *launcher) {
	w.must(l.node.daemon.attacher.Del(l.node.adds.ctx, l.sandbox.call))
}
