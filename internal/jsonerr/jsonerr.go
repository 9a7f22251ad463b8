// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package jsonerr turns the errors of encoding/json into messages for the author of the JSON.
package jsonerr

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// explained has another message than the error that it wraps.
type explained struct {
	message string
	cause   error
}

func (e explained) Error() string { return e.message }
func (e explained) Unwrap() error { return e.cause }

// Explain wraps the error of decoding data. It says where a syntax error is, and names field and value of a wrong type.
func Explain(data []byte, err error) error {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		read := data[:min(int(syntax.Offset), len(data))]
		line := read[bytes.LastIndexByte(read, '\n')+1:]
		return fmt.Errorf("invalid JSON at line %d, column %d: %w", bytes.Count(read, []byte("\n"))+1, utf8.RuneCount(line), wholeCharacter(data[max(len(read)-1, 0):], err))
	}
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}
	message := fmt.Sprintf("Invalid value: %s: must be %s", valueAt(data, wrong.Offset), typeName(wrong.Type))
	if wrong.Field != "" {
		message = fieldPath(wrong.Field) + ": " + message
	}
	return explained{message: message, cause: err}
}

// wholeCharacter corrects an error about the character that rest begins with. encoding/json shows only its
// first byte, so that a typographic quote appears as 'â'.
func wholeCharacter(rest []byte, err error) error {
	character, size := utf8.DecodeRune(rest)
	if size <= 1 {
		return err
	}
	message := strings.Replace(err.Error(), fmt.Sprintf("%q", rest[0]), fmt.Sprintf("%#U", character), 1)
	return explained{message: message, cause: err}
}

// fieldPath leaves out the names of embedded structs.
func fieldPath(field string) string {
	names := strings.Split(field, ".")
	last := names[len(names)-1]
	parents := slices.DeleteFunc(names[:len(names)-1], func(name string) bool {
		return strings.IndexFunc(name, unicode.IsUpper) == 0
	})
	return strings.Join(append(parents, last), ".")
}

// valueAt shows the value whose first token ends at an offset.
func valueAt(data []byte, offset int64) string {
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

func typeName(t reflect.Type) string {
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
