// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	types100 "github.com/containernetworking/cni/pkg/types/100"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// startTimeout limits the time until the demo has shown everything.
const startTimeout = 4 * time.Minute

// serve is the demo's process: it runs the site until it gets a signal.
func serve(f folder, bin string) (err error) {
	if err := lab.Isolate(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	fmt.Println("Starting OVN, two nodes and a DHCP server ...")
	dhcp := newServer(f)
	args, err := dhcp.args()
	if err != nil {
		return err
	}
	s, err := site.Start(starting, site.Options{Lab: lab.Options{Nodes: 2, Dir: f.run(), DNSMasqArgs: args}, Bin: bin})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	fmt.Println("Attaching the pods web and db to the network default/lan ...")
	guest, err := show(starting, s, dhcp)
	if err != nil {
		return err
	}
	if err := serveControl(f, &control{ctx: ctx, dhcp: s.Lab.DHCP, guest: guest}); err != nil {
		return err
	}
	fmt.Println(ready)
	<-ctx.Done()
	return nil
}

// attached is a pod of the demo.
type attached struct {
	name, address string
	result        *types100.Result
}

func (a attached) mac() string  { return a.result.Interfaces[1].Mac }
func (a attached) port() string { return "default.lan_default_" + a.name }

func show(ctx context.Context, s *site.Site, dhcp server) (*lab.Guest, error) {
	if err := s.PutNetwork(s.LAN()); err != nil {
		return nil, err
	}
	var pods []attached
	for i, name := range []string{"web", "db"} {
		object := s.Pod("default", name, i, "demo-"+name)
		object.Labels = map[string]string{"app": name}
		pod, err := attach(ctx, s, object, i)
		if err != nil {
			return nil, err
		}
		pods = append(pods, pod)
	}
	vm, guest, err := boot(ctx, s)
	if err != nil {
		return nil, err
	}
	if err := table(ctx, s, pods); err != nil {
		return nil, err
	}
	return guest, changes(ctx, s, dhcp, pods, vm, guest)
}

// attach makes a pod on the i-th node, with a network namespace of the same name, and attaches it.
func attach(ctx context.Context, s *site.Site, pod *corev1.Pod, i int) (attached, error) {
	name := pod.Name
	if err := s.PutPod(pod); err != nil {
		return attached{}, err
	}
	if _, err := s.Lab.AddNetns(name); err != nil {
		return attached{}, err
	}
	result, err := s.CNI(ctx, i, s.Attach("ADD", pod, s.LAN(), name))
	if err != nil {
		return attached{}, fmt.Errorf("CNI ADD of pod %s: %w", name, err)
	}
	return attached{name, result.IPs[0].Address.IP.String(), result}, nil
}

// table prints what the CNI result, the DHCP server and OVN say about each pod.
func table(ctx context.Context, s *site.Site, pods []attached) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	row := func(title string, cell func(i int, a attached) (string, error)) error {
		line := title
		for i, a := range pods {
			text, err := cell(i, a)
			if err != nil {
				return fmt.Errorf("%s of pod %s: %w", title, a.name, err)
			}
			line += "\t" + text
		}
		_, err := fmt.Fprintln(w, line)
		return err
	}
	other := func(i int) attached { return pods[(i+1)%len(pods)] }
	return errors.Join(
		row("\nPOD", func(_ int, a attached) (string, error) { return a.name, nil }),
		row("node", func(i int, _ attached) (string, error) { return s.Lab.Nodes[i].Name, nil }),
		row("MAC", func(_ int, a attached) (string, error) { return a.mac(), nil }),
		row("address", func(_ int, a attached) (string, error) { return a.result.IPs[0].Address.String(), nil }),
		row("lease until", func(_ int, a attached) (string, error) { return leaseUntil(s, a) }),
		row("LSP addresses", func(_ int, a attached) (string, error) { return pinned(ctx, s, a, "addresses") }),
		row("LSP port security", func(_ int, a attached) (string, error) { return pinned(ctx, s, a, "port_security") }),
		row("ping gateway", func(_ int, a attached) (string, error) { return ping(ctx, s, a, s.Lab.Phys.Gateway.String()) }),
		row("ping other pod", func(i int, a attached) (string, error) { return ping(ctx, s, a, other(i).address) }),
		w.Flush(),
	)
}

// leaseUntil returns when the pod's lease ends, according to the DHCP server's lease file.
func leaseUntil(s *site.Site, a attached) (string, error) {
	leases, err := s.Lab.DHCP.Leases()
	if err != nil {
		return "", err
	}
	for _, l := range leases {
		if l.MAC.String() == a.mac() && l.Addr.String() == a.address {
			return l.Expiry.Local().Format(time.DateTime), nil
		}
	}
	return "", fmt.Errorf("the DHCP server has no lease of %s for %s", a.address, a.mac())
}

// pinned waits until a column of the pod's logical port has its addresses.
func pinned(ctx context.Context, s *site.Site, a attached, column string) (string, error) {
	for {
		got, err := s.Lab.Nbctl(ctx, "--bare", "--columns="+column, "list", "Logical_Switch_Port", a.port())
		if err != nil {
			return "", err
		}
		if got = strings.TrimSpace(got); got == a.mac()+" "+a.address {
			return got, nil
		}
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("still %q", got)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func ping(ctx context.Context, s *site.Site, a attached, target string) (string, error) {
	return pingWithin(ctx, s, a, target, "5")
}

// pingWithin pings a target from a pod, once a second. One answer has to come within that many seconds.
func pingWithin(ctx context.Context, s *site.Site, a attached, target, seconds string) (string, error) {
	out, err := s.Lab.InNetns(ctx, a.name, "ping", "-c", "1", "-w", seconds, target).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("ping %s: %w: %s", target, err, out)
	}
	for line := range strings.Lines(string(out)) {
		if _, t, ok := strings.Cut(line, "time="); ok {
			return target + " " + strings.TrimSpace(t), nil
		}
	}
	return target, nil
}
