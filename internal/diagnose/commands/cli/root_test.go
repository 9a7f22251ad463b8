// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// shopDirectory has the pods shop/web, shop/launcher (of virtual machine db) and default/other.
func shopDirectory(t *testing.T) string {
	pod := func(namespace, name, node, labels string) string {
		return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {namespace: %s, name: %s, uid: %[2]s, labels: {%s}, annotations: {%s: lan}}, spec: {nodeName: %s}}",
			namespace, name, labels, podnet.SelectionAnnotation, node)
	}
	return writeObjects(t, map[string]string{
		"web.yaml":      pod("shop", "web", "node1", "app: web"),
		"launcher.yaml": pod("shop", "launcher", "node2", "vm.kubevirt.io/name: db"),
		"other.yaml":    pod("default", "other", "node1", "app: web"),
	})
}

// TestFlagSyntax checks the command, flags and arguments that a command line is parsed into.
func TestFlagSyntax(t *testing.T) {
	for line, want := range map[string]string{
		// The syntax of earlier releases.
		"status -namespace a -node b -network c -objects d -watch": "status namespace=a network=c node=b objects=d watch=true []",
		"status -kubeconfig=a -context=b -problems=false":          "status context=b kubeconfig=a problems=false []",
		"status --n a --o=json --A":                                "status all-namespaces=true namespace=a output=json []",
		"status -n= -o= -A=false":                                  "status all-namespaces=false namespace= output= []",
		"status -objects -node -context --":                        "status context=-- objects=-node []",
		"status -help":                                             "status help=true []",
		"status --h":                                               "status help=true []",
		"trace -packet pod -ovn-pod a/b/c web":                     "trace ovn-pod=a/b/c packet=true [pod web]",
		"trace -- pod web -n a":                                    "trace namespace=a [pod web]",
		"trace -node-socket a -controller-socket b":                "trace controller-socket=b node-socket=a []",
		"trace -daemon-namespace a -plugin-type b":                 "trace daemon-namespace=a plugin-type=b []",
		"preflight -nb a -sb b -n c -image d -pull-secret e":       "preflight image=d namespace=c nb=a pull-secret=e sb=b []",
		"ask -socket a -plugin-type b node {}":                     "ask plugin-type=b socket=a [node {}]",
		"-A -node trace":                                           "kubectl-ovn_dhcp all-namespaces=true node=trace []",
		// kubectl's syntax.
		"-n status trace pod/web":                 "trace namespace=status [pod/web]",
		"--packet trace pod/web":                  "trace packet=true [pod/web]",
		"-wn trace status -owide":                 "status namespace=trace output=wide watch=true []",
		"status -nb -lapp=web":                    "status namespace=b selector=app=web []",
		"status --output yaml --all-namespaces":   "status all-namespaces=true output=yaml []",
		"--as a --as-group b -s c -n d preflight": "preflight as=a as-group=[b] namespace=d server=c []",
	} {
		root := newRoot(true, nil)
		cmd, args, err := root.Find(normalize(root, strings.Fields(line)))
		if err == nil {
			err = cmd.ParseFlags(args)
		}
		if err != nil {
			t.Errorf("%s: %v", line, err)
			continue
		}
		got := cmd.Name()
		cmd.Flags().Visit(func(f *pflag.Flag) { got += " " + f.Name + "=" + f.Value.String() })
		got += fmt.Sprint(" ", cmd.Flags().Args())
		if got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestStatusSelectsPods(t *testing.T) {
	dir := shopDirectory(t)
	for line, want := range map[string]string{
		"":                       "other launcher web",
		"-l app=web":             "other web",
		"-n shop status -l !app": "launcher",
		"-nshop status pod/web":  "web",
		"status other":           "other",
		"status vmi shop/db":     "launcher",
	} {
		out, err := printed(t, func() error { return Run(t.Context(), Plugin, append(strings.Fields(line), "-ojson", "-objects", dir)) })
		var list struct{ Items []status.Attachment }
		if err := cmp.Or(err, json.Unmarshal([]byte(out), &list)); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		var got []string
		for _, a := range list.Items {
			got = append(got, a.Pod)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

// TestCommandLines checks output and errors under both names of the program.
func TestCommandLines(t *testing.T) {
	dir := shopDirectory(t)
	t.Setenv("KUBECONFIG", dir+"/none")
	expand := strings.NewReplacer("DIR", "--objects "+dir, "SOCKETS", "--node-socket "+dir+"/none --controller-socket "+dir+"/none")
	for _, test := range []struct{ line, out, err string }{
		{"--version", "ovn-dhcp-ipam ", ""},
		{"version --client", "ovn-dhcp-ipam ", ""},
		{"-h", "  trace  ", ""},
		{"help", "  trace  ", ""},
		{"status -help", "use the trace command", ""},
		{"-n shop trace pod/web DIR SOCKETS", "pod shop/web,", "failed at"},
		{"-n shop trace web DIR SOCKETS", "pod shop/web,", "failed at"},
		{"-n default trace pod shop/web DIR SOCKETS", "pod shop/web,", "failed at"},
		{"trace virtualmachine.kubevirt.io/db -n shop DIR SOCKETS", "pod shop/launcher,", "failed at"},
		{"trace pod shop/web --network lan DIR SOCKETS", "pod shop/web, network shop/lan\n", "failed at: node daemon"},
		{"trace pod shop/web --network other DIR SOCKETS", "pod shop/web, network shop/other\n", "failed at: network"},
		{"trace vm/gone DIR SOCKETS", "", `"kubectl -n default get vm,vmi"`},
		{"trace cudn/lan", "", `use "trace network NAME"`},
		{"trace pod", "", "specify a pod"},
		{"trace pod/", "", `"pod/" is not`},
		{"trace svc/web", "", `"svc" is not pod or vm`},
		{"trace pod/web other", "", `unexpected argument "other"`},
		{"tarce pod/web", "", `did you mean "trace"`},
		{"status pod/gone DIR", "", "not found"},
		{"status pod/web -A", "", "--all-namespaces"},
		{"status -l a=(", "", `--selector: "a=("`},
		{"status -oxml", "", `-o: "xml"`},
		{"status --netwrok lan", "", "unknown flag: --netwrok"},
		{"status -netwrok=lan DIR", "", `"etwrok=lan"`},
		{"status --as a DIR", "", "--objects and --as"},
		{"preflight --cluster a", "", "use --context"},
	} {
		for _, name := range []string{Program, Plugin} {
			out, err := printed(t, func() error { return Run(t.Context(), name, strings.Fields(expand.Replace(test.line))) })
			if !strings.Contains(out, test.out) || (err == nil) != (test.err == "") || !strings.Contains(fmt.Sprint(err), test.err) {
				t.Errorf("%s %s: got %q, %v, want %q, %q", name, test.line, out, err, test.out, test.err)
			}
		}
	}
}

func TestCompletion(t *testing.T) {
	dir := shopDirectory(t)
	for line, want := range map[string]string{ // the last word is the one to complete
		"trace ":             "network/ pod/ vm/ :6",
		"trace o":            "other :4",
		"trace pod ":         "other :4",
		"trace pod shop/w":   "shop/web :4",
		"-n shop trace vm/":  "vm/db :4",
		"trace pod other ":   ":4",
		"trace pod/other ":   ":4",
		"status -namespace ": "default shop :4",
		"status --node ":     "node1 node2 :4",
		"-o ":                "json name wide yaml :4",
	} {
		args := append([]string{"--objects", dir}, strings.Split(line, " ")...)
		out, err := printed(t, func() error { return Run(t.Context(), completer, args) })
		if got := strings.Join(strings.Fields(out), " "); err != nil || got != want {
			t.Errorf("%q: got %q, %v, want %q", line, got, err, want)
		}
	}
}

func TestInvokedAs(t *testing.T) {
	for path, want := range map[string]string{
		"bin/kubectl-ovn_dhcp":          Plugin,
		"kubectl_complete-ovn_dhcp.EXE": completer,
		"kubectl-ovn_dhcp/other":        Program,
	} {
		if got := invokedAs(path, Program); got != want {
			t.Errorf("invokedAs(%q) = %q, want %q", path, got, want)
		}
	}
}
