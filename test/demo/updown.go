// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

// ready is the last line that the demo's process prints before it goes to the background.
const ready = "-- ready --"

// endTimeout limits the time that the demo's process takes to clean up.
const endTimeout = 30 * time.Second

// up starts the demo in the background. It first ends a demo that is up.
func up(f folder, bin string) error {
	if err := lab.Preflight(); err != nil {
		return err
	}
	if err := down(f); err != nil {
		return err
	}
	if err := os.MkdirAll(string(f), 0o755); err != nil {
		return err
	}
	log, err := os.Create(f.log())
	if err != nil {
		return err
	}
	defer log.Close()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, "serve", string(f), bin)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Stderr = log
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if err := f.writePID(cmd.Process.Pid); err != nil {
		return errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}
	if !relay(out) {
		// The process ends by itself, and its log says why.
		waitErr := cmd.Wait()
		reason, err := os.ReadFile(f.log())
		if err == nil && len(reason) > 0 {
			waitErr = errors.New(strings.TrimPrefix(strings.TrimSpace(string(reason)), "demo: "))
		}
		return errors.Join(waitErr, down(f))
	}
	return writeEnv(f, bin, cmd.Process.Pid)
}

// relay prints the output of the demo's process until it is ready or ends.
func relay(out io.Reader) (isReady bool) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if lines.Text() == ready {
			return true
		}
		fmt.Println(lines.Text())
	}
	return false
}

// writeEnv writes the settings for a shell. The tools of OVN and OVS reach the lab by its
// sockets. Other commands enter its namespaces through a process there, the grandchild of the
// demo's process.
func writeEnv(f folder, bin string, pid int) error {
	for range 2 {
		var err error
		if pid, err = onlyChild(pid); err != nil {
			return err
		}
	}
	if err := os.WriteFile(f.env(), []byte(shellSettings(f, bin, pid)), 0o644); err != nil {
		return err
	}
	fmt.Printf(`
The demo keeps running until "make demo-down". To type the commands above, first open a shell that has them:
   make shell
Then "status" lists all addresses, "add_pod NAME" adds a pod, and "ovn-nbctl show" lists OVN's switches and ports.
The demo has no Kubernetes, so its pods, networks and policy are files in %s.
`, relative(filepath.Join(f.run(), "objects")))
	return nil
}

// shellSettings returns the variables and functions of the demo's shell. pid is a process in the lab's namespaces.
func shellSettings(f folder, bin string, pid int) string {
	return fmt.Sprintf(`export PATH="$PATH:/usr/sbin:/sbin"
export OVN_NB_DB='unix:%[1]s/central/ovnnb_db.sock'
export OVN_SB_DB='unix:%[1]s/central/ovnsb_db.sock'
# "lab COMMAND" runs a command where the lab's processes and network namespaces
# are, "node NAME COMMAND" on a node, and "pod NAME COMMAND" in a pod. "trace [NAMESPACE/]NAME"
# diagnoses a pod.
lab() { nsenter --target %[2]d --mount --pid --net -- "$@"; }
node() { _node=$1; shift; lab nsenter --target "$(cat '%[1]s'/"$_node"/ovs-vswitchd.pid)" --mount --net -- "$@"; }
# "site COMMAND" runs a command on the physical network's gateway.
site() { lab nsenter --net='%[5]s' -- "$@"; }
pod() {
	_pod=$(lab ip netns list | awk '{print $1}' | grep -Fx -e "%[7]s-$1") || { echo "no pod $1 in the lab" >&2; return 1; }
	shift; lab ip netns exec "$_pod" "$@"
}
# "guest NAME COMMAND" runs a command in the guest of vm2 or vm3.
guest() {
	case $1 in vm2 | vm3) _vm=$1 ;; *) echo "guest takes vm2 or vm3, and a command" >&2; return 1 ;; esac
	shift; pod "%[6]s" "$@"
}
trace() {
	_name=${1#pod/} _namespace=default
	case $_name in */*) _namespace=${_name%%%%/*} _name=${_name#*/} ;; esac
	_file='%[1]s'/objects/pod.$_namespace.$_name.json
	[ -f "$_file" ] || { echo "trace takes [NAMESPACE/]POD and then its flags, but $_file doesn't exist" >&2; return 1; }
	_node=$(sed -n 's/.*"nodeName": "\(.*\)".*/\1/p' "$_file")
	shift
	node "$_node" '%[3]s'/ovn-dhcp-ipam trace pod "$_name" --namespace "$_namespace" "$@" --objects '%[1]s'/objects --controller-socket '%[1]s'/controller0.sock
}
status() { lab '%[3]s'/ovn-dhcp-ipam status --objects '%[1]s'/objects "$@"; }
# These take stop, start or restart.
dhcp() { '%[3]s'/demo dhcp '%[4]s' "$*"; }
vm() { '%[3]s'/demo vm '%[4]s' "$*"; }
# "add_pod NAME [NODE]" attaches a new pod to the network lan, and "remove_pod NAME" deletes a pod.
add_pod() { '%[3]s'/demo add_pod '%[4]s' "$*"; }
remove_pod() { '%[3]s'/demo remove_pod '%[4]s' "$*"; }
`, f.run(), pid, bin, f, f.siteNetns(), lab.GuestNetns("$_vm", kubevirt.HashedInterface("nic1")), filepath.Base(f.run()))
}

// relative returns a path relative to the working directory if that is shorter.
func relative(path string) string {
	dir, err := os.Getwd()
	if err != nil {
		return path
	}
	if r, err := filepath.Rel(dir, path); err == nil && len(r) < len(path) {
		return r
	}
	return path
}

// down ends the demo, if one is up, and removes its folder.
func down(f folder) error {
	pid, err := f.process()
	if err != nil {
		return err
	}
	if pid != 0 {
		if err := end(pid); err != nil {
			return err
		}
		fmt.Println("The demo has ended.")
	}
	for _, path := range []string{f.run(), f.pid(), f.env(), f.log(), f.hosts()} {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	if err := os.Remove(string(f)); err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.ENOTEMPTY) {
		return err
	}
	return nil
}

// end ends a process with SIGTERM.
func end(pid int) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("process %d: %w", pid, err)
	}
	defer unix.Close(fd)
	if err := unix.PidfdSendSignal(fd, unix.SIGTERM, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("end process %d: %w", pid, err)
	}
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(endTimeout.Milliseconds()))
	if err != nil || n == 0 {
		return fmt.Errorf("process %d does not end: %w", pid, cmp.Or(err, error(os.ErrDeadlineExceeded)))
	}
	return nil
}
