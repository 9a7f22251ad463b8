// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/source/directory"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// adoptionDirectory returns a directory with the records of some VMs. Only shop/web has a pod that has not ended.
// The record of shop/gone says that it runs, as it does while the controller is down.
func adoptionDirectory(t *testing.T) string {
	t.Helper()
	launcher := func(vm, mac, addr, phase string) string {
		entry := fmt.Sprintf(`{"shop/lan":{"mac_address":%q,"ipam_mode":"dhcp","adoption":{"granted":[{"address":"%s/24"}]}}}`, mac, addr)
		return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {namespace: shop, name: launcher-%s, uid: %[1]s, labels: {vm.kubevirt.io/name: %[1]s}, annotations: {%s: %q}}, status: {phase: %s}}",
			vm, podnet.Annotation, entry, phase)
	}
	path := writeObjects(t, map[string]string{
		"web.yaml": launcher("web", "00:50:56:00:00:01", "10.1.192.9", "Running"),
		"db.yaml":  launcher("db", "00:50:56:00:00:02", "10.1.192.20", "Succeeded"),
	})
	from, err := openDirectory(path)
	if err != nil {
		t.Fatal(err)
	}
	later := time.Now().Add(30*24*time.Hour - time.Hour)
	for _, r := range []struct {
		network, addr, namespace, vm string
		mac                          int
		expires                      time.Time
	}{
		{"shop", "10.1.192.9", "shop", "web", 1, time.Time{}},
		{"shop", "10.1.192.20", "shop", "db", 2, later},
		{"shop", "2001:db8::20", "shop", "db", 2, later},
		{"shop", "10.1.192.21", "shop", "gone", 3, time.Time{}},
		{"cluster_udn_servers", "10.1.192.20", "default", "old\x1b[2J", 4, time.Now()},
	} {
		holder := adopted.Holder{Network: r.network, Namespace: r.namespace, MAC: fmt.Sprintf("00:50:56:00:00:%02d", r.mac)}
		record := adopted.Record{Holder: holder, Addr: netip.MustParseAddr(r.addr), VM: r.vm, Expires: r.expires}
		if err := from.(directory.User).CreateAdoption(t.Context(), record.Lease()); err != nil {
			t.Fatal(err)
		}
	}
	return path
}

func runOnDirectory(t *testing.T, name, dir, line string) (string, error) {
	t.Helper()
	return printed(t, func() error {
		return Run(t.Context(), name, append([]string{"--objects", dir}, strings.Split(line, " ")...))
	})
}

// listAdopted returns the VM and the address of each item that adopted lists.
func listAdopted(t *testing.T, dir, flags string) string {
	t.Helper()
	out, err := runOnDirectory(t, Plugin, dir, "adopted -ojson "+flags)
	var list struct{ Items []adoptedAddress }
	if err != nil || json.Unmarshal([]byte(out), &list) != nil || list.Items == nil {
		t.Fatalf("adopted %s: %v:\n%s", flags, err, out)
	}
	var items []string
	for _, a := range list.Items {
		items = append(items, fmt.Sprintf("%.3s=%s", a.VM, a.Address))
	}
	return strings.Join(items, " ")
}

const allAdopted = "old=10.1.192.20 web=10.1.192.9 db=10.1.192.20 gon=10.1.192.21 db=2001:db8::20"

func TestAdopted(t *testing.T) {
	dir := adoptionDirectory(t)
	const table = `NETWORK               ADDRESS        NAMESPACE   VM        MAC                 STATE     EXPIRES
cluster_udn_servers   10.1.192.20    default     old [2J   00:50:56:00:00:04   expired   -
shop                  10.1.192.9     shop        web       00:50:56:00:00:01   running   -
shop                  10.1.192.20    shop        db        00:50:56:00:00:02   stopped   29d
shop                  10.1.192.21    shop        gone      00:50:56:00:00:03   running   -
shop                  2001:db8::20   shop        db        00:50:56:00:00:02   stopped   29d
`
	if out, err := runOnDirectory(t, Program, dir, "adopted"); err != nil || out != table {
		t.Errorf("got %v and\n%swant\n%s", err, out, table)
	}
	for flags, want := range map[string]string{
		"-n default -A":      allAdopted,
		"-n default":         "old=10.1.192.20",
		"-n other":           "",
		"--network servers":  "old=10.1.192.20",
		"--network shop/lan": strings.TrimPrefix(allAdopted, "old=10.1.192.20 "),
	} {
		if got := listAdopted(t, dir, flags); got != want {
			t.Errorf("%s: got %q, want %q", flags, got, want)
		}
	}
	for line, want := range map[string]string{
		"adopted --network severs":          "No adopted addresses found on network severs; omit --network to list those of all networks.\n",
		"adopted --network shop -n default": "No adopted addresses found in namespace default on network shop; -A lists those of all namespaces.\n",
	} {
		if out, err := runOnDirectory(t, Plugin, dir, line); err != nil || out != want {
			t.Errorf("%s: got %q, %v, want %q", line, out, err, want)
		}
	}
	if _, err := runOnDirectory(t, Plugin, dir, "adopted vm/db"); !strings.Contains(fmt.Sprint(err), `unexpected argument "vm/db": narrow the list with -n or --network`) {
		t.Errorf("an argument gives %v, want an error that names the flags", err)
	}
	for line, want := range map[string]string{
		"release 10.1.192.2":       "10.1.192.20 10.1.192.21 :4",
		"release -n shop --vm ":    "db gone web :4",
		"adopted --network cluste": "cluster_udn_servers :4",
	} {
		out, err := runOnDirectory(t, completer, dir, line)
		if got := strings.Join(strings.Fields(out), " "); err != nil || got != want {
			t.Errorf("completion of %q: got %q, %v, want %q", line, got, err, want)
		}
	}
}

