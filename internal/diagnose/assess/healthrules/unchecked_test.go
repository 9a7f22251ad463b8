// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"context"
	"errors"
	"fmt"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

func TestSilentDaemonIsNotChecked(t *testing.T) {
	for err, want := range map[error]int{
		nil: 0,
		fmt.Errorf("exec: %w", context.DeadlineExceeded):           1,
		apierrors.NewInternalError(errors.New("no route to host")): 1,
		errors.New("command terminated with exit code 2"):          0,
	} {
		var h Health
		h.addUnchecked(Cluster{Daemons: &assess.Daemons{Answers: map[string]assess.DaemonAnswer{"ns/node": {Err: err}}}})
		if len(h.Unchecked) != want {
			t.Errorf("after %v, %v is not checked", err, h.Unchecked)
		}
	}
}
