// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// Election says how a leader is elected: by a Lease of coordination.k8s.io, which the leader renews.
type Election struct {
	// Namespace and Name are the Lease's.
	Namespace, Name string
	// Labels are put on the Lease.
	Labels map[string]string
	// Identity names this run of this process.
	Identity string
	// Duration is how long others wait for a leader that doesn't renew.
	Duration time.Duration
}

// ErrLeadershipLost says that the leader could not renew its Lease in time.
var ErrLeadershipLost = errors.New("leadership lost")

// Lead waits until this process is elected, runs lead, and returns lead's error. When the
// leadership is lost, lead's context ends, and the error is ErrLeadershipLost. Lead can be called
// only once for an Identity. Another process can hold the Lease a moment before lead has returned,
// so what lead writes has to be fenced.
func (c *Client) Lead(ctx context.Context, e Election, lead func(ctx context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	elected, ended := make(chan context.Context, 1), make(chan struct{})
	reads := dependency.From(ctx).Track(dependency.APIRead)
	defer reads.Close()
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: reportingLock{reads: reads, Interface: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Namespace: e.Namespace, Name: e.Name},
			Labels:     e.Labels,
			Client:     c.typed.CoordinationV1(),
			LockConfig: resourcelock.ResourceLockConfig{Identity: e.Identity},
		}},
		LeaseDuration:   e.Duration,
		RenewDeadline:   e.Duration * 2 / 3,
		RetryPeriod:     e.Duration * 2 / 15,
		ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) { elected <- ctx },
			OnStoppedLeading: func() {},
			OnNewLeader: func(identity string) {
				c.log.Info("leader elected", "identity", identity, "self", identity == e.Identity)
			},
		},
	})
	if err != nil {
		return fmt.Errorf("leader election: %w", err)
	}
	go func() {
		defer close(ended)
		elector.Run(ctx)
	}()
	err = context.Canceled
	select {
	case leading := <-elected:
		err = lead(leading)
	case <-ended:
	}
	if errors.Is(err, context.Canceled) && ctx.Err() == nil {
		err = ErrLeadershipLost
	}
	stop()
	<-ended
	return err
}

// Elected asks the API whether this process holds the election now.
func (c *Client) Elected(ctx context.Context, e Election) (bool, error) {
	lease, err := c.typed.CoordinationV1().Leases(e.Namespace).Get(ctx, e.Name, metav1.GetOptions{})
	if err != nil {
		return false, fmt.Errorf("read the leader election's Lease %s/%s: %w", e.Namespace, e.Name, err)
	}
	holder := lease.Spec.HolderIdentity
	return holder != nil && *holder == e.Identity, nil
}

// reportingLock feeds the list of dependencies, so that a process that can't be elected doesn't pass for a standby.
type reportingLock struct {
	resourcelock.Interface
	reads *dependency.Use
}

// Get implements resourcelock.Interface.
func (l reportingLock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second) // A standby's request has no deadline.
	defer cancel()
	record, raw, err := l.Interface.Get(ctx)
	if apierrors.IsNotFound(err) {
		l.reads.Report(nil)
	} else {
		l.reads.Report(err)
	}
	return record, raw, err
}

// Create implements resourcelock.Interface.
func (l reportingLock) Create(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	return l.write(ctx, func(ctx context.Context) error { return l.Interface.Create(ctx, record) })
}

// Update implements resourcelock.Interface.
func (l reportingLock) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	return l.write(ctx, func(ctx context.Context) error { return l.Interface.Update(ctx, record) })
}

func (l reportingLock) write(ctx context.Context, send func(context.Context) error) error {
	counts := func(err error) bool { return !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) }
	err := write(ctx, "write the election's Lease", counts, send)
	if err == nil {
		l.reads.Forget() // A leader renews without reading.
	}
	return err
}
