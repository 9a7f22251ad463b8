// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package state defines the node's record of each attachment, the [Store] that keeps and locks the records, and the
// data that the steps of an ADD pass on ([Add]). A [Pacer] makes the ADDs on a [Segment] take turns.
//
// An [Attachment] is stored as JSON, in the state directory and in Open vSwitch, and other versions of the
// daemon read it. So its JSON names must not change, and a new field must work when it is absent. An [Add] is
// never stored.
//
// [AddressKind] says where an attachment's IPv4 address comes from, and [DeviceKind] which device it has. Both are
// computed from the stored fields.
//
// A newer sandbox of the same pod, or a newer pod of the same name, replaces an attachment. It takes over the
// annotation's entry, and the lease if it is the same DHCP client. The older attachment's DEL leaves both alone: see
// [Store.IsEntryInherited] and [Store.IsLeaseInherited]. The older attachment is not repaired any more, even if the
// newer one is removed first: see [Store.IsReplaced].
package state
