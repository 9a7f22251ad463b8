//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kernel

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/image"
)

// initScript is the machine's first process. Its argument is the shared folder. It reads the names of scripts from
// the second serial port, runs each on the host's root, and answers with the exit status.
//
// Open vSwitch writes to /tmp, which may also have the checkout, so that folder gets an overlay in memory. The
// script itself stays in the initial RAM disk, so that the kernel finds modprobe and its modules there.
const initScript = `#!/bin/sh -e
export PATH=/bin
share=%s
mount -t proc proc /proc
mount -t devtmpfs dev /dev
modprobe -q virtio_pci || true # Debian builds it into newer kernels.
modprobe -a 9pnet_virtio 9p overlay crc32c_generic openvswitch tun
options=trans=virtio,version=9p2000.L,msize=512000
mount -t 9p -o $options,ro,cache=loose root /host
mount -t tmpfs tmpfs /scratch
mkdir /scratch/upper /scratch/work
mount -t overlay -o lowerdir=/host/tmp,upperdir=/scratch/upper,workdir=/scratch/work overlay /host/tmp
mount -t 9p -o $options share "/host$share"
mount -t proc proc /host/proc
mount -t sysfs sysfs /host/sys
mount -t devtmpfs dev /host/dev
mount -t tmpfs tmpfs /host/run
ln -s /proc/self/fd /dev/fd
cd /host
mount -o move . /

# If Open vSwitch 3.1 starts in the first ten seconds after a boot, it counts no processors and loses all upcalls.
read -r uptime _ </proc/uptime
[ "${uptime%%.*}" -ge 10 ] || sleep $((10 - ${uptime%%.*}))

exec <>/dev/ttyS1 >&0
stty -echo -onlcr
uname -r
while read -r job; do
	status=0
	chroot . /bin/sh -e "$share/$job.sh" </dev/null >".$share/$job.log" 2>&1 || status=$?
	echo $status
done
`

// applets are the applets of busybox that initScript uses.
var applets = []string{"chroot", "ln", "mkdir", "modprobe", "mount", "sh", "sleep", "stty", "uname"}

// kernelArgs turn off what only costs time in an emulator. Without random addresses, QEMU can reuse the code that it
// has translated for an earlier process.
const kernelArgs = "console=ttyS0 loglevel=5 panic=-1 no_timer_check tsc=reliable mitigations=off init_on_alloc=0 " +
	"norandmaps nokaslr audit=0 apparmor=0 cryptomgr.notests"

// consoleLog is the file in the shared folder that has the kernel's messages.
const consoleLog = "console.log"

// A machine is a running emulated PC.
type machine struct {
	// release is what "uname -r" prints in it.
	release string
	// share is the only folder of the host that it can write to. It has the same path inside.
	share string

	qemu     *exec.Cmd
	requests io.Writer
	replies  *bufio.Reader
	jobs     int
}

// boot starts a machine, and returns when it can run scripts. qemu and kernel are the folders that test/qemu.sh and
// test/kernel.sh have filled. The machine ends with ctx or with stop.
func boot(ctx context.Context, qemu, kernel, share string) (*machine, error) {
	disk := filepath.Join(share, "initrd")
	if err := writeRAMDisk(disk, kernel, share); err != nil {
		return nil, fmt.Errorf("make the initial RAM disk: %w", err)
	}
	m := &machine{share: share, qemu: qemuCommand(ctx, qemu, kernel, disk, share)}
	requests, err := m.qemu.StdinPipe()
	if err != nil {
		return nil, err
	}
	replies, err := m.qemu.StdoutPipe()
	if err != nil {
		return nil, err
	}
	m.requests, m.replies = requests, bufio.NewReader(replies)
	m.qemu.Stderr = os.Stderr
	if err := m.qemu.Start(); err != nil {
		return nil, err
	}
	m.release, err = m.reply()
	if err != nil {
		m.stop()
		return nil, errors.Join(err, context.Cause(ctx))
	}
	return m, nil
}