func TestRelease(t *testing.T) {
	for _, test := range []struct{ args, released, err string }{
		{"10.1.192.20 --network shop", "db=10.1.192.20", ""},
		{"10.1.192.20 -n default", "old=10.1.192.20", ""},
		{"2001:0db8::20", "db=2001:db8::20", ""},
		{"--vm db -n shop", "db=10.1.192.20 db=2001:db8::20", ""},
		{"10.1.192.21", "gon=10.1.192.21", ""},
		{"10.1.192.9", "", "in use by virtual machine shop/web: stop it"},
		{"--vm web -n shop", "", "in use by virtual machine shop/web: stop it"},
		{"10.1.192.20", "", "cluster_udn_servers, shop: choose one with --network"},
		{"10.1.192.21 --network servers", "", "no virtual machine that has adopted 10.1.192.21 on network servers;"},
		{"10.1.192.21 -n other", "", "no virtual machine in namespace other that has adopted 10.1.192.21;"},
		{"--vm db -n shop --network servers", "", "no adopted address of virtual machine shop/db on network servers;"},
		{"10.1.192.20/30", "", `"10.1.192.20/30" is a subnet, not a single address`},
		{"10.1.192.9/24", "", "in use by virtual machine shop/web"},
		{"10.1.192.9(Preferred)", "", "in use by virtual machine shop/web"},
		{"0100.5056.0000.01", "", "in use by virtual machine shop/web"},
		{"00:50:56:00:00:02", "", "has adopted several addresses"},
		{"--vm shop/db", "", `flag --vm: "shop/db" is not a name`},
		{"10.1.192.21 --network shop/none", "", `--network: "shop/none"`},
		{"--vm db", "", "no adopted address of virtual machine default/db"},
		{"vm/db", "", `"vm/db" is not an IP address`},
		{"10.1.192.21 --vm db", "", "only one address"},
		{"-n shop", "", "specify an address"},
	} {
		dir := adoptionDirectory(t)
		out, err := runOnDirectory(t, Plugin, dir, "release "+test.args)
		released := strings.Fields(test.released)
		if (err == nil) != (test.err == "") || !strings.Contains(fmt.Sprint(err), test.err) || strings.Count(out, "released ") != len(released) {
			t.Errorf("release %s: got %q, %v, want %d addresses and the error %q", test.args, out, err, len(released), test.err)
		}
		want := allAdopted
		for _, item := range released {
			want = strings.Replace(want, item, "", 1)
		}
		if got := listAdopted(t, dir, "-A"); got != strings.Join(strings.Fields(want), " ") {
			t.Errorf("release %s leaves %q, want %q", test.args, got, want)
		}
	}
}

// changingStore changes each record after it was listed, as the controller does when a VM starts.
type changingStore struct{ directory.User }

func (s changingStore) DeleteAdoption(ctx context.Context, lease *coordinationv1.Lease) error {
	if err := s.UpdateAdoption(ctx, lease.DeepCopy()); err != nil {
		return err
	}
	return s.User.DeleteAdoption(ctx, lease)
}

func TestReleaseKeepsChangedRecord(t *testing.T) {
	dir := adoptionDirectory(t)
	from, err := openDirectory(dir)
	if err != nil {
		t.Fatal(err)
	}
	all := adoptions{from: from, store: changingStore{from.(directory.User)}}
	err = release(t.Context(), all, releaseRequest{vm: "db", namespace: "shop"})
	if got := listAdopted(t, dir, "-A"); !apierrors.IsConflict(err) || got != allAdopted {
		t.Errorf("got %v and %q, want a conflict and all records", err, got)
	}
}

func TestAdoptedAsYAML(t *testing.T) {
	out, err := runOnDirectory(t, Plugin, adoptionDirectory(t), "adopted -A -o yaml")
	if err != nil || !strings.HasPrefix(out, "items:\n- address: 10.1.192.") {
		t.Errorf("got %q, %v", out, err)
	}
}
