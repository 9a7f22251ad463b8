// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vswitch

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
)

// CheckPort returns an error about the first difference between an attachment's OVS port and its stored record or its lease.
func (v *Switch) CheckPort(ctx context.Context, a state.Attachment, lease dhcp.Lease) error {
	s, err := v.session(ctx)
	if err != nil {
		return err
	}
	port := "port " + a.HostIfName + " of " + integrationBridge
	iface := findInterface(s, a.HostIfName)
	if iface == nil {
		return cnierr.Expect(port, "one")
	}
	if iface.Error != nil && *iface.Error != "" {
		return cnierr.Expect(port, "no error", *iface.Error)
	}
	want := portExternalIDs(a)
	if !a.IsVM() {
		want[idAddresses] = a.FormatAddrs(lease.Addr)
	}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		found, ok := iface.ExternalIDs[key]
		if !ok {
			found = cnierr.None
		}
		err = cmp.Or(err, cnierr.Expect("external_ids:"+key+" of "+port, want[key], found))
	}
	return err
}

// CheckInstalled returns an error unless ovn-controller has installed an attachment's port.
func (v *Switch) CheckInstalled(ctx context.Context, a state.Attachment) error {
	s, err := v.session(ctx)
	if err != nil {
		return err
	}
	found := ""
	if iface := findInterface(s, a.HostIfName); iface != nil {
		found = iface.ExternalIDs[idInstalled]
	}
	return cnierr.Expect("external_ids:"+idInstalled+" of port "+a.HostIfName+" of "+integrationBridge, "true", found)
}

// Ping returns an error if there is no integration bridge, or if ovs-vswitchd doesn't send its hello to an OpenFlow
// client. The database alone doesn't show whether ovs-vswitchd runs. If the database is reached over the network, only
// the bridge can be checked.
func (v *Switch) Ping(ctx context.Context) error {
	if _, err := v.IsUserspace(ctx); err != nil {
		return err
	}
	database, ok := strings.CutPrefix(v.cfg.Endpoint, "unix:")
	if !ok {
		return nil
	}
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", filepath.Join(filepath.Dir(database), integrationBridge+".mgmt"))
	if err == nil {
		deadline, _ := ctx.Deadline()
		err = conn.SetDeadline(deadline)
		if err == nil {
			err = exchangeHellos(conn)
		}
		err = errors.Join(err, conn.Close())
	}
	if err != nil {
		return fmt.Errorf("ovs-vswitchd does not answer: %w", err)
	}
	return nil
}

// exchangeHellos completes OpenFlow's handshake. ovs-vswitchd logs a warning for each client that leaves before that.
func exchangeHellos(conn io.ReadWriter) error {
	if _, err := conn.Write(openFlowMessage(openFlowHello, nil)); err != nil {
		return err
	}
	header := make([]byte, openFlowHeaderLen)
	if _, err := io.ReadFull(conn, header); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint16(header[2:]))-openFlowHeaderLen)
	return err
}
