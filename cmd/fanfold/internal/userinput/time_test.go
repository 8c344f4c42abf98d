package userinput

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
)

func TestSpan(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "0s": 0, "1d": day, "2w": 14 * day, "1w1d12h": 8*day + 12*time.Hour, "1.5d": 36 * time.Hour, "-1d": -day,
		"1h30m": 90 * time.Minute, "250ms": 250 * time.Millisecond, "+5m": 5 * time.Minute,
		"1µs": time.Microsecond, ".5s": time.Second / 2,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("%q is %v, %v; want %v", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"": "use a form such as", "d": "use a form such as", "30": "use 30s for seconds", "1h30": "unit is missing",
		"1y": "the units are", "5 m": "the units are",
		"1..5s": "the units are", "200000d": "292 years", "100000d100000d": "292 years", "--1d": "use a form such as",
	} {
		if got, err := ParseDuration(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is %v, %v; want %q", text, got, err, want)
		}
	}
}

func TestMoment(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"now": "2026-11-24T12:00:00Z", "-1d": "2026-11-23T12:00:00Z", "2w": "2026-12-08T12:00:00Z",
		"2026-12-01": "2026-11-30T23:00:00Z", "2026-12-01 08:00": "2026-12-01T07:00:00Z",
		"2026-07-01T08:00":     "2026-07-01T06:00:00Z",
		"2026-12-01T08:00:00Z": "2026-12-01T08:00:00Z", "2026-12-01 08:00:00+02:00": "2026-12-01T06:00:00Z",
		"2026-12-01T08:00Z": "2026-12-01T08:00:00Z",
	} {
		if got, err := ParseTime(text, now, berlin); err != nil || got.UTC().Format(time.RFC3339) != want {
			t.Errorf("%q is %v, %v; want %s", text, got.UTC(), err, want)
		}
	}
	for _, text := range []string{"", "yesterday", "1798000000", "2026-13-01", "01/02/2026"} {
		if got, err := ParseTime(text, now, berlin); err == nil {
			t.Errorf("%q is %v", text, got)
		}
	}
}

func TestFlags_WhatIsGivenIsNeverTheDefault(t *testing.T) {
	var span, lasting time.Duration
	var count uint32
	var name string
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	DurationVar(flags, &span, "span", time.Hour, "")
	PositiveDurationVar(flags, &lasting, "lasting", time.Hour, "leave it out", "")
	CountVar(flags, &count, "count", 7, "pause instead", "")
	NonEmptyVar(flags, &name, "name", "", "")
	for arg, want := range map[string]string{
		"--span=-1s": "negative", "--lasting=0s": "must be positive; leave it out", "--lasting=30": "unit is missing",
		"--count=0":  "at least 1; pause instead",
		"--count=-1": "whole number", "--count=4294967296": "out of range", "--name=": "shell variable",
	} {
		if err := flags.Parse([]string{arg}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", arg, err, want)
		}
	}
	if span != time.Hour || lasting != time.Hour || count != 7 || name != "" {
		t.Errorf("what was refused is set: %v %v %d %q", span, lasting, count, name)
	}
	if err := flags.Parse([]string{"--span=0", "--lasting=1d", "--count=4294967295",
		"--name=x"}); err != nil || span != 0 || lasting != 24*time.Hour || count != 1<<32-1 || name != "x" {
		t.Errorf("%v %v %d %q, %v", span, lasting, count, name, err)
	}
}
