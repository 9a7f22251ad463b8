// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package assess turns facts into findings. It is the only package that decides what is wrong, how much that matters, why it
// is so and what to do. It does no I/O and reads no clock. The daemons and commands collect the facts, and print or count the
// findings, so status, both traces, Events and metrics differ only in the facts that they have.
//
// The rules keep to three principles:
//
//   - An outage is something observed. The lack of an address, a lease or a gateway is none where the workload works without.
//   - A cause must fit all observations. If none does, the finding has [finding.UnknownCause], and says where to look next.
//   - A remedy is data, and the least disruptive one comes first.
//
// Other versions and package trace read the daemons' answers too, so their JSON may only gain fields.
package assess
