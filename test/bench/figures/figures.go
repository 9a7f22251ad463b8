// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package figures is the file in which a run of a benchmark is saved.
package figures

import (
	"encoding/json"
	"fmt"
	"os"
	"time"
)

// Run is all that one run has measured, and on what.
type Run struct {
	Began   time.Time `json:"began"`
	Command []string  `json:"command"`
	// Tiny is set if the run only shows that the parts work.
	Tiny    bool    `json:"tiny,omitempty"`
	Machine Machine `json:"machine"`
	// Versions has the programs' versions by their names.
	Versions map[string]string `json:"versions,omitempty"`
	Parts    []Part            `json:"parts"`
}

// Part is the result of one part.
type Part struct {
	Name    string  `json:"name"`
	Seconds float64 `json:"seconds"`
	// Failure is the reason if the part has failed. Logs is then the folder with its logs.
	Failure string   `json:"failure,omitempty"`
	Logs    string   `json:"logs,omitempty"`
	Figures []Figure `json:"figures"`
}

// Figure is a row of a table.
type Figure struct {
	// Table is the table's title.
	Table string `json:"table"`
	Name  string `json:"name"`
	Got   string `json:"got"`
	// Yardstick is what Got is compared with. Ratio is Got divided by it.
	Yardstick string  `json:"yardstick,omitempty"`
	Ratio     float64 `json:"ratio,omitempty"`
	Goal      string  `json:"goal,omitempty"`
	// Missed is set if the figure has a goal and doesn't meet it.
	Missed bool `json:"missed,omitempty"`
	// Chart is the figure's label in the chart. Without one it isn't drawn.
	Chart string `json:"chart,omitempty"`
	// Work is how long a fixed piece of work took meanwhile, if that was measured.
	Work time.Duration `json:"work,omitempty"`
}

// Save writes the run to a file.
func (r Run) Save(file string) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(data, '\n'), 0o644)
}

// Load reads a file that Save has written.
func Load(file string) (Run, error) {
	var r Run
	data, err := os.ReadFile(file)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return r, fmt.Errorf("%s: %w", file, err)
	}
	return r, nil
}
