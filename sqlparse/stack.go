// With -trimpath, Go's build cache shares the output of cgo among checkouts, although that output names
// this file by its absolute path. go vet opens that path, and fails if the checkout has been deleted.
// The directive below makes it open the generated file instead.

//line stack.cgo1.go:6
package sqlparse

// PostgreSQL's parser recurses on the stack of the calling thread. The C library derives the size of
// that stack from ulimit -s, and uses only 2 MiB if there is no limit. The constructor below runs
// before Go starts any thread, and gives each of them the 8 MiB that maxTreeTokens assumes.

/*
#define _GNU_SOURCE
#include <pthread.h>

__attribute__((constructor)) static void pgherd_set_thread_stack(void) {
	pthread_attr_t attr;
	if (pthread_attr_init(&attr) == 0) {
		pthread_attr_setstacksize(&attr, 8 << 20);
		pthread_setattr_default_np(&attr);
		pthread_attr_destroy(&attr);
	}
}
*/
import "C"

import "runtime"

// The main thread exists before the constructor runs. Locking the main goroutine to it keeps all
// other goroutines, which may parse, off that thread.
func init() { runtime.LockOSThread() }
