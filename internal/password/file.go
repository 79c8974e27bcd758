package password

import "context"

// file is a Source that reads a file at every login, as is done for the TLS certificates.
type file struct {
	cache *Cache
	path  string
	read  func(path string) (string, error)

	last    string // last is the latest password that could be read.
	failing bool   // failing is set while the file cannot be read, so that this is logged once.
}

// File returns the Source for a password file. read returns the password in the file.
func (c *Cache) File(path string, read func(path string) (string, error)) Source {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files == nil {
		c.files = map[string]*file{}
	}
	if c.files[path] == nil {
		c.files[path] = &file{cache: c, path: path, read: read}
	}
	return c.files[path]
}

func (f *file) Current(string, int, string) (string, error) {
	text, err := f.read(f.path)
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	wasFailing := f.failing
	f.failing = err != nil
	if err == nil {
		f.last = text
		return text, nil
	}
	if !wasFailing {
		f.cache.warnLocked("could not read password_file; still using the previous password", "file", f.path, "error", err)
	}
	return f.last, &Error{Summary: "could not read password_file", Detail: err.Error()}
}

func (f *file) Await(_ context.Context, host string, port int, user string) (string, error) {
	return f.Current(host, port, user)
}

// Refused does nothing, because the next login reads the file anyway.
func (f *file) Refused(string, int, string) {}
