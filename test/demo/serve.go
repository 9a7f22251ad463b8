// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"text/tabwriter"
	"time"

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
	fmt.Println("Starting OVN, the ovn-dhcp-ipam controller, two nodes, and a simulated physical network with DHCP ...")
	args, err := serverArgs(f)
	if err != nil {
		return err
	}
	s, err := site.Start(starting, site.Options{Lab: lab.Options{Nodes: 2, Dir: f.run(), DNSMasqArgs: args}, Bin: bin})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	if err := os.Symlink(s.Lab.PhysNetns(), f.siteNetns()); err != nil {
		return err
	}
	guest, err := show(starting, s, f)
	if err != nil {
		return err
	}
	if err := serveControl(f, &control{ctx: ctx, dhcp: s.Lab.DHCP, guest: guest}, &podControl{ctx: ctx, site: s}); err != nil {
		return err
	}
	fmt.Println(ready)
	<-ctx.Done()
	return nil
}

// show plays the demo's scenes, and returns the emulated machine.
func show(ctx context.Context, s *site.Site, f folder) (*lab.Guest, error) {
	heading("1. Two pods get their addresses from the DHCP server")
	if err := s.PutNetwork(s.LAN()); err != nil {
		return nil, err
	}
	var pods []attached
	for i, name := range []string{"web", "db"} {
		object := s.Pod("default", name, i, "demo-"+name)
		object.Labels = map[string]string{"app": name}
		pod, err := attach(ctx, s, object, s.LAN(), i)
		if err != nil {
			return nil, err
		}
		pods = append(pods, pod)
	}
	vm, guest, err := addVM(ctx, s, "vm", s.LAN(), 0, s.Lab.AddMachine)
	if err != nil {
		return nil, err
	}
	if err := guest.Start(ctx); err != nil {
		return nil, err
	}
	web, db := pods[0], pods[1]
	for _, scene := range []func() error{
		func() error { return table(ctx, s, pods) },
		func() error { return showGuest(ctx, s, vm, guest) },
		func() error { return showPolicy(ctx, s, web, db) },
		func() error { return showAddressChange(ctx, s, f, web) },
		func() error { return showAnswerFromOVN(ctx, s) },
		func() error { return showLearnedAddress(ctx, s) },
	} {
		if err := scene(); err != nil {
			return nil, err
		}
	}
	return guest, nil
}

// heading begins a scene.
func heading(text string) { fmt.Printf("\n%s\n", text) }

// tell prints a line of a scene.
func tell(format string, args ...any) { fmt.Printf("   "+format+"\n", args...) }

// suggest prints commands that the user can type after the demo has shown everything.
func suggest(format string, args ...any) { tell("Try: "+format, args...) }

// table prints what the CNI result, the DHCP server and OVN say about each pod.
func table(ctx context.Context, s *site.Site, pods []attached) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	row := func(title string, cell func(i int, a attached) (string, error)) error {
		line := "   " + title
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
		row("pod", func(_ int, a attached) (string, error) { return a.name, nil }),
		row("node", func(i int, _ attached) (string, error) { return s.Lab.Nodes[i].Name, nil }),
		row("address in the pod", func(_ int, a attached) (string, error) { return a.result.IPs[0].Address.String(), nil }),
		row("lease on the server until", func(_ int, a attached) (string, error) { return leaseUntil(s, a) }),
		row("addresses of its OVN port", func(_ int, a attached) (string, error) { return pinned(ctx, s, a, "addresses") }),
		row("port security in OVN", func(_ int, a attached) (string, error) { return pinned(ctx, s, a, "port_security") }),
		row("ping to the other pod", func(i int, a attached) (string, error) {
			return ping(s.Lab.InNetns(ctx, a.name, "ping", "-c", "1", "-w", "5", other(i).address))
		}),
		row("ping from the physical network", func(_ int, a attached) (string, error) { return pingFromSite(ctx, s, a) }),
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
