// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package panics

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