// qemuCommand returns the command that runs the machine. It never uses KVM: the tests must be the same everywhere,
// and a host can have a /dev/kvm that doesn't work.
//
// The machine's clocks count instructions, at 1 ns each, so no timeout in it ends because the host is busy. While the
// machine is idle they follow the host's clock, since it may be waiting for the host's file system.
func qemuCommand(ctx context.Context, qemu, kernel, disk, share string) *exec.Cmd {
	firmware := filepath.Join(qemu, "root/usr/share")
	sharePath := strings.ReplaceAll(share, ",", ",,")
	cmd := exec.CommandContext(ctx, filepath.Join(qemu, "bin/qemu-system-x86_64"),
		"-L", firmware+"/qemu", "-L", firmware+"/seabios",
		"-nodefaults", "-no-user-config", "-no-reboot", "-display", "none",
		"-serial", "file:"+filepath.Join(share, consoleLog), "-serial", "stdio",
		"-machine", "q35", "-accel", "tcg,tb-size=1024", "-icount", "shift=0,sleep=on",
		"-cpu", "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+rdrand", "-smp", "1", "-m", "2048",
		"-virtfs", "local,path=/,mount_tag=root,security_model=none,readonly=on,multidevs=remap",
		"-virtfs", "local,path="+sharePath+",mount_tag=share,security_model=none",
		"-kernel", filepath.Join(kernel, "vmlinux"), "-initrd", disk, "-append", kernelArgs)
	// The host's kernel kills QEMU when the test ends, in whatever way.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// writeRAMDisk writes an initial RAM disk with busybox, initScript and the kernel's modules.
func writeRAMDisk(file, kernel, share string) error {
	busybox, err := exec.LookPath("busybox")
	if err != nil {
		return err
	}
	disk := image.New()
	if err := disk.Programs(busybox); err != nil {
		return err
	}
	for _, applet := range applets {
		disk.Link("/bin/"+applet, busybox)
	}
	disk.Link("/sbin/modprobe", busybox)
	disk.Add("/init", fmt.Appendf(nil, initScript, quote(share)))
	for _, folder := range []string{"/dev", "/host", "/proc", "/scratch"} {
		disk.Dir(folder)
	}
	modules, err := fs.Glob(os.DirFS(kernel), "lib/modules/*")
	if err != nil {
		return err
	}
	for _, folder := range modules {
		if err := disk.Folder("/"+folder, filepath.Join(kernel, folder)); err != nil {
			return err
		}
	}
	return disk.Write(file)
}

// run runs a shell script in the machine, and returns its output and exit status. If the machine ends meanwhile, it
// returns the output so far and an error.
func (m *machine) run(script string) (output string, status int, err error) {
	m.jobs++
	job := filepath.Join(m.share, fmt.Sprint("job", m.jobs))
	if err := os.WriteFile(job+".sh", []byte(script), 0o644); err != nil {
		return "", 0, err
	}
	if _, err := fmt.Fprintln(m.requests, filepath.Base(job)); err != nil {
		return "", 0, fmt.Errorf("the machine has ended: %w", err)
	}
	reply, err := m.reply()
	log, readErr := os.ReadFile(job + ".log")
	if err != nil || readErr != nil {
		return string(log), 0, errors.Join(err, readErr)
	}
	status, err = strconv.Atoi(reply)
	return string(log), status, err
}

// reply returns the next line that initScript prints.
func (m *machine) reply() (string, error) {
	line, err := m.replies.ReadString('\n')
	if err == nil {
		return strings.TrimSpace(line), nil
	}
	console, err := os.ReadFile(filepath.Join(m.share, consoleLog))
	return "", errors.Join(fmt.Errorf("the machine has ended, and its console shows:\n%s", console), err)
}

// stop ends the machine, and returns the processor time that it has cost the host.
func (m *machine) stop() time.Duration {
	// The machine has nothing to save. Both calls fail only because QEMU is killed, or has ended before.
	_ = m.qemu.Process.Kill()
	_ = m.qemu.Wait()
	return m.qemu.ProcessState.UserTime() + m.qemu.ProcessState.SystemTime()
}

// quote makes a text one word of a shell script.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
