// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"io"
	"sync"
	"time"
)

// progressInterval is the time before the first line of progress, and the least time between two lines. Tests change it.
var progressInterval = 2 * time.Second

// progress says what a command is doing once that takes long. Quick work prints nothing. Its methods are safe for
// concurrent use, and do nothing on a nil pointer.
type progress struct {
	w io.Writer

	mu               sync.Mutex
	timer            *time.Timer
	current, printed string
	// currentFormat and printedFormat tell the lines of one activity from those of another.
	currentFormat, printedFormat string
	isStopped                    bool
}

// startProgress begins to report to w, which is usually the standard error. Call stop before you print the result.
func startProgress(w io.Writer) *progress {
	p := &progress{w: w}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer = time.AfterFunc(progressInterval, p.report)
	return p
}

// set replaces the line that is printed next, such as "read 500 pods".
func (p *progress) set(format string, args ...any) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current = fmt.Sprintf(format, args...)
	p.currentFormat = format
}

// count is like set, for a format with two numbers. Once a part of a count is printed, so is its end. Otherwise the
// work would seem to have stopped there.
func (p *progress) count(format string, done, total int) {
	if p == nil {
		return
	}
	p.set(format, done, total)
	p.mu.Lock()
	defer p.mu.Unlock()
	if done == total && p.printedFormat == format && !p.isStopped {
		p.printNews()
	}
}

// printNews prints the current line if it has changed. The caller holds the lock.
func (p *progress) printNews() {
	if p.current == p.printed {
		return
	}
	printLine(p.w, "%s", p.current)
	p.printed = p.current
	p.printedFormat = p.currentFormat
}

func (p *progress) report() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isStopped {
		return
	}
	p.printNews()
	p.timer.Reset(progressInterval)
}

// stop ends the reports. It may be called more than once.
func (p *progress) stop() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isStopped = true
	p.timer.Stop()
}
