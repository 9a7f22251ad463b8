// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package manual keeps the output of commands in the manual current.
//
// A page shows output in a code block of the language "console", below a line with "$ " and the command. A scenario
// brings about the state that the page describes, and calls Shows. With UPDATE_MANUAL=1, Shows writes the real output into the page.
package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// Output names the output of one command on a page.
type Output struct {
	// Page is a path from the checkout's root, such as "docs/guides/networks.md".
	Page string
	// Command is the text after "$ ".
	Command string
	// Skip is the number of times that the page shows the same command further up.
	Skip int
	// Await has texts that the real output must contain, where any white space counts as one space. They tell an update
	// when the state has been reached. They also check values that the comparison ignores, such as a static address.
	Await []string
	// Only has regular expressions that choose an excerpt: the lines that match, each with the further indented lines
	// below it. A line "[...]" stands for the others. Without Only, the page shows all lines.
	Only []string
	// Varies has regular expressions for text that differs between runs, such as `\d+ frames`. The comparison always
	// ignores white space, IP and MAC addresses, times, durations, and the random ends of launcher pods' names.
	Varies []string
}

// steadyFor is how long an output must stay the same before an update writes it.
const steadyFor = 3 * time.Second

// labNotice matches a line that status prints only because a lab's daemons don't run in pods.
var labNotice = regexp.MustCompile(`(?m)^ *not read: the daemons' pods, .* has none\n`)

// pages keeps parallel scenarios from reading or writing a page while another one updates it.
var pages sync.Mutex

// Shows calls run until it returns the output that the page shows, and fails the test if it never does. The state
// must last, because a busy machine can miss a passing one. The test must run in a folder directly below test/.
func Shows(t testing.TB, o Output, run func() string) {
	t.Helper()
	shown, err := o.read()
	if err != nil {
		t.Fatal(err)
	}
	var previous string
	var since time.Time
	poll.Eventually(t, func() error {
		whole := labNotice.ReplaceAllString(run(), "")
		for _, text := range o.Await {
			if !strings.Contains(oneLine(whole), oneLine(text)) {
				return fmt.Errorf("%s: %q doesn't say %q:\n%s", o.Page, o.Command, text, whole)
			}
		}
		got := excerpt(whole, o.Only)
		essence := withoutVarying(InDefault(got), o.Varies)
		if essence == "" {
			return fmt.Errorf("%s: %q prints nothing to show:\n%s", o.Page, o.Command, whole)
		}
		if essence == withoutVarying(InDefault(labNotice.ReplaceAllString(shown, "")), o.Varies) {
			return nil
		}
		if essence != previous {
			previous = essence
			since = time.Now()
		}
		if os.Getenv("UPDATE_MANUAL") == "1" && time.Since(since) >= steadyFor {
			return o.write(got)
		}
		return fmt.Errorf("%s shows for %q:\n%s\nbut it prints:\n%s\nIf that is right, run the test with UPDATE_MANUAL=1", o.Page, o.Command, shown, got)
	})
}

func (o Output) file() string { return filepath.Join("../..", o.Page) }

func (o Output) read() (string, error) {
	pages.Lock()
	defer pages.Unlock()
	page, err := os.ReadFile(o.file())
	if err != nil {
		return "", err
	}
	found, err := o.find(string(page))
	return found.output, err
}

func (o Output) write(output string) error {
	pages.Lock()
	defer pages.Unlock()
	page, err := os.ReadFile(o.file())
	if err != nil {
		return err
	}
	found, err := o.find(string(page))
	if err != nil {
		return err
	}
	if examplesNamespace.MatchString(found.output) {
		output = inExamplesNamespace(output)
	}
	return os.WriteFile(o.file(), []byte(found.pageWith(output)), 0o644)
}
