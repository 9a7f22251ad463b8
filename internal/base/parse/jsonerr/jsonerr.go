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
	message := fmt.Sprintf("Invalid value: %s: must be %s", formatValueAt(data, wrong.Offset), describeType(wrong.Type))
	if wrong.Field != "" {
		message = fieldPath(wrong.Field) + ": " + message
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

// fieldPath writes a path as Kubernetes does, such as "routes[1].dst". encoding/json gives a JSON pointer with dots for
// slashes. Its keys come from the input, so the result is cut short.
func fieldPath(field string) string {
	var path strings.Builder
	for token := range jsontext.Pointer("/" + strings.ReplaceAll(field, ".", "/")).Tokens() {
		if _, err := strconv.Atoi(token); err == nil {
			path.WriteString("[" + token + "]")
		} else {
			path.WriteString("." + token)
		}
	}
	return fmt.Sprintf("%.120s", strings.TrimPrefix(path.String(), "."))
}

// formatValueAt formats, for a message, the JSON value whose first token ends at an offset.
func formatValueAt(data []byte, offset int64) string {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	token, err := decoder.Token()
	for err == nil && decoder.InputOffset() < offset {
		token, err = decoder.Token()
	}
	switch token {
	case json.Delim('{'):
		return "{...}"
	case json.Delim('['):
		return "[...]"
	}
	if text, ok := token.(string); ok {
		return fmt.Sprintf("%.60q", text)
	}
	return fmt.Sprintf("%.60v", token)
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
