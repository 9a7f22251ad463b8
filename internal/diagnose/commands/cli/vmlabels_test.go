// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"net/http"
	"strings"
	"testing"
)

// TestCommandsSeeLabelsOfVM has an invalid policy, which allows nothing, select the VM db by a label of its VirtualMachine.
func TestCommandsSeeLabelsOfVM(t *testing.T) {
	const on, vms, daemons = "--vm-label-prefixes=example.com/", "/virtualmachines/", "/namespaces/ovn-dhcp-ipam/pods"
	const problems, connection = "status --problems", "trace web --to db:80"
	for name, test := range map[string]struct{ flag, forbidden, line, want string }{
		"status":                {on, "", problems, "InvalidPolicy"},
		"health":                {on, "", "health --full", "OUTAGE: InvalidPolicy"},
		"trace":                 {on, "", connection, "policies deny"},
		"status without flag":   {"", "", problems, "No attachments match"},
		"trace without flag":    {"", "", connection, "matches the labels of VirtualMachine default/db but not those of its pod, so it doesn't select this VM"},
		"another prefix":        {"--vm-label-prefixes=example.org/", "", connection, "policies allow"},
		"status without VM":     {on, vms, problems, "No attachments match"},
		"trace without VM":      {on, vms, connection, "may select this VM: you may not read VirtualMachine default/db"},
		"no right is needed":    {"", vms, connection, "policies allow"},
		"trace without daemons": {on, daemons, connection + " --daemon-namespace ovn-dhcp-ipam", "may select this VM: can't tell which labels"},
	} {
		t.Run(name, func(t *testing.T) {
			policy := strings.Replace(connectionPolicy("lan", "ingress: [{ports: [{port: 0}]}]"), "podSelector: {}", "podSelector: {matchLabels: {example.com/tier: a}}", 1)
			objects := append(workingCluster(), policy, "{apiVersion: kubevirt.io/v1, kind: VirtualMachine, metadata: {namespace: default, name: db, labels: {example.com/tier: a}}}")
			for i := range objects {
				objects[i] = strings.NewReplacer("{image: a}", "{image: a, args: ["+test.flag+"]}", "uid: db,", "uid: db, labels: {vm.kubevirt.io/name: db},").Replace(objects[i])
			}
			handler := objectHandler(t, objects...)
			flags := serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
				if test.forbidden != "" && strings.Contains(r.URL.Path, test.forbidden) {
					w.WriteHeader(http.StatusForbidden)
					return
				}
				handler(w, r)
			})
			out, err := printed(t, func() error { return Run(t.Context(), Plugin, strings.Fields(test.line+flags)) })
			if !strings.Contains(strings.Join(strings.Fields(out), " "), test.want) {
				t.Errorf("%s: got %v and\n%swant %q", test.line, err, out, test.want)
			}
		})
	}
}
