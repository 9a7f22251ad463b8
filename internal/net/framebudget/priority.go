// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package framebudget

import "context"

// priority is the order of precedence among a node's frames, both on each physical network and in the pace of measurements.
// The smallest goes first, but none keeps another waiting for ever.
type priority int

const (
	// A running workload is cut off until the frames of its failover have left.
	failover priority = iota - 2
	// A running workload depends on urgent frames.
	urgent
	// A starting workload or a user's command waits for awaited frames. That is the default.
	awaited
	// Outages are detected with monitoring frames.
	monitoring
	// No traffic waits for background frames.
	background
)

// Failover lets frames go first, because an address or a guest is moving to this node, and is unreachable meanwhile.
func Failover(ctx context.Context) context.Context { return withPriority(ctx, failover) }

// Urgent lets frames go before those of starting workloads, because a running workload depends on them.
func Urgent(ctx context.Context) context.Context { return withPriority(ctx, urgent) }

// Running is for all frames on behalf of a running workload. They are Urgent, unless the caller has chosen another priority.
func Running(ctx context.Context) context.Context {
	if From(ctx).priority != awaited {
		return ctx
	}
	return Urgent(ctx)
}

// Monitoring is for frames that detect outages. They give way to those that a workload or a user waits for.
func Monitoring(ctx context.Context) context.Context { return withPriority(ctx, monitoring) }

// Background is for checks that no traffic waits for. They give way to all other frames.
func Background(ctx context.Context) context.Context { return withPriority(ctx, background) }

func withPriority(ctx context.Context, p priority) context.Context {
	a := From(ctx)
	a.priority = p
	return context.WithValue(ctx, accountKey{}, a)
}
