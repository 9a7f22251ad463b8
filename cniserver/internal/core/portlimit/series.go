// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portlimit

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/ovnversion"

// measuredLimits holds the limits of the releases that TestSitePortLimit has measured. Other patch releases may differ:
// 25.03.2 no longer floods in batches.
var measuredLimits = map[string]portLimit{
	"23.03.1": {ports: 310},
	"25.03.0": {ports: 251, batch: 103},
	"26.03.1": {ports: 211},
	"26.03.2": {ports: 211},
	"26.09.0": {ports: 211},
}

// egressStages holds the length of a switch's egress pipeline in each series of OVN: PIPELINE_STAGE(SWITCH, OUT, …) in
// northd/northd.h or northd/northd.c. It is the same in all releases of a series.
var egressStages = map[string]int{
	"23.03": 10,
	"23.06": 11,
	"23.09": 11,
	"24.03": 11,
	"24.09": 11,
	"25.03": 13,
	"25.09": 14,
	"26.03": 16,
	"26.09": 16,
}

const (
	// maxResubmits is MAX_RESUBMITS of Open vSwitch.
	maxResubmits = 4096
	// outputTables is how many tables a frame passes for each port besides the egress pipeline.
	outputTables = 3
	// ingressResubmits is set aside for the way to the flood. No measured release needs as many.
	ingressResubmits = 150
	// assumedEgressStages stands for a series that egressStages lacks. It allows for as much growth after 26.03 as there was
	// in the three years before.
	assumedEgressStages = 22
	// warnFrom is the number of ports that causes a warning while OVN's version is unknown. It is below the limit of every
	// known series.
	warnFrom = 200
)

// limitFor returns the limit for Config.MaxPorts and OVN's version, which is "" if it isn't known.
func limitFor(maxPorts int, version string) portLimit {
	switch {
	case maxPorts < 0:
		return portLimit{origin: "turned off by --max-ports"}
	case maxPorts > 0:
		return portLimit{ports: maxPorts, enforced: true, origin: "set by --max-ports"}
	}
	return limitOfVersion(version)
}

func limitOfVersion(version string) portLimit {
	if version == "" {
		return portLimit{ports: warnFrom, perPort: portResubmits, origin: "ovn-controller has not reported its version; check --ovn-run-dir"}
	}
	origin := "calculated for OVN " + version
	stages, known := egressStages[ovnversion.Series(version)]
	if !known {
		stages = assumedEgressStages
		origin = "a cautious limit for the unknown OVN " + version
	}
	perPort := stages + outputTables
	if measured, ok := measuredLimits[version]; ok {
		return portLimit{ports: measured.ports, batch: measured.batch, enforced: true, perPort: perPort, origin: "measured for OVN " + version}
	}
	return portLimit{ports: (maxResubmits - ingressResubmits) / perPort, enforced: true, perPort: perPort, origin: origin}
}
