// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package panics keeps a bug in the work on one object, attachment or frame from ending the whole process.
//
// A [Catcher] turns a panic into an error, counts it, and logs its stack once. Its caller decides what becomes of the
// subject of the work. Code that runs under a Catcher must release its locks with defer.
//
// A test binary contains only the panics that a test has injected. Any other one fails the test, as it would without a
// Catcher.
package panics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// Error is what a contained panic is turned into. It is the same each time that a bug strikes in the same way.
type Error struct{ Value string }

func (e Error) Error() string { return "internal error, which is a bug in ovn-dhcp-ipam: " + e.Value }

// Is reports whether an error is, or wraps, a contained panic.
func Is(err error) bool { return errors.As(err, new(Error)) }

// Injected is the value of a panic that a test has asked for. It names the moment.
type Injected string

func (i Injected) String() string { return "injected fault " + string(i) }

// Fatal is the value of a panic after which its goroutine must not go on. No Catcher contains it.
type Fatal string

// site identifies the place of a panic by its innermost callers.
type site [8]uintptr

// caught is a panic, with the stack of the goroutine in which it began.
type caught struct {
	value any
	stack []byte
	site  site
}

// Error is what the runtime prints if nothing contains the panic.
func (p *caught) Error() string { return fmt.Sprintf("%v\n\n%s", p.value, p.stack) }

// catch calls do, and returns its panic or nil.
func catch(do func()) (p *caught) {
	defer func() {
		switch value := recover().(type) {
		case nil:
		case *caught:
			p = value
		default:
			p = &caught{value: value, stack: debug.Stack()}
			runtime.Callers(3, p.site[:])
		}
	}()
	do()
	return nil
}

// Occurs reports whether do panics. It neither counts nor logs that, so the caller has to repeat the work under a Catcher.
func Occurs(do func()) bool { return catch(do) != nil }

// Catcher contains panics. It is safe for concurrent use. A nil Catcher contains none.
type Catcher struct {
	// Inject reports whether to panic at a moment, which is "before" or "after", the work and its subject. It is nil
	// unless a test sets it, or the program is built with the tag faultinjection.
	Inject func(moment string) bool
	// OnPanic, unless it is nil, is called for each contained panic. It must not block, since the caller of Do may hold locks.
	OnPanic func(subject string, bug error)

	log    *slog.Logger
	total  *prometheus.CounterVec
	logged sync.Map // the sites whose stack is in the log
}

// NewCatcher returns a Catcher that logs to log.
func NewCatcher(log *slog.Logger) *Catcher {
	total := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "ovn_dhcp_ipam_panics_total",
		Help: "Bugs (Go panics) that stopped the daemon's work on one object, interface or frame.",
	}, []string{"work"})
	return &Catcher{Inject: injector(), log: log, total: total}
}

// Register registers the counter of panics, which all Catchers of a registry share. with may be nil. Call it before Do.
func (c *Catcher) Register(with prometheus.Registerer) error {
	if with == nil {
		return nil
	}
	err := with.Register(c.total)
	if other, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
		if shared, ok := other.ExistingCollector.(*prometheus.CounterVec); ok {
			c.total = shared
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	return nil
}

// Do calls do, and returns an Error if that panics. work is a label of the metric, so it must be a constant. subject says
// in the log what was worked on.
func (c *Catcher) Do(work, subject string, do func()) error {
	if c == nil {
		do()
		return nil
	}
	p := catch(func() {
		c.inject("before", work, subject)
		do()
		c.inject("after", work, subject)
	})
	if p == nil {
		return nil
	}
	if _, fatal := p.value.(Fatal); fatal {
		panic(p)
	}
	if _, injected := p.value.(Injected); !injected && isTestBinary() {
		panic(p)
	}
	value := fmt.Sprintf("%.300s", fmt.Sprint(p.value))
	c.total.WithLabelValues(work).Inc()
	if _, logged := c.logged.LoadOrStore(p.site, true); !logged {
		c.log.Error("recovered from a panic; please report this bug", "work", work, "subject", subject, "panic", value, "stack", string(p.stack))
	}
	if c.OnPanic != nil {
		c.OnPanic(subject, Error{value})
	}
	return Error{value}
}

// isTestBinary reports whether "go test" has built this program.
func isTestBinary() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && strings.HasSuffix(info.Path, ".test")
}

