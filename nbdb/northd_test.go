// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// globalServer adds NB_Global and an ovn-northd to a connection. It takes each transaction for an increment.
type globalServer struct {
	connection
	isStopped    atomic.Bool
	nbCfg, sbCfg atomic.Int32
}

func (s *globalServer) Commit(context.Context, ...libovsdb.Operation) error {
	s.nbCfg.Add(1)
	return nil
}

func (s *globalServer) Select(context.Context, string, []string, ...libovsdb.Condition) ([]libovsdb.Row, error) {
	if !s.isStopped.Load() {
		s.sbCfg.Store(s.nbCfg.Load())
	}
	options := libovsdb.OvsMap{GoMap: map[any]any{"northd_internal_version": "1"}}
	return []libovsdb.Row{{"options": options, "nb_cfg": float64(s.nbCfg.Load()), "sb_cfg": float64(s.sbCfg.Load())}}, nil
}

func TestChangedPolicyRevealsAStoppedNorthd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list dependency.List
		f := newFake(t)
		server := &globalServer{connection: &f.server}
		go (&Session{session: server}).followNorthd(dependency.NewContext(t.Context(), &list))
		changePolicy := func(port int) {
			if err := f.Edit(func(rows *Rows) { rows.ACLs[0].Match = fmt.Sprint("tcp.dst==", port) }); err != nil {
				t.Fatal(err)
			}
		}
		wantAfter := func(wait time.Duration, increments int32, isFailing bool) {
			t.Helper()
			time.Sleep(wait)
			if err := list.States().Err(); (err != nil) != isFailing || server.nbCfg.Load() != increments {
				t.Fatalf("got %d increments and %v, want %d and an error: %t", server.nbCfg.Load(), err, increments, isFailing)
			}
		}
		wantAfter(time.Hour+time.Second, 0, false)
		if all := list.Readiness(); len(all) > 0 {
			t.Errorf("an ovn-northd that has written nothing is listed: %+v", all)
		}
		for port := range 50 {
			changePolicy(port)
			time.Sleep(5 * time.Second)
		}
		wantAfter(10*time.Second, 5, false)
		server.isStopped.Store(true)
		changePolicy(80)
		wantAfter(110*time.Second, 6, true)
		server.isStopped.Store(false)
		wantAfter(2*time.Second, 6, false)
		wantAfter(time.Hour, 6, false)
		if age := time.Since(list.States()[0].LastSuccess); age < time.Hour {
			t.Errorf("the last success is %v old, but ovn-northd has written nothing for an hour", age)
		}
	})
}

// TestFirstLagOfNorthdHasGrace has a controller that has never seen ovn-northd write.
func TestFirstLagOfNorthdHasGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list dependency.List
		server := &globalServer{connection: &newFake(t).server}
		go (&Session{session: server}).followNorthd(dependency.NewContext(t.Context(), &list))
		time.Sleep(time.Hour + time.Second)
		server.isStopped.Store(true)
		server.nbCfg.Add(1)
		time.Sleep(3 * northdInterval)
		if all := list.States(); len(all.InError()) != 1 || all.Err() != nil {
			t.Errorf("want an error that doesn't count yet, got %+v", all)
		}
		time.Sleep(time.Minute)
		if list.States().Err() == nil {
			t.Error("a lasting lag doesn't count")
		}
	})
}

func TestRequestRevealsAnIdleNorthdThatHasStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list dependency.List
		server := &globalServer{connection: &newFake(t).server}
		go (&Session{session: server}).checkNorthdOnRequest(dependency.NewContext(t.Context(), &list))
		synctest.Wait()
		request := func() dependency.States {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			list.Request(ctx, dependency.Northd)
			return list.States()
		}
		if all := request(); len(all) != 1 || len(all.InError()) > 0 {
			t.Errorf("want a success, got %+v", all)
		}
		if request(); server.nbCfg.Load() != 1 {
			t.Errorf("two requests at once have made %d increments", server.nbCfg.Load())
		}
		time.Sleep(time.Second)
		server.isStopped.Store(true)
		if all := request(); len(all.InError()) != 1 || all.Err() != nil {
			t.Errorf("want an error that doesn't count yet, got %+v", all)
		}
		time.Sleep(time.Minute)
		if request().Err() == nil || server.nbCfg.Load() != 2 {
			t.Errorf("a lasting stop must count without a further increment, but there were %d", server.nbCfg.Load())
		}
		server.isStopped.Store(false)
		time.Sleep(maxNorthdPause + time.Second)
		if all := list.States(); len(all.InError()) > 0 {
			t.Errorf("the error outlasts the repair: %+v", all)
		}
	})
}
