// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package hostclient lets the controller use the libovsdb client of its host program, in place of a
// connection of its own:
//
//	controller.Config{NBClient: hostclient.New(nbClient), ...}
//
// It is for github.com/ovn-org/libovsdb. The module in the folder ovnkube has the same for
// github.com/ovn-kubernetes/libovsdb.
//
// # What the host must do
//
//   - Monitor all rows and columns of the tables in models/nb, for example with MonitorAll. If a table or model column
//     is missing, the controller logs it and fails Ready once that table has a row. It can't detect a partial monitor.
//   - Use models that match the server's schema. nb.FullDatabaseModel matches OVN 23.03.
//   - For layer2 networks, give the model of Logical_Router_Port the column dhcp_relay, as nb.RelayingRouterPort does.
//     With zones, also give that of Logical_Switch_Port the column peer, as nb.PeeredSwitchPort does.
//     Otherwise the controller writes that column again whenever it checks the network.
//   - Select the server, and reconnect. Ready fails while the client is disconnected. If a reconnect purges the cache,
//     the controller resyncs all rows. Leader and Elected work as usual.
//
// Copp, Meter, Meter_Band, DHCP_Relay, Gateway_Chassis and Logical_Router_Static_Route need neither a model nor a
// monitor, because the controller reads them from the server. Without a monitor, it takes up to a minute to restore a
// row that was deleted. On OVN before 24.09, the client logs a failed read of DHCP_Relay when the controller connects.
//
// # Costs
//
// Updates get slower as switches, port groups and address sets grow, because libovsdb copies a whole set for each
// change. The southbound database always gets a connection of its own.
package hostclient

//go:generate sh ovnkube/generate.sh
