// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
)

// ovnTraceTimeout is how long ovn-trace may take. It reads the whole southbound database.
const ovnTraceTimeout = time.Minute

// ovnTools says where OVN's tools can run and reach the southbound database.
type ovnTools struct {
	api *kubeuser.User
	// pod is NAMESPACE/POD/CONTAINER, or "" for this machine.
	pod string
}

// follow has ovn-trace follow packets, and returns what has become of them. If ovn-trace can't run,
// it says why, once.
func (o ovnTools) follow(ctx context.Context, packets []assess.Packet) (results assess.Results) {
	ctx, cancel := context.WithTimeout(ctx, ovnTraceTimeout)
	defer cancel()
	var failure error
	for _, p := range packets {
		if failure == nil {
			var out []byte
			if out, failure = o.run(ctx, p.Command); failure != nil {
				results = append(results, assess.NotChecked(p.Command[0], failure, "name a container that has it with --ovn-pod, or set OVN_SB_DB"))
			}
			p.Followed = string(out)
		}
		results = append(results, assess.CheckPacket(p))
	}
	return results
}

func (o ovnTools) run(ctx context.Context, command []string) ([]byte, error) {
	if o.pod == "" {
		out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
		if err != nil && len(out) > 0 {
			return nil, fmt.Errorf("%w: %s", err, bytes.TrimSpace(out))
		}
		return out, err
	}
	parts := strings.Split(o.pod, "/")
	if pod, err := o.api.GetPod(ctx, parts[0], parts[1]); err == nil { // Otherwise the exec says what is wrong.
		if err := o.api.CheckKubelet(ctx, pod.Spec.NodeName); err != nil {
			return nil, err
		}
	}
	return o.api.Exec(ctx, parts[0], parts[1], parts[2], command...)
}
