// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"strings"
)

// transaction is a record of a database's file, see ovsdb(5). It has the changed rows by table.
type transaction map[string]json.RawMessage

// fileOfDatabase returns the path of a file that a lab keeps beside a database's socket.
func fileOfDatabase(endpoint, extension string) string {
	return strings.TrimSuffix(strings.TrimPrefix(endpoint, "unix:"), ".sock") + extension
}

// readTransactions returns the transactions in the file of a lab's database, except one that is still being written.
func readTransactions(endpoint string) ([]transaction, error) {
	file := fileOfDatabase(endpoint, ".db")
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var all []transaction
	for line := range bytes.Lines(data) {
		if !bytes.HasSuffix(line, []byte("\n")) {
			break
		}
		if bytes.HasPrefix(line, []byte("OVSDB ")) {
			continue // the record's length
		}
		var tables transaction
		if err := json.Unmarshal(line, &tables); err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		all = append(all, tables)
	}
	return all, nil
}
