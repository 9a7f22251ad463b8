// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// northdVersionReader is an optional interface of a Database.
type northdVersionReader interface {
	// NorthdVersion is like nbdb.Session.NorthdVersion.
	NorthdVersion(context.Context) (string, error)
}

var _ northdVersionReader = (*nbdb.Session)(nil)

// readNorthdVersion stores the version of ovn-northd at the start of a session. Only the series matters, and a new one
// converts the database, which ends the session.
func (l *loop) readNorthdVersion(ctx context.Context) error {
	reader := l.features.northd
	if reader == nil {
		return nil
	}
	version, err := reader.NorthdVersion(ctx)
	if err != nil {
		return err
	}
	l.state.SetNorthdVersion(version)
	return nil
}
