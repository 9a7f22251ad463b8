// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derivation

import (
	"reflect"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// These are the types of package facts, which tracks what each computation has read, so that it runs again when that
// changes. Here a computation is identified by the key of the rows that it derives.
type (
	Graph                    = facts.Graph[rowgroup.Key]
	Map[N comparable, V any] = facts.Map[N, V, rowgroup.Key]
	Signals[N comparable]    = facts.Signals[N, rowgroup.Key]
	Index[E comparable]      = facts.Index[E, rowgroup.Key]
)

// DeepEqual compares two values of a Map by reflection.
func DeepEqual[T any](a, b T) bool { return reflect.DeepEqual(a, b) }

// Equal compares two values of a Map with ==.
func Equal[T comparable](a, b T) bool { return a == b }
