// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package jsonerr turns the errors of encoding/json into messages for the author of the JSON.
package jsonerr

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// rewordedError replaces the message of the error that it wraps.
type rewordedError struct {
	message string
	cause   error
}

func (e rewordedError) Error() string { return e.message }
func (e rewordedError) Unwrap() error { return e.cause }

// Explain wraps the error from decoding data. For a syntax error it adds the line and column. For a value of the wrong
// type it names the field, the value and the expected type.
func Explain(data []byte, err error) error {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		read := data[:min(int(syntax.Offset), len(data))]
		line := read[bytes.LastIndexByte(read, '\n')+1:]
		return fmt.Errorf("invalid JSON at line %d, column %d: %w", bytes.Count(read, []byte("\n"))+1, utf8.RuneCount(line), showCodePoint(read, err))
	}
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}
	path, value := valueAt(data, wrong.Offset)
	message := fmt.Sprintf("Invalid value: %s: must be %s", value, describeType(wrong.Type))
	if path != "" {
		message = path + ": " + message
	}
	return rewordedError{message: message, cause: err}
}

// showCodePoint adds the code point to a syntax error about the last character that was read, unless that is ASCII. A typographic
// quote is otherwise hard to tell from a plain one.
func showCodePoint(read []byte, err error) error {
	character, size := utf8.DecodeLastRune(read)
	if size <= 1 {
		return err
	}
	message := strings.Replace(err.Error(), strconv.QuoteRune(character), fmt.Sprintf("%#U", character), 1)
	return rewordedError{message: message, cause: err}
}

// valueAt returns, for a message, the path and the text of the JSON value whose first token ends at an offset.
// UnmarshalTypeError.Field can't give the path, because it doesn't tell a key such as "10.0.0.1" from list indexes.
func valueAt(data []byte, offset int64) (path, value string) {
	decoder := jsontext.NewDecoder(bytes.NewReader(data), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	token, err := decoder.ReadToken()
	for err == nil && decoder.InputOffset() < offset {
		token, err = decoder.ReadToken()
	}
	switch token.Kind() {
	case '{':
		value = "{...}"
	case '[':
		value = "[...]"
	case '"':
		value = fmt.Sprintf("%.60q", token.String())
	default:
		value = fmt.Sprintf("%.60s", token.String())
	}
	return pathOf(decoder), value
}

// pathOf writes a decoder's position as Kubernetes does, such as "routes[1].dst". Its keys come from the input, so the result is
// cut short.
func pathOf(decoder *jsontext.Decoder) string {
	var path strings.Builder
	for i, name := range slices.Collect(decoder.StackPointer().Tokens()) {
		if parent, _ := decoder.StackIndex(i + 1); parent == '[' {
			path.WriteString("[" + name + "]")
		} else {
			path.WriteString("." + name)
		}
	}
	return fmt.Sprintf("%.120s", strings.TrimPrefix(path.String(), "."))
}

// describeType describes the JSON values that a Go type accepts.
func describeType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice, reflect.Array:
		return "a list"
	case reflect.Struct, reflect.Map:
		return "an object"
	}
	return "an integer"
}
