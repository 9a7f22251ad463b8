// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package manual

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// omission stands for the lines that an excerpt leaves out.
const omission = "[...]\n"

// splitPage is a page that is split around one command's output. A block in a list has an indent.
type splitPage struct{ before, output, after, indent string }

var endOfOutput = regexp.MustCompile("(?m)^ *(```|\\$ )")

func (o Output) find(page string) (splitPage, error) {
	prompts := regexp.MustCompile(`(?m)^( *)\$ `+regexp.QuoteMeta(o.Command)+`\n`).FindAllStringSubmatchIndex(page, -1)
	if len(prompts) <= o.Skip {
		return splitPage{}, fmt.Errorf("%s has the line %q %d times, want at least %d", o.Page, "$ "+o.Command, len(prompts), o.Skip+1)
	}
	prompt := prompts[o.Skip]
	rest := page[prompt[1]:]
	end := endOfOutput.FindStringIndex(rest)
	if end == nil {
		return splitPage{}, fmt.Errorf("%s has %q outside of a code block", o.Page, o.Command)
	}
	return splitPage{before: page[:prompt[1]], output: rest[:end[0]], after: rest[end[0]:], indent: page[prompt[2]:prompt[3]]}, nil
}

func (p splitPage) pageWith(output string) string {
	page := p.before
	for line := range strings.Lines(output) {
		page += strings.TrimRight(p.indent+line, " \n") + "\n"
	}
	return page + p.after
}

// excerpt applies Output.Only.
func excerpt(output string, only []string) string {
	if len(only) == 0 {
		return output
	}
	chosen := regexp.MustCompile(strings.Join(only, "|"))
	var text string
	keeps := false
	chosenIndent := 0
	for line := range strings.Lines(output) {
		indent := len(line) - len(strings.TrimLeft(line, " "))
		if !keeps || indent <= chosenIndent {
			keeps = chosen.MatchString(strings.TrimSuffix(line, "\n"))
			chosenIndent = indent
		}
		if keeps {
			text += line
		} else if line != "\n" && !strings.HasSuffix(text, omission) {
			text += omission
		}
	}
	return text
}

var (
	// ages matches a clause that a finding gets only after some time.
	ages         = regexp.MustCompile(` \((first|last) seen [^)]* ago\)`)
	launcherName = regexp.MustCompile(`(virt-launcher-[\w-]+-)\w{5}\b`)
	maybeIPv6    = regexp.MustCompile(`\b[0-9a-f]+:[0-9a-f:]*(::|[0-9a-f])`)
	alwaysVaries = []string{
		`\b[0-9a-f]{2}(:[0-9a-f]{2}){5}\b`,
		`\b\d+(\.\d+){3}\b`,
		`\b(\d{4}-\d\d-\d\d[T ])?\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?`,
		`\b(\d+(\.\d+)?(ns|µs|ms|s|m|h|d))+\b`,
	}
)

// withoutVarying returns what is the same in the outputs of all runs.
func withoutVarying(output string, varies []string) string {
	text := oneLine(strings.ReplaceAll(output, omission, ""))
	text = ages.ReplaceAllString(text, "")
	text = launcherName.ReplaceAllString(text, "$1")
	text = maybeIPv6.ReplaceAllStringFunc(text, func(word string) string {
		if _, err := netip.ParseAddr(word); err != nil {
			return word
		}
		return "::"
	})
	for _, pattern := range slices.Concat(varies, alwaysVaries) {
		text = regexp.MustCompile(pattern).ReplaceAllString(text, "*")
	}
	return text
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
