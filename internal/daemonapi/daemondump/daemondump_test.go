// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package daemondump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

func TestCopy(t *testing.T) {
	dumping := func(text string, failure error) http.Handler {
		return Handler(func(_ context.Context, w io.Writer) error {
			_, err := io.WriteString(w, text)
			return errors.Join(err, failure)
		})
	}
	for name, test := range map[string]struct {
		handler       http.Handler
		text, failure string
	}{
		"whole":   {dumping("rows", nil), "rows", "<nil>"},
		"half":    {dumping("ro", errors.New("no\nsession")), "ro", "no session"},
		"none":    {dumping("", errors.New("no session")), "", "no session"},
		"no dump": {http.NotFoundHandler(), "", "the daemon answers 404 Not Found"},
	} {
		t.Run(name, func(t *testing.T) {
			socket := filepath.Join(t.TempDir(), "s")
			listener, err := net.Listen("unix", socket)
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			go http.Serve(listener, test.handler)
			var text strings.Builder
			err = Copy(t.Context(), &text, socket)
			if text.String() != test.text || fmt.Sprint(err) != test.failure {
				t.Errorf("got %q and error %v, want %q and %s", text.String(), err, test.text, test.failure)
			}
		})
	}
}
