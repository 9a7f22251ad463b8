// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
)

// rpc speaks JSON-RPC 1.0 over one stream, as OVSDB servers do (RFC 7047, 4). The first error ends it.
//
// One goroutine reads. It handles each message before it reads the next one, so everything takes effect in
// the server's order. ovsdb-server sends the updates that a transaction causes before its reply
// (ovsdb-server(7), 4.1.5). So when a call of "transact" returns, its updates have taken effect.
type rpc struct {
	update func(tables json.RawMessage) error // for each notification "update2"

	requests chan []byte     // to be written
	ended    <-chan struct{} // closed at the first error
	end      func(error)
	reason   func() error // why it has ended, as an ErrEnded
	running  sync.WaitGroup

	last    atomic.Uint64 // id of a request
	waiting sync.Map      // by request id: a func(message) for the reply
}

// message is any message from a server: a reply, a request or a notification. Its fields are valid only
// while it is handled.
type message struct {
	Method string
	Params json.RawMessage
	ID     json.RawMessage
	Result json.RawMessage
	Error  json.RawMessage
}

// newRPC starts an rpc on a stream. It runs until close or the first error.
func newRPC(stream io.ReadWriteCloser, update func(tables json.RawMessage) error) *rpc {
	lasting, end := context.WithCancelCause(context.Background())
	r := &rpc{
		update: update, requests: make(chan []byte), ended: lasting.Done(),
		end:    func(err error) { end(fmt.Errorf("%w: %w", ErrEnded, err)) },
		reason: func() error { return context.Cause(lasting) },
	}
	r.running.Go(func() { r.end(r.read(stream)) })
	r.running.Go(func() { r.end(r.write(stream)) })
	r.running.Go(func() { <-r.ended; stream.Close() }) // ends a pending read or write
	return r
}

// close ends the connection, and waits for all its goroutines.
func (r *rpc) close() {
	r.end(errors.New("closed"))
	r.running.Wait()
}

// call sends a request, and has take read the result before the next message is read. It returns
// after that, or when ctx or the connection ends.
func (r *rpc) call(ctx context.Context, method string, params any, take func(result json.RawMessage) error) error {
	done := make(chan error, 1)
	id := r.last.Add(1)
	r.waiting.Store(id, func(m message) {
		if len(m.Error) > 0 && string(m.Error) != "null" {
			done <- fmt.Errorf("%s: the server answers with error %s", method, m.Error)
		} else {
			done <- take(m.Result)
		}
	})
	request, err := json.Marshal(map[string]any{"method": method, "params": params, "id": id})
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	if hasNull(request) {
		r.waiting.Delete(id)
		return errNullByte
	}
	for unsent := r.requests; ; {
		select {
		case unsent <- request:
			unsent = nil
		case err := <-done:
			return err
		case <-ctx.Done():
			if unsent != nil {
				r.waiting.Delete(id)
			}
			return ctx.Err()
		case <-r.ended:
			return r.reason()
		}
	}
}

var errNullByte = &Refusal{math.MaxInt, "syntax error", "a string has a null byte"}

// hasNull reports whether a string in a JSON text has a null byte. ovsdb-server takes such a text
// for invalid JSON, and hangs up.
func hasNull(text []byte) bool {
	null := []byte(`\u0000`)
	return bytes.Contains(text, null) && bytes.Contains(bytes.ReplaceAll(text, []byte(`\\`), nil), null)
}

func (r *rpc) write(stream io.Writer) error {
	for {
		select {
		case text := <-r.requests:
			if _, err := stream.Write(text); err != nil {
				return err
			}
		case <-r.ended:
			return nil
		}
	}
}

// read returns when the stream ends or has an unexpected message.
func (r *rpc) read(stream io.Reader) error {
	for messages := newMessageDecoder(stream); ; {
		text, err := messages.ReadValue()
		if err != nil {
			return fmt.Errorf("read from the server: %w", err)
		}
		if len(text) > 1<<20 {
			// A decoder's buffer never shrinks, and can be more than twice as large as the message. So it is dropped
			// before the message's rows take memory too.
			text = bytes.Clone(text)
			stream = io.MultiReader(bytes.NewReader(bytes.Clone(messages.UnreadBuffer())), stream)
			messages = newMessageDecoder(stream)
		}
		if err := r.takeText(text); err != nil {
			return fmt.Errorf("read from the server: %w", err)
		}
	}
}

func newMessageDecoder(stream io.Reader) *jsontext.Decoder {
	return jsontext.NewDecoder(stream, jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
}

// takeText handles a message without copying it.
func (r *rpc) takeText(text []byte) error {
	var m message
	p := parser{Decoder: newMessageDecoder(bytes.NewBuffer(text))}
	err := p.object(func(name string) (err error) {
		switch name {
		case "method":
			m.Method, err = p.string()
		case "params":
			m.Params, err = p.raw(text)
		case "id":
			m.ID, err = p.raw(text)
		case "result":
			m.Result, err = p.raw(text)
		case "error":
			m.Error, err = p.raw(text)
		default:
			err = p.SkipValue()
		}
		return err
	})
	if err != nil {
		return err
	}
	return r.take(m)
}

func (r *rpc) take(m message) error {
	switch m.Method {
	case "update2":
		var params []json.RawMessage
		if err := json.Unmarshal(m.Params, &params); err != nil || len(params) != 2 {
			return fmt.Errorf("malformed update %.100s", m.Params)
		}
		return r.update(params[1])
	case "echo":
		reply, err := json.Marshal(map[string]any{"result": m.Params, "error": nil, "id": m.ID})
		// Don't wait here: the server may not read until it has written all that it has to say.
		r.running.Go(func() {
			select {
			case r.requests <- reply:
			case <-r.ended:
			}
		})
		return err
	case "":
		var id uint64
		if err := json.Unmarshal(m.ID, &id); err != nil {
			return fmt.Errorf("id of a reply: %w", err)
		}
		take, ok := r.waiting.LoadAndDelete(id)
		if !ok {
			return fmt.Errorf("reply to unknown request %d", id)
		}
		take.(func(message))(m)
		return nil
	}
	return fmt.Errorf("unexpected method %q", m.Method)
}
