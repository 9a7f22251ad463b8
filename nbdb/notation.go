// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"github.com/ovn-org/libovsdb/mapper"
	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// These functions have libovsdb put values into the notation of RFC 7047, 5.1.

// must is for libovsdb's errors about a Go type or a column's name. These don't depend on the values,
// and northbound has checked both.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// modelColumns has the fields of a model by the names of their columns.
type modelColumns struct{ info *mapper.Info }

func columnsOf(m rowModel) modelColumns {
	return modelColumns{must(northbound().Model.NewModelInfo(m))}
}

func (c modelColumns) value(column string) any { return must(c.info.FieldByColumn(column)) }

func (c modelColumns) encode(column string) any {
	return must(libovsdb.NativeToOvs(c.info.Metadata.TableSchema.Column(column), c.value(column)))
}

// encodeRow returns the columns of a model that don't have their default value.
func encodeRow(m rowModel) libovsdb.Row {
	return must(northbound().Model.Mapper.NewRow(columnsOf(m).info))
}

func uuidAtom(uuid string) libovsdb.UUID { return libovsdb.UUID{GoUUID: uuid} }

func set[T any](elements ...T) libovsdb.OvsSet { return must(libovsdb.NewOvsSet(elements)) }

func uuidSet(uuids ...string) libovsdb.OvsSet {
	atoms := make([]any, len(uuids))
	for i, uuid := range uuids {
		atoms[i] = uuidAtom(uuid)
	}
	return libovsdb.OvsSet{GoSet: atoms}
}

func ovsMap(pairs map[string]string) libovsdb.OvsMap { return must(libovsdb.NewOvsMap(pairs)) }
