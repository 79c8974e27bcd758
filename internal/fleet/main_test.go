package fleet

import "testing"

func TestMain(m *testing.M) {
	pbkdf2Iterations = 1 // The real number would take more time than everything else that the tests do.
	m.Run()
}
