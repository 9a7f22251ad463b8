// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/ovn-org/libovsdb/ovsdb/serverdb"
)

// serverDatabase returns _Server, the database that a server has about itself (ovsdb-server(5)).
var serverDatabase = sync.OnceValue(func() *Database {
	return MustDatabase(serverdb.Schema(), Table{
		Name: serverdb.DatabaseTable, Row: &serverdb.Database{}, Columns: []string{"name", "model", "connected", "leader", "cid"},
	})
})

// leader connects to the server that leads the cluster of the database. A server without a cluster
// leads. All servers are asked at the same time, so one that is down holds up nothing.
func (cfg Config) leader(ctx context.Context) (*Session, error) {
	endpoints, tlsConfig, err := cfg.servers()
	if err != nil {
		return nil, err
	}
	ctx, found := context.WithCancel(ctx)
	defer found()
	sessions, errs := make([]*Session, len(endpoints)), make([]error, len(endpoints))
	var all sync.WaitGroup
	for i, endpoint := range endpoints {
		all.Go(func() {
			if sessions[i], errs[i] = connect(ctx, endpoint, tlsConfig, serverDatabase()); errs[i] != nil {
				return
			}
			if errs[i] = sessions[i].leads(cfg.Database.name()); errs[i] == nil {
				found()
			}
		})
	}
	all.Wait()
	var leader *Session
	for i, s := range sessions {
		switch {
		case s == nil:
		case errs[i] == nil && leader == nil:
			leader = s
		default:
			s.close()
		}
	}
	if leader == nil {
		return nil, errors.Join(errs...)
	}
	return leader, nil
}

// leads returns nil if the server leads the cluster of a database, or serves it without a cluster.
// A server that has left the cluster keeps running, but without the database.
func (s *Session) leads(database string) error {
	for _, row := range s.Rows("Database") {
		if d := row.(*serverdb.Database); d.Name == database {
			if d.Model == "clustered" && !d.Leader {
				return fmt.Errorf("OVSDB server %s does not lead the cluster of database %s", s.endpoint, database)
			}
			return nil
		}
	}
	return fmt.Errorf("OVSDB server %s has no database %s", s.endpoint, database)
}
