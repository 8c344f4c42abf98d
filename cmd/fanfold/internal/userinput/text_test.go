package userinput

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func utf16Of(order binary.AppendByteOrder, text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

func TestJSON_WhatEditorsSaveIsTheCleanFile(t *testing.T) {
	const clean = "{\n \"to\": \"Zürich 🚀\"}"
	windows := strings.ReplaceAll(clean, "\n", "\r\n") + "\r\n"
	for name, file := range map[string]string{
		"clean":                    clean,
		"CRLF":                     windows,
		"a byte order mark":        "\ufeff" + windows,
		"two of them":              "\ufeff\ufeff" + clean,
		"UTF-16, little end first": utf16Of(binary.LittleEndian, "\ufeff"+windows),
		"UTF-16, big end first":    utf16Of(binary.BigEndian, "\ufeff"+clean),
	} {
		if got, err := JSON([]byte(file)); err != nil || string(got) != clean {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestJSON_MistakesHavePlaceAndCause(t *testing.T) {
	for file, want := range map[string]string{
		"":                           "line 1, column 1: the input is empty",
		"\ufeff\r\n":                 "line 1, column 1: the input is empty",
		`{"a":1,}`:                   "line 1, column 7: extra comma",
		"[1,\r\n 2,\r\n]":            "line 2, column 3: extra comma",
		"[1,,2]":                     "line 1, column 3: extra comma",
		"{\n // who\n \"a\":1}":      "line 2, column 2: JSON does not allow comments",
		"# who\n1":                   "line 1, column 1: JSON does not allow comments",
		"{\"ü\":1} /* x */":          "line 1, column 9: JSON does not allow comments",
		"{'a':1}":                    "line 1, column 2: single-quoted string",
		"{“a”:1}":                    "line 1, column 2: typographic quote",
		"{a:1}":                      `line 1, column 2: a needs "quotes"`,
		"hello":                      `line 1, column 1: hello needs "quotes"`,
		"{\"a\":True}":               "line 1, column 6: write true in lowercase",
		"[NaN]":                      "line 1, column 2: NaN is not a JSON number",
		"[None]":                     "line 1, column 2: None is not valid JSON: use null",
		"{\"a\":\n[1,2":              "line 2, column 5: unexpected end of input",
		"{\"a\":\u00a01}":            "line 1, column 6: invisible character (U+00A0)",
		"{\"a\":1}\n{\"a\":2}":       "line 2, column 1: unexpected '{' after the end",
		"\"a\nb\"":                   "line 1, column 3: line break inside a string",
		"\"Z\xfcrich\"":              "not UTF-8 at byte 2; it looks like Latin-1",
		"\"5 \x80\"":                 "not UTF-8 at byte 3; it looks like Windows-1252",
		"\"Z\xc3":                    "not UTF-8 at byte 2",
		"\xff\xfe\x00\x00a\x00\x00":  "UTF-32",
		"\xff\xfe[\x00]":             "incomplete character",
		"[\x00]\x00":                 "UTF-16 without a byte order mark",
		"\x00[\x00]":                 "UTF-16 without a byte order mark",
		"\xff\xfe\x00\xd8a\x00":      "incomplete character",
		"\x1f\x8b\x08":               "decompress it first",
		`{"a":"C:\Temp"}`:            "line 1, column 9: unescaped backslash inside a string",
		`{"a":"C:\users"}`:           "line 1, column 9: unescaped backslash inside a string",
		`{"zip":01067}`:              "line 1, column 8: number with a leading 0",
		`["\\ud800", "Z\udcfcrich"]`: `line 1, column 15: \udcfc is an unpaired surrogate`,
		`"\ud83d\ude80\ud83d"`:       "line 1, column 14: \\ud83d is an unpaired surrogate",
	} {
		if got, err := Input([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %q, %v; want %q", file, got, err, want)
		}
	}
}

func FuzzJSON(f *testing.F) {
	seeds := testrun.FuzzSeeds(`{"a":1,}`, "\xff\xfe1\x00", "\ufeff[1, {\"a\": null}]\r\n")
	testrun.FuzzBatch{Seeds: seeds}.Fuzz(f, func(t *testing.T, raw []byte) {
		doc, err := JSON(raw)
		if err == nil {
			if again, err := JSON(doc); err != nil || string(again) != string(doc) {
				t.Errorf("%q is read as %q, and that as %q, %v", raw, doc, again, err)
			}
		}
	})
}
