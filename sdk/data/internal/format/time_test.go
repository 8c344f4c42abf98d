package format

import (
	"testing"
	"time"
)

func TestCommonTime_AgreesWithTheLibrary(t *testing.T) {
	for _, valid := range []string{
		"2024-02-29 23:59:59", "1900-10-30T10:00:00Z", "0000-01-01 00:00:00", "2024-02-29", "2024-02-29T10:00:00.025Z",
	} {
		if _, ok := commonTime([]byte(valid)); !ok {
			t.Errorf("%s does not take the shortcut", valid)
		}
		for i := range 256 * len(valid) {
			text := []byte(valid)
			text[i/256] = byte(i)
			if got, ok := commonTime(text); ok {
				if want, layout := parseTime(isoLayouts, string(text)); layout == "" || !got.Equal(want) {
					t.Errorf("%q is %v, want %v", text, got, want)
				}
			}
		}
	}
}

func TestTime_ReadsWhatDatabasesAndSpreadsheetsWrite(t *testing.T) {
	var d Decoder
	for text, want := range map[string]string{
		"2024/3/5":                        "2024-03-05T00:00:00Z",
		"20240305":                        "2024-03-05T00:00:00Z",
		"2024.03.05 9:30":                 "2024-03-05T09:30:00Z",
		"2024-03-05t10:30:00,5z":          "2024-03-05T10:30:00.5Z",
		"2024-03-05 10:30:00 UTC":         "2024-03-05T10:30:00Z",
		"2024-03-05 10:30:00.25 -0530":    "2024-03-05T10:30:00.25-05:30",
		"2024-03-05 10:30:00+01":          "2024-03-05T10:30:00+01:00",
		"5 Mar 2024":                      "2024-03-05T00:00:00Z",
		"Tue, 05 Mar 2024 10:30:00 +0100": "2024-03-05T10:30:00+01:00",
	} {
		if got, err := d.Time([]byte(text)); err != nil || got.Format(time.RFC3339Nano) != want {
			t.Errorf("%s: got %v, %v, want %s", text, got, err, want)
		}
	}
}
