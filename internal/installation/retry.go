// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// requestTimeout ends a request that a firewall or a proxy has swallowed, so that there is an error to report.
const requestTimeout = 20 * time.Second

// errGaveUp marks the error of a wait that has ended without an answer. Any other error is a verdict, such as a wrong form.
var errGaveUp = errors.New("gave up waiting")

// retry calls try until it succeeds or ctx ends. A daemon may start before the API does, or before its rights apply.
// Meanwhile the daemon's list of dependencies has the last error.
func (c *Cluster) retry(ctx context.Context, needs dependency.Name, what string, try func() error) error {
	use := dependency.From(ctx).Track(needs)
	defer use.Close()
	pauses := wait.Backoff{Duration: 200 * time.Millisecond, Factor: 2, Jitter: 0.2, Steps: 10, Cap: 5 * time.Second}.DelayFunc()
	var last error
	for {
		err := try()
		if err == nil {
			return nil
		}
		if ctx.Err() == nil || last == nil { // A try that was cut short says less than the one before.
			last = fmt.Errorf("%s: %w", what, err)
		}
		if ctx.Err() == nil {
			use.Report(last)
			c.log.Warn("can't "+what+"; trying again", "err", err)
		}
		if backoff.Sleep(ctx, pauses()) != nil {
			return endOfWait(ctx, last)
		}
	}
}

// endOfWait returns the error of a wait whose context has ended.
func endOfWait(ctx context.Context, last error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return fmt.Errorf("%w: %w", errGaveUp, last)
}
