package cgroup

import (
	"testing"
	"testing/fstest"
)

func TestCPULimit(t *testing.T) {
	const v1 = "3:cpuset:/other\n2:cpu,cpuacct:/a/b\n0::/other\n"

	for _, test := range []struct {
		membership string
		files      map[string]string
		want       float64
	}{
		{"", nil, 0},
		{"0::/\n", map[string]string{"cpu.max": "max 100000\n"}, 0},
		{"0::/\n", map[string]string{"cpu.max": "10000 100000\n"}, 0.1},
		{"0::/a/b\n", map[string]string{"a/b/cpu.max": "50000 100000\n", "c/cpu.max": "10000 100000\n"}, 0.5},
		{"0::/a/b\n", map[string]string{"a/b/cpu.max": "200000 100000\n", "a/cpu.max": "50000 100000\n"}, 0.5},
		{v1, map[string]string{"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n"}, 0},
		{v1, map[string]string{"cpu/cpu.cfs_quota_us": "100000\n", "cpu/cpu.cfs_period_us": "50000\n"}, 2},
		{v1, map[string]string{"cpu/a/b/cpu.cfs_quota_us": "25000\n", "cpu/a/b/cpu.cfs_period_us": "50000\n"}, 0.5},
	} {
		root := fstest.MapFS{}
		for name, text := range test.files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cpuLimit(root, test.membership); got != test.want {
			t.Errorf("cpuLimit(%q, %q) = %v, want %v", test.files, test.membership, got, test.want)
		}
	}
}