// Try is like Do for work that can fail. It returns the error of do if that doesn't panic.
func (c *Catcher) Try(work, subject string, do func() error) (err error) {
	if bug := c.Do(work, subject, func() { err = do() }); bug != nil {
		return bug
	}
	return err
}

func (c *Catcher) inject(when, work, subject string) {
	if c.Inject == nil {
		return
	}
	if moment := when + " " + work + " " + subject; c.Inject(moment) {
		panic(Injected(moment))
	}
}

type catcherKey struct{}

// NewContext returns a context that carries a Catcher. That is how a daemon passes it to public packages, whose
// configurations can't have a field of an internal type.
func NewContext(ctx context.Context, c *Catcher) context.Context {
	return context.WithValue(ctx, catcherKey{}, c)
}

// FromContext returns the Catcher of a context, or nil if it has none.
func FromContext(ctx context.Context) *Catcher {
	c, _ := ctx.Value(catcherKey{}).(*Catcher)
	return c
}

// Share does work to which many objects contribute. If that panics, Share finds the objects to blame by halving, and does
// the work without them. So do may be called several times, and its last call counts. It must leave out the contributors
// in blamed, which has the panic of each.
//
// contributors returns the names of the objects. Of two that cause a panic only together, the later one is blamed.
// Share returns an error if the work panics even without any of them.
func (c *Catcher) Share(work, subject string, contributors func() []string, do func(blamed map[string]error)) error {
	blamed := map[string]error{}
	try := func() error {
		return c.Do(work, subject, func() {
			do(blamed)
			c.injectContributors(work, contributors, blamed)
		})
	}
	bug := try()
	if bug == nil {
		return nil
	}
	all := contributors()
	blame(blamed, all, bug)
	if err := try(); err != nil {
		return err
	}
	acquit(blamed, all, try)
	return try()
}

// acquit removes those of the suspects from blamed with which try succeeds.
func acquit(blamed map[string]error, suspects []string, try func() error) {
	for _, name := range suspects {
		delete(blamed, name)
	}
	bug := try()
	if bug == nil {
		return
	}
	blame(blamed, suspects, bug)
	if half := len(suspects) / 2; half > 0 {
		acquit(blamed, suspects[:half], try)
		acquit(blamed, suspects[half:], try)
	}
}

func blame(blamed map[string]error, names []string, bug error) {
	for _, name := range names {
		blamed[name] = bug
	}
}

// injectContributors offers a test the moment "during", the work and the name of each contributor that takes part.
func (c *Catcher) injectContributors(work string, contributors func() []string, blamed map[string]error) {
	if c == nil || c.Inject == nil {
		return
	}
	for _, name := range contributors() {
		if blamed[name] == nil {
			c.inject("during", work, name)
		}
	}
}

// Group is like a sync.WaitGroup, but passes a panic of its goroutines on to the caller of Wait. Work under a Catcher
// starts its goroutines with it, since a Catcher sees only the panics of its own goroutine.
type Group struct {
	running sync.WaitGroup
	first   atomic.Pointer[caught]
}

// Go calls do in a new goroutine.
func (g *Group) Go(do func()) {
	g.running.Go(func() { g.Do(do) })
}

// Do calls do in the caller's goroutine, and keeps its panic for Wait. It is for a goroutine that a library has started.
func (g *Group) Do(do func()) {
	g.first.CompareAndSwap(nil, catch(do))
}

// Wait waits for the goroutines of Go, and then repeats the first panic with its original stack.
func (g *Group) Wait() {
	g.running.Wait()
	if p := g.first.Load(); p != nil {
		panic(p)
	}
}
