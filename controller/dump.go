// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

const (
	// groupsPerRound keeps a dump from delaying the loop's own work.
	groupsPerRound = 100
	// roundTimeout is how long a dump waits for the loop's next round.
	roundTimeout = 30 * time.Second
)

var errNoRound = errors.New("the controller is busy, or has no connection to the northbound database")

// dump writes the product's northbound rows as the database has them, for a bug report.
func (c *Controller) dump(ctx context.Context, w io.Writer) error {
	keys, err := betweenRounds(ctx, c, Database.Keys)
	if err != nil {
		return err
	}
	slices.Sort(keys)
	for some := range slices.Chunk(keys, groupsPerRound) {
		text, err := betweenRounds(ctx, c, func(db Database) string { return textOfGroups(db, some) })
		if err != nil {
			return err
		}
		if _, err := io.WriteString(w, text); err != nil {
			return err
		}
	}
	return nil
}

func textOfGroups(db Database, keys []string) string {
	var text strings.Builder
	for _, key := range keys {
		text.WriteString(db.Rows(key, nbdb.Rows{}).String())
	}
	return text.String()
}

// betweenRounds has the loop read from the database, whose rows no other goroutine may touch.
func betweenRounds[T any](ctx context.Context, c *Controller, read func(Database) T) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, roundTimeout, errNoRound)
	defer cancel()
	result := make(chan T, 1)
	c.pending.call(func(db Database) { result <- read(db) })
	select {
	case value := <-result:
		return value, nil
	case <-ctx.Done():
		var none T
		return none, context.Cause(ctx)
	}
}
