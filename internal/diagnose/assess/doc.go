// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package assess turns facts into findings. It has the rules about one attachment and about one network, and the packages below it
// have those of further topics. Together they decide what is wrong, how much that matters, why it is so and what to do. They
// do no I/O and read no clock.
//
// The daemons and commands collect the facts, and print or count the findings, so status, both traces, Events and metrics
// differ only in the facts that they have.
//
// The rules keep to three principles:
//
//   - An outage is something observed. The lack of an address, a lease or a gateway is none where the workload works without.
//   - A cause must fit all observations. A finding names up to three. If none fits, the finding has [finding.UnknownCause],
//     and says where to look next.
//   - A remedy is data, and the least disruptive one comes first.
package assess
