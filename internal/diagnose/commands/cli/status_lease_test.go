// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestStatusClaimsNoLeaseThatMayHaveEnded(t *testing.T) {
	for name, c := range map[string]struct {
		lease, left time.Duration
		ready, want string
	}{
		"a short lease whose renewals aren't written": {time.Minute, -time.Hour, "True", "bound"},
		"a short lease without a daemon":              {time.Minute, -time.Hour, "False", "unknown"},
		"a valid lease without a daemon":              {8 * time.Hour, time.Hour, "False", "bound"},
		"a long lease whose renewal is missing":       {8 * time.Hour, -time.Hour, "True", "unknown"},
	} {
		expires := time.Now().Add(c.left).UTC()
		times := fmt.Sprintf(`"state":"bound","expires":%q,"renews":%q,"lease_time":%d`,
			expires.Format(time.RFC3339), expires.Add(-c.lease/2).Format(time.RFC3339), int(c.lease.Seconds()))
		objects := workingCluster()
		const nodeDaemon, web = 0, 4
		objects[nodeDaemon] = strings.Replace(objects[nodeDaemon], "True", c.ready, 1)
		objects[web] = strings.Replace(objects[web], `"state":"bound"`, times, 1)
		out, _ := runMain(t, strings.Fields("status pod/web -o json"+serveHandler(t, objectHandler(t, objects...))))
		if !strings.Contains(strings.ReplaceAll(out, " ", ""), fmt.Sprintf(`"lease":%q`, c.want)) {
			t.Errorf("%s: want %s:\n%s", name, c.want, out)
		}
	}
}
