package server

import (
	"os"
	"testing"

	"github.com/pgherd/pgherd/internal/pgtest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Run(m)) }
