package server

import "testing"

// TestApplicationNameInOptions checks that an application_name in the startup options is applied and
// reported to the client.
func TestApplicationNameInOptions(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	for options, want := range map[string]string{
		`options='-c application_name=worker'`:                        "worker",
		`options='-c application_name=one' application_name=two`:      "two",
		`options='--Application-Name=three -c work_mem=3MB'`:          "three",
		`options='-c work_mem=3MB'`:                                   "",
		`options='-c application_name=four -c application_name=five'`: "five",
	} {
		c := r.connect(options)
		if got := c.PgConn().ParameterStatus("application_name"); got != want {
			t.Errorf("%s: reported %q, want %q", options, got, want)
		}
		if got := query[string](t, c, "SHOW application_name"); got != want {
			t.Errorf("%s: got %q, want %q", options, got, want)
		}
	}
}
