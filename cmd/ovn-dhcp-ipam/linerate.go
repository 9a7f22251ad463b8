// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"math"
	"strconv"
)

// lineRate is the value of --acl-logging-rate-limit. It refuses 0, which could mean no lines as well as no limit.
type lineRate int

func (r *lineRate) String() string { return strconv.Itoa(int(*r)) }

func (r *lineRate) Set(text string) error {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return fmt.Errorf("must be a number between 1 and %d", math.MaxInt32)
	}
	*r = lineRate(n)
	return nil
}
