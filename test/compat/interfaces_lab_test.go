// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package compat

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/containernetworking/plugins/pkg/ns"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/shipped"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

var (
	commandHelp = regexp.MustCompile(`(?m)^  (\w+)  `)
	// flagHelp matches a flag in a daemon's help. The recordings have one dash, as the releases printed.
	flagHelp = regexp.MustCompile(`(?m)^  -?(-\w[\w-]*)( \S+)?\s+.*?( \(default [^()]+\))?$`)
	// pflagHelp matches a line of cobra's help: shorthand, name, value and default. A Boolean flag needs no value.
	pflagHelp = regexp.MustCompile(`(?m)^  (?:(-\w), |    )-(-[\w-]+)(?:\[=true\|false\])?( \S+)?  .*?( \(default [^()]+\))?$`)
)

// asGoFlags rewrites the flags in cobra's help as package flag prints them, where a shorthand is a flag of its own.
func asGoFlags(help string) string {
	return pflagHelp.ReplaceAllString(help, "  ${1}${3}\tusage${4}\n  ${2}${3}\tusage${4}")
}

// TestCommandFlags checks the commands, their flags, whether these take a value, and their defaults.
func TestCommandFlags(t *testing.T) {
	checkList(t, "flags.txt", func(t *testing.T, source string) []string {
		help := func(args ...string) string {
			cmd := exec.Command(filepath.Join(commands(t, source), "ovn-dhcp-ipam"), args...)
			cmd.Env = []string{"GORACE=atexit_sleep_ms=0"} // some defaults come from the environment
			return string(output(t, cmd))
		}
		var list []string
		for _, command := range commandHelp.FindAllStringSubmatch(help("help"), -1) {
			list = append(list, command[1])
			for _, flag := range flagHelp.FindAllStringSubmatch(asGoFlags(help(command[1], "-h")), -1) {
				line := command[1] + " " + flag[1]
				if flag[2] != "" {
					line += " VALUE"
				}
				list = append(list, line+flag[3])
			}
		}
		return list
	})
}

// TestChartValues checks that the chart accepts each released value, and that the value has an effect. Each line
// of the file has values for --set, and one or more texts that the manifest must contain.
func TestChartValues(t *testing.T) {
	t.Setenv("PATH", kube.ToolPath(t, "helm"))
	for _, line := range lines(readFile(t, interfacePath("chart-values.txt"))) {
		values, wanted, _ := strings.Cut(line, " => ")
		manifest := output(t, exec.Command("helm", "template", "ovn-dhcp-ipam", checkout+"/deploy/chart", "--namespace", "ovn-dhcp-ipam", "--set", values,
			"--api-versions", "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy"))
		for want := range strings.SplitSeq(wanted, " && ") {
			if !bytes.Contains(manifest, []byte(want)) {
				t.Errorf("with %s, the manifest lacks %q", values, want)
			}
		}
	}
}

// TestRoutes sends each released request to the daemons, and checks that it succeeds.
func TestRoutes(t *testing.T) {
	t.Parallel()
	const address = "127.0.0.1:9410" // each daemon is in a network namespace of the lab
	flags := []string{"--metrics-bind-address", address, "--pprof"}
	s := startSite(t, site.Options{Bin: commands(t, checkout), NodeArgs: flags, ControllerArgs: flags})
	node := s.Lab.Nodes[0]
	const dhcpAddress = "127.0.0.1:9412" // this daemon shares the controller's network namespace
	dir := t.TempDir()
	s.startDHCPCommand(shipped.Command(context.Background(), filepath.Join(commands(t, checkout), "ovn-dhcp-ipam"), "dhcp", "--socket", filepath.Join(dir, "dhcp.sock"),
		"--state-dir", filepath.Join(dir, "state"), "--metrics-bind-address", dhcpAddress, "--pprof"))
	dialers := map[string]func() (net.Conn, error){
		"dhcp":              func() (net.Conn, error) { return net.Dial("tcp", dhcpAddress) },
		"controller":        func() (net.Conn, error) { return net.Dial("tcp", address) },
		"controller-socket": func() (net.Conn, error) { return net.Dial("unix", s.ControllerSocket(0)) },
		"node-socket": func() (net.Conn, error) {
			return net.Dial("unix", filepath.Join(node.Dir, "ovn-kubernetes/cni/ovn-cni-server.sock"))
		},
		"node": func() (conn net.Conn, err error) {
			err = ns.WithNetNSPath(node.Netns(), func(ns.NetNS) error {
				conn, err = net.Dial("tcp", address)
				return err
			})
			return conn, err
		},
	}
	for _, line := range lines(readFile(t, interfacePath("routes.txt"))) {
		fields := strings.Fields(line) // listener, method, path, body
		poll.Eventually(t, func() error {
			if err := request(dialers[fields[0]], fields[1], fields[2], strings.Join(fields[3:], " ")); err != nil {
				return fmt.Errorf("%s: %w", line, err)
			}
			return nil
		})
	}
}

func request(dial func() (net.Conn, error), method, path, body string) error {
	conn, err := dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	r, err := http.NewRequest(method, "http://daemon"+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	if err := r.Write(conn); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", response.Status)
	}
	return nil
}
