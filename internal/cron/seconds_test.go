package cron

import (
	"fmt"
	"testing"
)

func TestSecondsAreRefusedWithTheEquivalent(t *testing.T) {
	for expression, want := range map[string]string{
		"0 20 4 * * ?":                  "20 4 * * ?",
		"00 20 4 * * 2-4":               "20 4 * * 2-4",
		"0 20 4 ? * Monday *":           "20 4 ? * Monday",
		"0/60 20 4 * * *":               "20 4 * * *",
		"'TZ=Asia/Tokyo 0 20 4 * * *'":  "TZ=Asia/Tokyo 20 4 * * *",
		"*/20 * * * * *":                "@every 20s",
		"0,15,30,45 0/1 0-23 1/1 * ? *": "@every 15s",
		"* * * ? * *":                   "@every 1s",
	} {
		wantRefusal(t, expression, fmt.Sprintf("if the first is seconds, write %q", want))
		mustParse(t, want)
	}
}

func TestSecondsWithoutAnEquivalentAreRefusedWithTheReason(t *testing.T) {
	for expression, want := range map[string]string{
		"*/45 * * * * *":    "no equivalent",
		"5/20 * * * * *":    "no equivalent",
		"0-30/10 * * * * *": "no equivalent",
		"30 20 4 * * *":     "no equivalent",
		"*/20 5 * * * *":    "no equivalent",
		"*/20 * 4 * * *":    "no equivalent",
		"*/20 * * 1 * *":    "no equivalent",
		"*/20 * * * 1 *":    "no equivalent",
		"*/20 * * * * MON":  "no equivalent",
		"60 20 4 * * *":     `second "60"`,
		"0 20 24 * * *":     `hour "24"`,
		"0 20 4 ? * 6L":     "L, W and #",
		"0 20 4 30 2 ?":     "no date",
		"0 20 4 ? * 2":      "names",
		"0 20 4 * * 2 *":    "names",
		"0 20 4 * * */2":    "names",
		"0 20 4 1-7 * MON":  "both",
		"0 4 * * ? *":       "year",
		"0 4 ? * 2 *":       "year",
		"0 20 4 * * ? 2030": "year",
	} {
		wantRefusal(t, expression, want)
	}
}
