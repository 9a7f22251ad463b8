// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// echoHeaders is the length of the IPv4 and ICMP headers of a ping.
const echoHeaders = 28

// Pings is a ping(8) that runs until Stop. Its packets must not be fragmented.
type Pings struct {
	cmd   *exec.Cmd
	ended chan struct{}
	// control is nil unless the pings are small.
	control *ControlStream

	mu sync.Mutex
	// answers are those since the last Result, after the last one before it.
	answers []answer
	tooLong string // what ping first said of a packet that was too long for the way
	// bufferErr says why ping's receive buffer could not be enlarged.
	bufferErr error
}

type answer struct {
	number uint16 // of the packet, modulo 65536
	at     time.Time
}

// PingResult describes the pings of some time.
type PingResult struct {
	Sent, Lost int
	// LostInStalls counts the small pings that were lost while the machine or a switch stalled. Lost leaves them out.
	LostInStalls int
	// Gap is the longest time without an answer.
	Gap time.Duration
}

func (r PingResult) String() string {
	text := fmt.Sprintf("%d of %d lost, longest gap %v", r.Lost, r.Sent, r.Gap.Round(time.Millisecond))
	if r.LostInStalls > 0 {
		text += fmt.Sprintf(", and %d more lost while the machine or a switch stalled", r.LostInStalls)
	}
	return text
}

// StartPings pings an address 100 times a second with packets of full size, from a network namespace of AddNetns, or
// from the physical network if netns is empty.
func (l *Lab) StartPings(ctx context.Context, netns string, to netip.Addr) (*Pings, error) {
	return l.startPings(ctx, netns, to, "-i0.01", fmt.Sprint("-s", l.mtu()-echoHeaders))
}

// StartSmallPings is StartPings for a test that tolerates no loss. While ovs-vswitchd or ping stalls on a busy machine,
// the packets wait in the buffer of a socket. So the packets are small, and the buffers are enlarged. A stall can still
// cost packets, for example when ARP goes unanswered, so each loss is compared with a ControlStream.
func (l *Lab) StartSmallPings(ctx context.Context, netns string, to netip.Addr) (*Pings, error) {
	return l.startSmallPings(ctx, netns, to, "-i0.01")
}

// StartSlowPings is StartSmallPings with ten packets a second, for pings that last long. The first Result also counts
// the losses before the first answer.
func (l *Lab) StartSlowPings(ctx context.Context, netns string, to netip.Addr) (*Pings, error) {
	beforeFirst := answer{number: 0, at: time.Now()}
	p, err := l.startSmallPings(ctx, netns, to, "-i0.1")
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answers = slices.Insert(p.answers, 0, beforeFirst)
	return p, nil
}

func (l *Lab) startSmallPings(ctx context.Context, netns string, to netip.Addr, interval string) (*Pings, error) {
	if err := l.EnlargeSwitchBuffers(); err != nil {
		return nil, err
	}
	p, err := l.startPings(ctx, netns, to, interval)
	if err != nil {
		return nil, err
	}
	p.control = l.StartControlStream(ctx)
	return p, nil
}

func (l *Lab) startPings(ctx context.Context, netns string, to netip.Addr, options ...string) (*Pings, error) {
	args := append(options, "-Mdo", to.String())
	p := &Pings{cmd: l.InPhys(ctx, "ping", args...), ended: make(chan struct{})}
	if netns != "" {
		p.cmd = l.InNetns(ctx, netns, "ping", args...)
	}
	out, err := p.cmd.StdoutPipe()
	if err == nil {
		p.cmd.Stderr = p.cmd.Stdout
		err = p.cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	go p.read(bufio.NewScanner(out))
	return p, nil
}

// read follows ping's output until it ends. Ping sets the size of its receive buffer when it starts, so that buffer is
// enlarged only after the first line. That line doesn't come before the first answer.
func (p *Pings) read(lines *bufio.Scanner) {
	defer close(p.ended)
	for isFirst := true; lines.Scan(); isFirst = false {
		if isFirst {
			p.enlargeBuffer()
		}
		p.note(time.Now(), lines.Text())
	}
}

func (p *Pings) enlargeBuffer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bufferErr = enlargeBuffers(p.cmd.Process.Pid)
}

// note records what a line of ping's output reports.
func (p *Pings) note(now time.Time, line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if strings.Contains(line, "Frag needed") || strings.Contains(line, "message too long") {
		p.tooLong = cmp.Or(p.tooLong, line)
	}
	_, rest, _ := strings.Cut(line, "icmp_seq=")
	var n uint16
	if _, err := fmt.Sscan(rest, &n); err == nil && strings.HasSuffix(rest, " ms") {
		p.answers = append(p.answers, answer{n, now})
	}
}

// Result waits for a number of further answers. It returns how the pings have gone since the last Result, or since
// the first answer. It returns an error if a packet would have had to be fragmented.
func (p *Pings) Result(ctx context.Context, further int) (PingResult, error) {
	p.mu.Lock()
	enough := len(p.answers) + further
	p.mu.Unlock()
	err := await(ctx, fmt.Sprintf("%d answers to %q", further, p.cmd.Args), func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return len(p.answers) >= enough || p.tooLong != ""
	})
	if err != nil {
		return PingResult{}, err
	}
	return p.result()
}

func (p *Pings) result() (r PingResult, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.tooLong != "" {
		return r, fmt.Errorf("a packet of full size doesn't pass: %s", p.tooLong)
	}
	if p.bufferErr != nil {
		return r, fmt.Errorf("enlarge the receive buffer of %q: %w", p.cmd.Args, p.bufferErr)
	}
	last := len(p.answers) - 1
	r.Sent = int(p.answers[last].number - p.answers[0].number)
	if p.control != nil {
		r.LostInStalls = countLostInStalls(p.answers, p.control.Stalled)
	}
	r.Lost = r.Sent - last - r.LostInStalls
	for i, a := range p.answers[1:] {
		r.Gap = max(r.Gap, a.at.Sub(p.answers[i].at))
	}
	p.answers = p.answers[last:]
	return r, nil
}

// countLostInStalls counts the pings without an answer for which stalls fill the time between the answers around them.
func countLostInStalls(answers []answer, stalled func(from, to time.Time) bool) int {
	first := answers[0].number
	// A switch may reorder packets, and the numbers start again at 0.
	byNumber := slices.SortedFunc(slices.Values(answers), func(a, b answer) int { return cmp.Compare(a.number-first, b.number-first) })
	sent, lost := answers[len(answers)-1].number-first, 0
	for i, next := range byNumber[1:] {
		previous := byNumber[i]
		if missing := int(next.number-previous.number) - 1; missing > 0 && next.number-first <= sent && stalled(previous.at, next.at) {
			lost += missing
		}
	}
	return lost
}

// Stop ends the pings.
func (p *Pings) Stop() error {
	if p.control != nil {
		p.control.Stop()
	}
	if err := p.cmd.Process.Signal(syscall.SIGINT); err != nil {
		return err
	}
	<-p.ended
	_ = p.cmd.Wait() // it fails if a ping was lost
	return nil
}
