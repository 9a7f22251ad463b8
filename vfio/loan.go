// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vfio

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"
)

// loan is the exclusive right to work on one device, for the time of one hand-off.
type loan struct {
	*Handoffs
	pci     string
	unlock  func()
	keepMAC bool
	// pending gets the result of a call that exceeded its time when it returns from the
	// kernel; nil if there is none.
	pending <-chan error
}

// errPending says that the kernel is still working on an earlier change.
var errPending = errors.New("the kernel is still changing its driver; the device goes back to vfio-pci after that")

// begin waits until no other hand-off of the device is under way, undoes one that was cut off, and starts one.
func (h *Handoffs) begin(ctx context.Context, pci string) (*loan, error) {
	if err := checkAddress(pci); err != nil {
		return nil, err
	}
	unlock, err := h.onLoan.Lock(ctx, pci, nil)
	if err != nil {
		return nil, fmt.Errorf("wait for its hand-off to end: %w", err)
	}
	l := &loan{Handoffs: h, pci: pci, unlock: unlock}
	if err := l.giveBack(); err != nil {
		l.end()
		return nil, fmt.Errorf("undo an earlier hand-off: %w", err)
	}
	return l, nil
}

// end lets the next hand-off begin: at once, or when the kernel has ended a pending
// change and the device is given back.
func (l *loan) end() {
	if l.pending == nil {
		l.unlock()
		return
	}
	go func() {
		defer l.unlock()
		for l.pending != nil {
			<-l.pending
			l.pending, l.keepMAC = nil, false
			if err := l.giveBack(); err != nil {
				l.cfg.Log.Error("can't give a PCI device back to vfio-pci", "pci", l.pci, "err", err)
			} else {
				l.cfg.Log.Info("PCI device is back on vfio-pci", "pci", l.pci)
			}
		}
	}()
}

// check returns the record for a loan of the device. It makes all checks that are
// possible without touching the device.
func (l *loan) check(mac net.HardwareAddr) (record, error) {
	d, err := l.atHand()
	if err != nil {
		return record{}, err
	}
	driver, err := l.nicDriver(d)
	if err != nil {
		return record{}, err
	}
	former, err := l.cfg.Netlink.VFMAC(d.PFNetdev, d.VFIndex)
	if err != nil {
		return record{}, err
	}
	return record{Driver: driver, MAC: mac.String(), FormerMAC: former.String()}, nil
}

// atHand returns the device if it can be borrowed. It does not check the NIC driver.
func (l *loan) atHand() (Device, error) {
	d, err := l.device(l.pci)
	if err == nil {
		err = checkBorrowable(d)
	}
	if err == nil {
		err = l.checkUnused(d)
	}
	return d, err
}

// checkBorrowable returns why a device can't be borrowed, by what sysfs says of it.
func checkBorrowable(d Device) error {
	if err := checkVF(d); err != nil {
		return err
	}
	switch {
	case d.IOMMUGroup == "":
		return errors.New("it has no IOMMU group")
	case d.Driver == "":
		return fmt.Errorf("it has no driver, but needs %s", DriverVFIO)
	case d.Driver != DriverVFIO:
		return fmt.Errorf("its driver is %s, not %s", d.Driver, DriverVFIO)
	}
	return nil
}

func checkMAC(mac net.HardwareAddr) error {
	if len(mac) != 6 || mac[0]&1 != 0 || mac.String() == "00:00:00:00:00:00" {
		return fmt.Errorf("%q is not a unicast MAC address", mac)
	}
	return nil
}

