// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"strconv"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// addMaxFrameRate adds the flag --max-frame-rate.
func (c *common) addMaxFrameRate(limit *int) {
	const usage = "maximum number of `frames` per second that the daemon sends to each physical network. The lowest limit that you can set is 5 frames per second (default 0, which limits only retransmissions)"
	c.set.Func("max-frame-rate", usage, func(value string) (err error) {
		*limit, err = strconv.Atoi(value)
		if err != nil {
			return errors.New("must be a whole number")
		}
		return framebudget.CheckCap(*limit)
	})
}
