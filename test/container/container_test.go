// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package container checks where the Makefile runs its targets. The hosts are imitated by scripts on PATH.
package container

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// programs maps the names of a host's programs to their scripts. An empty script means that the program is missing.
type programs map[string]string

const (
	// engine records each call, with one argument in each line. It has no container and no image.
	engine = `printf '%s\n' "${0##*/}" "$@" >>"$HOME/calls"; test "$2" != inspect`
	client = "exit 1"
	user   = "echo 1000"
)

var rootWithGo = programs{"uname": "echo Linux", "id": "echo 0", "go": "echo go version go1.21.0 linux/amd64", "apt-get": "exit 1", "git": "exit 0"}

type host struct {
	t              *testing.T
	home, checkout string
	env            []string
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, name, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(name), 0o755))
	must(t, os.WriteFile(name, []byte(text), 0o755))
}

// newHost returns a host with a copy of the Makefile, and with the programs of rootWithGo unless changes has others.
func newHost(t *testing.T, distribution string, changes programs) *host {
	home, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	h := &host{t: t, home: home, checkout: filepath.Join(home, "my, checkout")}
	h.env = []string{"HOME=" + home, "PATH=" + home + "/bin", "OS_RELEASE=" + home + "/os-release"}
	write(t, home+"/os-release", "ID="+distribution+"\nID_LIKE=debian\n")
	for _, name := range []string{"Makefile", ".go-version", "test/packages.sh", "test/container/Containerfile", "test/container/container.mk", "test/container/container.sh"} {
		text, err := os.ReadFile("../../" + name)
		must(t, err)
		write(t, filepath.Join(h.checkout, name), string(text))
	}
	all := maps.Clone(rootWithGo)
	maps.Copy(all, changes)
	for name, script := range all {
		if script != "" {
			write(t, home+"/bin/"+name, "#!/bin/sh\n"+script+"\n")
		}
	}
	for _, name := range []string{"awk", "cat", "cksum", "cut", "grep", "make", "rm"} {
		path, err := exec.LookPath(name)
		must(t, err)
		must(t, os.Symlink(path, home+"/bin/"+name))
	}
	return h
}