// take records the loan, binds the NIC driver and brings the interface up. It returns
// the interface's name.
func (l *loan) take(ctx context.Context, r record) (netdev string, err error) {
	if err := l.step(stepOpen, func() error { return l.journal.Put(l.pci, r) }); err != nil {
		return "", err
	}
	err = l.run(r, func(s state) (step, error) {
		if err := context.Cause(ctx); err != nil {
			return done, err
		}
		return nextToTake(s, r)
	})
	if err != nil {
		return "", err
	}
	err = l.step(stepNetdev, func() (err error) {
		netdev, err = l.bringUp(ctx, r)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("%s: %w", stepNetdev, err)
	}
	return netdev, nil
}

// giveBack returns the device to vfio-pci and closes its record. Without a record there is
// nothing to do. It ignores the caller's context; each change has its own time limit.
func (l *loan) giveBack() error {
	r, ok := l.journal.Get(l.pci)
	if !ok {
		return nil
	}
	if err := l.run(r, func(s state) (step, error) { return nextToReturn(s, r) }); err != nil {
		return err
	}
	// A driver may refuse the former address. That is an error, but must not keep the
	// hand-off open for ever, since the device itself is back.
	var err error
	if !l.keepMAC {
		err = l.resetMAC(r)
	}
	return errors.Join(err, l.step(stepClose, func() error { return l.journal.Delete(l.pci) }))
}

// resetMAC sets the VF's former MAC address again, if the VF has the hand-off's.
func (l *loan) resetMAC(r record) error {
	s, d, err := l.look()
	if err != nil || s.MAC != r.MAC || r.FormerMAC == r.MAC {
		return err
	}
	return l.do(stepResetMAC, d, r)
}

// run takes the steps that decide returns until there is none. If the same step comes
// twice in a row, it had no effect, and run fails: the kernel reports success even for
// a probe that failed.
func (l *loan) run(r record, decide func(state) (step, error)) error {
	for last := done; ; {
		s, d, err := l.look()
		if err != nil {
			return err
		}
		next, err := decide(s)
		if err != nil || next == done {
			return err
		}
		if next == last {
			// Remedy: Run `dmesg` on the node.
			return fmt.Errorf("%s: it had no effect; the kernel log may say why", next)
		}
		if err := l.do(next, d, r); err != nil {
			return err
		}
		last = next
	}
}

// look reads the state of the device. That can block: reading driver_override takes the
// device's lock, which a change of its driver may hold.
func (l *loan) look() (state, Device, error) {
	var s state
	var d Device
	err := l.within(func() (err error) {
		s, d, err = l.observe()
		return err
	})
	if err != nil {
		return state{}, Device{}, err // the call may go on, and still write to s and d
	}
	return s, d, nil
}

// observe ignores errors of what a return doesn't need: the device must get back to
// vfio-pci even if its MAC address can't be read.
func (l *loan) observe() (s state, d Device, err error) {
	override, err := l.override(l.pci)
	if errors.Is(err, fs.ErrNotExist) {
		_, err := os.Stat(l.devicePath("")) // without sysfs no device can be seen
		return s, d, err
	}
	s.Present, s.Override = true, override
	if err := errors.Join(err, readLink(filepath.Join(l.devicePath(l.pci), "driver"), &s.Driver)); err != nil {
		return s, d, err
	}
	if d, err = l.device(l.pci); err == nil && d.PFNetdev != "" {
		if mac, err := l.cfg.Netlink.VFMAC(d.PFNetdev, d.VFIndex); err == nil {
			s.MAC = mac.String()
		}
	}
	return s, d, nil
}

func (l *loan) do(s step, d Device, r record) error {
	err := l.step(s, func() error {
		return l.within(func() error { return l.change(s, d, r) })
	})
	if err != nil {
		return fmt.Errorf("%s: %w", s, err)
	}
	return nil
}

func (l *loan) change(s step, d Device, r record) error {
	override := filepath.Join(l.devicePath(l.pci), "driver_override")
	unbind := func(driver string) error { return l.write(filepath.Join(l.driverPath(driver), "unbind"), l.pci) }
	switch s {
	case stepSetMAC:
		return l.setMAC(d, r.MAC)
	case stepResetMAC:
		return l.setMAC(d, r.FormerMAC)
	case stepRelease:
		return unbind(DriverVFIO)
	case stepUnbind:
		return unbind(r.Driver)
	case stepOverride:
		return l.write(override, r.Driver+"\n")
	case stepPin:
		return l.write(override, DriverVFIO+"\n")
	case stepBind, stepReturn:
		return l.write(filepath.Join(l.cfg.Sysfs, "bus/pci/drivers_probe"), l.pci)
	}
	return errors.New("no such step")
}

func (l *loan) setMAC(d Device, mac string) error {
	hw, err := net.ParseMAC(mac)
	if err != nil {
		return err
	}
	return l.cfg.Netlink.SetVFMAC(d.PFNetdev, d.VFIndex, hw)
}

// bringUp waits for the interface that the NIC driver makes, and sets it up. udev may
// rename it at any time, so bringUp repeats that until the name stays the same.
func (l *loan) bringUp(ctx context.Context, r record) (netdev string, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, l.cfg.Timeout, fmt.Errorf("not up within %v", l.cfg.Timeout))
	defer cancel()
	for {
		var d Device
		look := func() (err error) {
			if d, err = l.device(l.pci); err == nil && d.Netdev == "" {
				err = fmt.Errorf("driver %s has created no interface", r.Driver)
			}
			return err
		}
		if err := poll(ctx, look); err != nil {
			return "", err
		}
		if d.Netdev == netdev {
			return netdev, err
		}
		netdev, err = d.Netdev, l.setUp(ctx, d, r)
	}
}

func (l *loan) setUp(ctx context.Context, d Device, r record) error {
	var mac string
	if err := readFile(filepath.Join(l.devicePath(l.pci), "net", d.Netdev, "address"), &mac); err != nil {
		return err
	}
	if mac != r.MAC {
		return fmt.Errorf("interface %s has MAC address %s, not %s as set through %s", d.Netdev, mac, r.MAC, d.PFNetdev)
	}
	// With the host's IPv6, a network of virtual machines could give the host an address and routes.
	err := l.write(filepath.Join(l.cfg.Proc, "sys/net/ipv6/conf", d.Netdev, "disable_ipv6"), "1")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return l.cfg.Netlink.SetUp(ctx, d.Netdev)
}

// within makes a call that may block in the kernel. A call that exceeds its time goes
// on as l.pending, and no other call is made before it ends.
func (l *loan) within(call func() error) error {
	if l.pending != nil {
		return errPending
	}
	ended := make(chan error, 1)
	go func() { ended <- call() }()
	select {
	case err := <-ended:
		return err
	case <-time.After(l.cfg.Timeout):
		l.pending = ended
		return fmt.Errorf("timed out after %v: %w", l.cfg.Timeout, errPending)
	}
}
