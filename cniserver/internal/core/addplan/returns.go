// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package addplan

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"time"

	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
)

// returnTime is how long a pod may return to a network, from its DEL or from its last attempt. The kubelet tries far more often.
const returnTime = 24 * time.Hour

// Returns records the pods that have left a network which is not shared with them. The kubelet removes a pod's sandbox before it creates
// the next one, as after a reboot, so no attachment shows by then that the pod has run there.
type Returns struct {
	since *store.Store[time.Time]
	log   *slog.Logger
}

// OpenReturns reads the records of a directory.
func OpenReturns(dir string, log *slog.Logger) (*Returns, error) {
	since, err := store.Open[time.Time](dir, log)
	return &Returns{since: since, log: log}, err
}

// returnKey is a hash, because the names may be too long for a file.
func returnKey(namespace string, pod ktypes.UID, nad string) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s %s %s", namespace, pod, nad)))
}

// Add records that a pod may return to a NAD, and deletes the records that have run out.
func (r *Returns) Add(namespace string, pod ktypes.UID, nad string) {
	for key, since := range r.since.All() {
		if time.Since(since) > returnTime {
			_ = r.since.Delete(key) // A file that remains is deleted after the next restart.
		}
	}
	if _, err := r.since.Keep(returnKey(namespace, pod, nad), time.Now()); err != nil {
		r.log.Warn("can't record that a pod has run on another namespace's network; after a restart of the daemon, its next sandbox would be refused", "network", nad, "err", err)
	}
}

// Use reports whether a pod may return to a NAD. If so, its time begins anew.
func (r *Returns) Use(namespace string, pod ktypes.UID, nad string) bool {
	since, ok := r.since.Get(returnKey(namespace, pod, nad))
	if !ok || time.Since(since) > returnTime {
		return false
	}
	r.Add(namespace, pod, nad)
	return true
}
