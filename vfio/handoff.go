// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vfio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
)

// DriverVFIO is the driver that a device belongs to before and after a hand-off.
const DriverVFIO = "vfio-pci"

// defaultTimeout is the time for one change of driver if Config doesn't set it.
const defaultTimeout = 10 * time.Second

// Config is what Handoffs need. Dir and Log are required.
type Config struct {
	// Sysfs and Proc are the mount points of these filesystems; "/sys" and "/proc" if
	// empty. Sysfs must have been mounted in the daemon's network namespace, since it shows
	// the interfaces of that one. Proc must be writable and show the processes of the whole
	// node. If it doesn't show them, no device is lent, since it might be in use.
	Sysfs, Proc string
	// Modules is the folder with the running kernel's modules.alias;
	// "/lib/modules/RELEASE" if empty.
	Modules string
	// Dir is the journal: one record for each hand-off that is not over. Only one
	// Handoffs may use it at a time.
	Dir string
	// Netlink makes the changes that need netlink; nil stands for Kernel.
	Netlink Netlink
	// Timeout is how long a driver may take to release a device, to bind it, and again to bring
	// its interface up; 10 s if 0.
	Timeout time.Duration
	// Step, if set, is called right before and after each step, with "before STEP" and
	// "after STEP" (see Steps). If it returns an error, the step fails. Tests use it to
	// see what a crash leaves behind.
	Step func(moment string) error
	// Metrics is where metrics are registered; nil for nowhere.
	Metrics prometheus.Registerer
	Log     *slog.Logger
}

// Handoffs lends the devices of a node. It is safe for concurrent use.
type Handoffs struct {
	cfg     Config
	journal *store.Store[record]
	write   func(path, value string) error
	onLoan  keylock.Locks // by PCI address
	took    *prometheus.HistogramVec
}

// New reads the journal, and makes its folder if necessary. Hand-offs that were cut off stay as
// they are until Recover, or until the next Borrow, Assign or Device of their device.
func New(cfg Config) (*Handoffs, error) {
	if cfg.Dir == "" || cfg.Log == nil {
		return nil, errors.New("VFIO hand-off: Dir and Log must be set")
	}
	if cfg.Timeout < 0 {
		return nil, fmt.Errorf("VFIO hand-off: Timeout %v can't be negative", cfg.Timeout)
	}
	if err := cfg.complete(); err != nil {
		return nil, fmt.Errorf("VFIO hand-off: %w", err)
	}
	journal, err := store.Open[record](cfg.Dir, cfg.Log)
	if err != nil {
		return nil, fmt.Errorf("VFIO hand-off: %w", err)
	}
	h := &Handoffs{cfg: cfg, journal: journal, write: writeFile, took: prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "ovn_dhcp_ipam_vfio_handoff_duration_seconds",
		Help:    "Time to switch an SR-IOV virtual function from or to the driver vfio-pci, by result: success or error.",
		Buckets: prometheus.ExponentialBuckets(0.1, 2, 9),
	}, []string{"result"})}
	return h, metrics.Register(cfg.Metrics, h.took)
}

// complete sets empty fields to their defaults.
func (c *Config) complete() error {
	c.Sysfs, c.Proc = cmp.Or(c.Sysfs, "/sys"), cmp.Or(c.Proc, "/proc")
	c.Timeout = cmp.Or(c.Timeout, defaultTimeout)
	if c.Netlink == nil {
		c.Netlink = Kernel{}
	}
	if c.Step == nil {
		c.Step = func(string) error { return nil }
	}
	if c.Modules == "" {
		var release string
		if err := readFile("/proc/sys/kernel/osrelease", &release); err != nil {
			return err
		}
		c.Modules = "/lib/modules/" + release
	}
	return nil
}

