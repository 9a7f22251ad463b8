// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"slices"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/kubeuser"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/commands/netcheck"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// networkMatcher returns a function that reports whether --network selects a NAD key. If no NAD has that name, the value
// is the name in a network's configuration, which is what health prints.
func networkMatcher(ctx context.Context, from cluster, network string) func(key string) bool {
	declaring := sync.OnceValue(func() []string { return nadsDeclaring(ctx, from, network) })
	return func(key string) bool {
		return network == "" || isOnNetwork(key, network) || slices.Contains(declaring(), podnet.NADName(key))
	}
}

// nadsDeclaring returns the readable NADs whose configuration has a name. It returns none if that is also the name of a NAD.
func nadsDeclaring(ctx context.Context, from cluster, network string) (nads []string) {
	if strings.Contains(network, "/") {
		return nil
	}
	namesNAD := false
	see := func(nad *unstructured.Unstructured) {
		d := netcheck.DefinitionOf(nad)
		namesNAD = namesNAD || d.Name == network
		if d.Read("").Declared.Network == network {
			nads = append(nads, d.Key())
		}
	}
	err := from.EachNAD(ctx, "", see)
	if api, ok := from.(*kubeuser.User); ok && apierrors.IsForbidden(err) {
		err = from.EachNAD(ctx, api.Namespace, see)
	}
	if err != nil || namesNAD {
		return nil
	}
	return nads
}