func (h *host) make(args ...string) (string, error) {
	cmd := exec.Command(h.home+"/bin/make", args...)
	cmd.Dir = h.checkout
	cmd.Env = h.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (h *host) mustMake(args ...string) string {
	h.t.Helper()
	out, err := h.make(args...)
	if err != nil {
		h.t.Fatalf("make %q: %v\n%s", args, err, out)
	}
	return out
}

// calls returns what the engines have recorded.
func (h *host) calls() string {
	text, err := os.ReadFile(h.home + "/calls")
	must(h.t, err)
	return string(text)
}

var runsInContainer = regexp.MustCompile(`container\.sh run (\w+)`)

func TestChoice(t *testing.T) {
	for name, c := range map[string]struct {
		distribution string
		programs     programs
		args, want   string
	}{
		"root on Debian":          {"debian", programs{"docker": engine}, "test", "none"},
		"a user on Debian":        {"debian", programs{"id": user, "docker": engine}, "test", "docker"},
		"Debian without Go":       {"debian", programs{"go": "", "podman": engine}, "demo", "podman"},
		"Debian 12's Go":          {"debian", programs{"go": "echo go version go1.19.8 linux/amd64", "podman": engine}, "demo", "podman"},
		"root on Ubuntu":          {"ubuntu", programs{"docker": engine, "podman": engine}, "check", "docker"},
		"a client of Docker":      {"fedora", programs{"apt-get": "", "docker": client, "podman": engine}, "demo", "podman"},
		"Podman on request":       {"debian", programs{"docker": engine, "podman": engine}, "test CONTAINER=podman", "podman"},
		"none on request":         {"debian", programs{"docker": engine}, "test CONTAINER=none", "none"},
		"unit tests on Fedora":    {"fedora", programs{"id": user, "podman": engine}, "test-unit", "none"},
		"unit tests on macOS":     {"", programs{"uname": "echo Darwin", "id": user, "docker": engine}, "test-unit", "docker"},
		"the plugin for macOS":    {"", programs{"uname": "echo Darwin", "id": user, "docker": engine}, "plugin", "none"},
		"the second of two goals": {"fedora", programs{"podman": engine}, "test-unit test", "podman"},
	} {
		t.Run(name, func(t *testing.T) {
			out := newHost(t, c.distribution, c.programs).mustMake(strings.Fields("--dry-run " + c.args)...)
			got := "none"
			if match := runsInContainer.FindStringSubmatch(out); match != nil {
				got = match[1]
			}
			if got != c.want {
				t.Errorf("the engine is %s, want %s:\n%s", got, c.want, out)
			}
		})
	}
}

func TestOneLineSaysWhatIsMissing(t *testing.T) {
	for name, c := range map[string]struct {
		distribution string
		programs     programs
		args, want   string
	}{
		"no apt and no engine": {"fedora", programs{"apt-get": ""}, "demo",
			`"make demo" needs root on Debian, or else a running Docker or Podman, but docker is not installed, and podman is not installed`},
		"Debian without apt": {"debian", programs{"apt-get": ""}, "demo", `"make demo" needs apt-get in PATH, or else`},
		"only a client":      {"ubuntu", programs{"docker": client}, "test", `but "docker info" fails, and podman is not installed`},
		"no permission": {"ubuntu", programs{"docker": "echo Client:; printf 'permission denied\\nwhile connecting\\n' >&2; exit 1"}, "demo",
			`but "docker info" fails (permission denied while connecting), and podman`},
		"no Go":             {"debian", programs{"go": ""}, "test", `"make test" needs Go 1.21 or later, or else`},
		"a wrong value":     {"debian", nil, "test CONTAINER=lxc", `CONTAINER="lxc" is not podman, docker or none`},
		"a missing engine":  {"debian", programs{"docker": engine}, "test CONTAINER=podman", "CONTAINER=podman is set, but podman is not installed"},
		"none without root": {"debian", programs{"id": user, "docker": engine}, "demo CONTAINER=none", `"make demo" needs root on Debian with CONTAINER=none`},
	} {
		t.Run(name, func(t *testing.T) {
			out, err := newHost(t, c.distribution, c.programs).make(strings.Fields(c.args)...)
			if err == nil || strings.Count(out, "\n") != 1 || !strings.Contains(out, c.want) {
				t.Errorf("make printed %q with the error %v, want a failure and one line with %q", out, err, c.want)
			}
		})
	}
}

func TestVariablesReachTheContainer(t *testing.T) {
	h := newHost(t, "fedora", programs{"podman": engine})
	h.env = append(h.env, "SEED=7", "PASSWORD=secret")
	const pattern = `RUN=^Test(A|B)$/it's a$`
	h.mustMake("test", "PKG=./dhcp", pattern, "OVNKUBE=test", "CONTAINER=podman", "BASE_IMAGE=mine")
	calls := h.calls()
	for _, want := range []string{
		"SEED=7", "PKG=./dhcp", pattern, "OVNKUBE=/mnt/OVNKUBE", "--build-arg\nBASE_IMAGE=mine", "make\ntest",
		`type=bind,"source=` + h.checkout + `","target=/src"`,
		`type=bind,"source=` + h.checkout + `/test","target=/mnt/OVNKUBE",readonly`,
	} {
		if !strings.Contains(calls, "\n"+want+"\n") {
			t.Errorf("the engine didn't get %q:\n%s", want, calls)
		}
	}
	if strings.Contains(calls, "secret") || strings.Contains(calls, "CONTAINER=") {
		t.Errorf("the container got the host's own variables:\n%s", calls)
	}
}

func TestFailureInTheContainerFailsMake(t *testing.T) {
	h := newHost(t, "fedora", programs{"podman": `case "$*" in *"make "*) exit 2 ;; esac`})
	for _, target := range []string{"test", "demo"} {
		if out, err := h.make(target); err == nil {
			t.Errorf("make %s succeeded:\n%s", target, out)
		}
	}
}

func TestSignalStopsTheContainer(t *testing.T) {
	// This client doesn't pass a signal on. It sends one to the script, as make would.
	h := newHost(t, "fedora", programs{"podman": `case $1 in run) kill $PPID ;; stop) echo "$@" >"$HOME/calls" ;; esac`})
	if out, err := h.make("test"); err == nil {
		t.Errorf("make succeeded:\n%s", out)
	}
	if calls := h.calls(); !strings.HasPrefix(calls, "stop ovn-dhcp-ipam-") {
		t.Errorf("the engine got %q, want it to stop the container", calls)
	}
}

func TestRootlessEngine(t *testing.T) {
	const warning = `run "sudo make check"`
	for info, warns := range map[string]bool{"    rootless: true": true, "  rootless": true, "    rootless: false": false} {
		h := newHost(t, "fedora", programs{"podman": `test "$1" != info || echo '` + info + `'`})
		if out := h.mustMake("check"); strings.Contains(out, warning) != warns {
			t.Errorf("with %q, want a warning: %v\n%s", info, warns, out)
		}
		if out := h.mustMake("test"); strings.Contains(out, "sudo") {
			t.Errorf("with %q, make test asks for root:\n%s", info, out)
		}
	}
}

func TestCleanNeedsNoRootAndNoEngine(t *testing.T) {
	h := newHost(t, "", programs{"uname": "echo Darwin", "id": user, "go": ""})
	write(t, h.checkout+"/bin/lab/demo", "a program for Linux")
	h.mustMake("clean")
	if _, err := os.Stat(h.checkout + "/bin"); err == nil {
		t.Error("bin is still there")
	}
}

func TestCleanContainerRemovesTheBuildStage(t *testing.T) {
	h := newHost(t, "fedora", programs{"podman": engine})
	h.mustMake("clean-container")
	recipe, err := os.ReadFile("Containerfile")
	must(t, err)
	label := regexp.MustCompile(`(?m)^LABEL ([^=]+)=`).FindSubmatch(recipe)
	if label == nil || !strings.Contains(h.calls(), "prune\n--force\n--filter\nlabel="+string(label[1])+"\n") {
		t.Errorf("the stage has the label %q, and the engine was called with:\n%s", label, h.calls())
	}
}

// TestNoTargetInstallsOnAnotherHost finds the targets that are missing in LINUX_TARGETS.
func TestNoTargetInstallsOnAnotherHost(t *testing.T) {
	h := newHost(t, "ubuntu", programs{"docker": engine})
	targets := regexp.MustCompile(`(?m)^  (\S+)`).FindAllStringSubmatch(h.mustMake("help-all"), -1)
	if len(targets) < 40 {
		t.Fatalf("help-all lists only %q", targets)
	}
	for _, target := range targets {
		out := h.mustMake("--dry-run", target[1], "IMAGE=example.com/image:1")
		if strings.Contains(out, "test/packages.sh") || strings.Contains(out, "this needs root") {
			t.Errorf("make %s needs root or packages, but runs on the host:\n%s", target[1], out)
		}
	}
}

func TestEachKindOfTargetReachesTheEngine(t *testing.T) {
	h := newHost(t, "fedora", programs{"podman": engine})
	for _, target := range []string{"demo", "cluster", "shell", "test-unit", "check", "docs", "shellcheck", "test-fuzz"} {
		h.mustMake(target, "CONTAINER=podman")
		if !strings.Contains(h.calls(), "\nmake\n"+target+"\n") {
			t.Errorf("the container didn't run make %s", target)
		}
	}
}

func TestHelpFitsATerminal(t *testing.T) {
	lines := slices.Collect(strings.Lines(newHost(t, "fedora", nil).mustMake("help")))
	// The command and the next prompt take two of the 24 lines.
	if len(lines) > 22 || !strings.HasPrefix(lines[0], "  demo ") {
		t.Errorf("the help has %d lines, and begins with %q", len(lines), lines[0])
	}
	for _, line := range lines {
		if len(line) > 80 {
			t.Errorf("this line is too long: %s", line)
		}
	}
}