// Borrow takes a virtual function from vfio-pci, binds the NIC driver that fits, brings
// the interface up, and calls use with the interface's name. The interface is in the
// daemon's network namespace. The host has no address on it and answers nothing there.
// Borrow then always gives the device back to vfio-pci and pins it there by
// driver_override, even if ctx has ended, or if use fails or panics.
//
// Borrow first sets the device's MAC address through its physical function. If Borrow
// succeeds, the address stays, for the guest. If it fails, the former address is set
// again. A device has one hand-off at a time; Borrow waits for its turn until ctx ends.
//
// The error is that of use, if use failed, joined with any error in giving the device
// back. Borrow checks the device before it touches anything. It refuses one that is not
// a virtual function of a present physical function, has no IOMMU group, is not bound
// to vfio-pci, is open in a process, or whose NIC driver is not known or not loaded.
//
// An unbind doesn't end while a process has the device open, and can't be cancelled. If it
// exceeds Timeout, Borrow fails, but the unbind goes on in the kernel. The hand-off
// stays in the journal, and other calls for the device wait, until the kernel is done and
// the device is given back. No other work outlives its call. Until it ends, the process
// can't end either, not even by SIGKILL, and keeps its files and their locks.
func (h *Handoffs) Borrow(ctx context.Context, pci string, mac net.HardwareAddr, use func(ctx context.Context, netdev string) error) (err error) {
	defer func(began time.Time) {
		result := "success"
		if err != nil {
			result = "error"
		}
		h.took.WithLabelValues(result).Observe(time.Since(began).Seconds())
	}(time.Now())
	if err := checkMAC(mac); err != nil {
		return fmt.Errorf("borrow PCI device %q: %w", pci, err)
	}
	l, err := h.begin(ctx, pci)
	if err != nil {
		return fmt.Errorf("borrow PCI device %q: %w", pci, err)
	}
	defer l.end()
	r, err := l.check(mac)
	if err != nil {
		return fmt.Errorf("borrow PCI device %q: %w", pci, err)
	}
	defer func() {
		if l.pending != nil {
			return // err says so already; end gives the device back
		}
		if back := l.giveBack(); back != nil {
			err = errors.Join(err, fmt.Errorf("give PCI device %q back to %s: %w", pci, DriverVFIO, back))
		}
	}()
	netdev, err := l.take(ctx, r)
	if err != nil {
		return fmt.Errorf("borrow PCI device %q: %w", pci, err)
	}
	err = h.step(stepUse, func() error { return use(ctx, netdev) })
	l.keepMAC = err == nil
	return err
}

// Assign leaves a device as a successful Borrow does, without borrowing it: with the
// MAC address, and pinned to vfio-pci. Like Borrow, it checks the device before it
// touches anything, but the NIC driver doesn't matter.
func (h *Handoffs) Assign(ctx context.Context, pci string, mac net.HardwareAddr) (err error) {
	defer explain(&err, "assign PCI device", pci)
	if err := checkMAC(mac); err != nil {
		return err
	}
	l, err := h.begin(ctx, pci)
	if err != nil {
		return err
	}
	defer l.end()
	d, err := l.atHand()
	if err == nil {
		err = l.do(stepSetMAC, d, record{MAC: mac.String()})
	}
	if err == nil {
		err = l.do(stepPin, d, record{})
	}
	return err
}

// Recover undoes every hand-off that was cut off: it gives the devices back to vfio-pci,
// pinned, and with their former MAC address. The daemon calls it when it starts. It may be
// called at any time, and leaves devices that are on loan to their Borrow. If a device
// fails, Recover goes on with the others, and the hand-off stays in the journal for the
// next call. For a device that no longer exists there is nothing to do.
func (h *Handoffs) Recover(ctx context.Context) error {
	var errs []error
	for pci := range h.journal.All() {
		if err := ctx.Err(); err != nil {
			return errors.Join(append(errs, err)...)
		}
		unlock, ok := h.onLoan.TryLock(pci)
		if !ok {
			continue // it is on loan
		}
		l := &loan{Handoffs: h, pci: pci, unlock: unlock}
		err := checkAddress(pci) // it comes from a file's name
		if err == nil {
			err = l.giveBack()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("PCI device %q: undo an interrupted hand-off: %w", pci, err))
		}
		l.end()
	}
	return errors.Join(errs...)
}

// SyncLater syncs changes of the journal to disk until ctx ends, about a second after each.
func (h *Handoffs) SyncLater(ctx context.Context) error { return h.journal.SyncLater(ctx) }

func (h *Handoffs) step(s step, do func() error) error {
	if err := h.cfg.Step("before " + string(s)); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	return h.cfg.Step("after " + string(s))
}
