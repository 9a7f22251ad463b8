// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package panics

import "context"

type catcherKey struct{}

// NewContext returns a context that carries a Catcher. That is how a daemon passes it to public packages, whose
// configurations can't have a field of an internal type.
func NewContext(ctx context.Context, c *Catcher) context.Context {
	return context.WithValue(ctx, catcherKey{}, c)
}

// FromContext returns the Catcher of a context, or nil if it has none.
func FromContext(ctx context.Context) *Catcher {
	c, _ := ctx.Value(catcherKey{}).(*Catcher)
	return c
}
