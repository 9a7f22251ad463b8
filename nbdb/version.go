// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"context"
	"fmt"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// NorthdVersion returns the version that ovn-northd has written into the database, such as "24.03.9-20.33.0-76.8". It
// returns "" if no ovn-northd has run yet, or if the session can't ask for it.
func (s *Session) NorthdVersion(ctx context.Context) (string, error) {
	server, ok := s.session.(interface {
		Select(context.Context, string, []string, ...libovsdb.Condition) ([]libovsdb.Row, error)
	})
	if !ok {
		return "", nil
	}
	rows, err := server.Select(ctx, "NB_Global", []string{"options"})
	if err != nil {
		return "", fmt.Errorf("read the version of ovn-northd: %w", err)
	}
	if len(rows) == 0 {
		return "", nil
	}
	options, _ := rows[0]["options"].(libovsdb.OvsMap)
	version, _ := options.GoMap["northd_internal_version"].(string)
	return version, nil
}
