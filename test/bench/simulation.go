// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
)

// simulation is a controller between a population and OVN's databases, without ovn-northd.
type simulation struct {
	*population
	lab     *lab.Lab
	watch   *portWatch
	program string
	args    []string
	running *process // nil while the controller is stopped
	changes int      // of addresses so far
}

// withPopulation calls measure with a population in a control plane of its own.
func withPopulation(ctx context.Context, nodes, networks int, like *corev1.Pod, measure func(*population) error) (err error) {
	progress("starting etcd and kube-apiserver, with %d nodes and %d networks", nodes, networks)
	plane, err := kube.Start(ctx, kube.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, plane.Stop()) }()
	if err := plane.InstallCRDs(ctx); err != nil {
		return err
	}
	p, err := populate(ctx, plane, nodes, networks, like)
	if err != nil {
		return err
	}
	return measure(p)
}

// simulate starts the databases and calls measure, which starts the controller. args are further flags of that.
func (b *bench) simulate(ctx context.Context, p *population, southbound bool, args []string, measure func(*simulation) error) (err error) {
	kubeconfig, err := p.plane.Kubeconfig("bench", "system:masters")
	if err != nil {
		return err
	}
	l, err := lab.Start(ctx, lab.Options{NBOnly: true, BareSB: southbound})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Stop()) }()
	watch, err := watchPorts(l.NB)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, watch.close()) }()
	common := []string{"controller", "--nb", l.NB, "--sb", l.SB, "--kubeconfig", kubeconfig, "--socket", "", "--leader-elect-resource-namespace", namespace}
	s := &simulation{population: p, lab: l, watch: watch, program: b.program("ovn-dhcp-ipam"), args: slices.Concat(common, args)}
	defer func() { err = errors.Join(err, s.stop()) }()
	return measure(s)
}

func (s *simulation) start() (err error) {
	s.running, err = start(shipped.Command(context.Background(), s.program, s.args...), filepath.Join(s.lab.Dir, "controller.log"))
	return err
}

func (s *simulation) stop() error {
	running := s.running
	if running == nil {
		return nil
	}
	s.running = nil
	return running.stop()
}

// await returns when the port of the i-th pod was seen as ready wants it.
func (s *simulation) await(ctx context.Context, i int, ready func(logicalPort) bool) (time.Time, error) {
	ctx, end := s.running.Guard(ctx)
	defer end()
	seen, err := s.watch.ports.await(ctx, s.port(i), ready)
	return seen.at, err
}

// awaitAll returns when all attached pods have their ports.
func (s *simulation) awaitAll(ctx context.Context) error {
	for i := range s.attached {
		if _, err := s.await(ctx, i, logicalPort.exists); err != nil {
			return err
		}
	}
	return nil
}

// change gives the first pod an address that it has not had.
func (s *simulation) change(ctx context.Context) (attachment, error) {
	s.changes++
	a := attachmentOf(0)
	a.addr = fmt.Sprintf("10.200.%d.%d", s.changes/250, s.changes%250+2) // a layer3 network's router has the first
	return a, s.readdress(ctx, 0, a)
}

// startup is what a start of the controller has cost.
type startup struct {
	took, cpu time.Duration
	// peak is the most memory that it has had, in MiB. own is that without the pages of the program, which
	// the kernel can drop, and shares with the node daemon.
	peak, own float64
}

// restart starts the controller anew while the first pod's port is out of date. The start is over when that is put
// right, since the first pass looks at everything before it writes.
func (s *simulation) restart(ctx context.Context) (startup, error) {
	if err := s.stop(); err != nil {
		return startup{}, err
	}
	a, err := s.change(ctx)
	if err != nil {
		return startup{}, err
	}
	began := time.Now()
	if err := s.start(); err != nil {
		return startup{}, err
	}
	ended, err := s.await(ctx, 0, a.pinned)
	if err != nil {
		return startup{}, err
	}
	// Whatever the start has left to do comes before these changes.
	if _, _, err := s.oneChange(ctx, 2); err != nil {
		return startup{}, err
	}
	cost, err := s.spent()
	cost.took = ended.Sub(began)
	return cost, err
}

// spent returns what the controller has used since its start.
func (s *simulation) spent() (startup, error) {
	pid := strconv.Itoa(s.running.Cmd.Process.Pid)
	peak, peakErr := memory(pid, "VmHWM:")
	program, programErr := memory(pid, "RssFile:")
	cpu, cpuErr := s.running.cpu()
	return startup{cpu: cpu, peak: float64(peak) / 1024, own: float64(peak-program) / 1024}, errors.Join(peakErr, programErr, cpuErr)
}

// restarts returns the median of each figure of several restarts. It calls between, unless that is nil, before each.
func (s *simulation) restarts(ctx context.Context, n int, between func() error) (startup, error) {
	var took, cpu times.Times
	var peak, own []float64
	for range n {
		if between != nil {
			if err := between(); err != nil {
				return startup{}, err
			}
		}
		cost, err := s.restart(ctx)
		if err != nil {
			return startup{}, err
		}
		took = append(took, cost.took)
		cpu = append(cpu, cost.cpu)
		peak = append(peak, cost.peak)
		own = append(own, cost.own)
	}
	return startup{took.Median(), cpu.Median(), median(peak), median(own)}, nil
}

// oneChange changes an address n times. It returns how long each change took from the request to the
// port, and the controller's processor time for one.
func (s *simulation) oneChange(ctx context.Context, n int) (took times.Times, cpu time.Duration, err error) {
	before, err := s.running.cpu()
	if err != nil {
		return nil, 0, err
	}
	for range n {
		began := time.Now()
		a, err := s.change(ctx)
		if err != nil {
			return nil, 0, err
		}
		ended, err := s.await(ctx, 0, a.pinned)
		if err != nil {
			return nil, 0, err
		}
		took = append(took, ended.Sub(began))
	}
	after, err := s.running.cpu()
	return took, (after - before) / time.Duration(n), err
}

// read returns how long it takes to read the pods, and the names and addresses of the ports. The controller has to
// read more than that.
func (s *simulation) read(ctx context.Context) (time.Duration, error) {
	config := rest.CopyConfig(s.plane.Admin)
	config.ContentType = runtime.ContentTypeProtobuf
	config.DisableCompression = true
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	if _, err := client.CoreV1().Pods("").List(ctx, metav1.ListOptions{ResourceVersion: "0"}); err != nil {
		return 0, err
	}
	watch, err := watchPorts(s.lab.NB)
	if err != nil {
		return 0, err
	}
	return time.Since(began), watch.close()
}
