package host

import (
	"cmp"
	"context"
	_ "embed" // This import is needed for remote.sh.
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

//go:embed remote.sh
var remoteScript string

// remoteStart is the line with which remote.sh separates a host's login banner from the command's messages.
const remoteStart = "pgherd: logged in"

// SSH specifies how the system's ssh reaches a node's host. The field names follow ssh_config.
type SSH struct {
	User           string // User must own the data directory.
	Host           string
	Port           int
	IdentityFile   string        // IdentityFile is "" for ssh's default keys.
	KnownHostsFile string        // KnownHostsFile is "" for ssh's default files.
	Options        []string      // Options, such as "ProxyJump=bastion", take precedence over pgherd's.
	ConnectTimeout time.Duration // ConnectTimeout is positive. It is also the keepalive interval.
	// Socket is the ControlPath of a connection that commands share. If it is "", each command opens
	// its own connection.
	Socket string
}

// Remote is a Host that is reached with ssh. Every operation is a command that the user's POSIX shell
// runs there with the GNU tools. If the operation is canceled or the connection is lost, the remote
// command ends too.
type Remote struct {
	config SSH
	local  *localHost            // local runs the ssh client.
	login  atomic.Pointer[login] // login is nil unless a command is opening the shared connection.
	remoteFiles
}

// NewRemote returns a Remote without connecting to it. Close ends its shared connection.
func NewRemote(config SSH) (*Remote, error) {
	own, err := lookupOwner(uint32(os.Getuid()))
	if err != nil {
		return nil, err
	}
	r := &Remote{config: config, local: &localHost{owner: own, killAfter: time.Second}}
	r.remoteFiles = remoteFiles{r}
	return r, nil
}

// String returns user@host:port.
func (r *Remote) String() string {
	return fmt.Sprintf("%s@%s:%d", r.config.User, r.config.Host, r.config.Port)
}

// Close ends the shared connection, if there is one.
func (r *Remote) Close() {
	if _, err := os.Stat(r.config.Socket); r.config.Socket == "" || err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	// If the master has already exited or is stuck, removing the socket is enough.
	_, _ = r.local.Run(ctx, Command{Path: "ssh", Args: r.arguments("-O", "exit")})
	_ = os.Remove(r.config.Socket)
}

// disconnectAfter is how long a canceled command may take to exit on the remote host before the
// connection is dropped. remote.sh kills the command after 5 s.
const disconnectAfter = killAfter + time.Second

// Run executes the command on the remote host. The error is cluster.ErrHostUnreachable if there is no
// connection.
func (r *Remote) Run(ctx context.Context, c Command) ([]byte, error) {
	return r.run(ctx, c, disconnectAfter)
}

func (r *Remote) run(ctx context.Context, c Command, disconnectDelay time.Duration) (out []byte, err error) {
	head, err := stdinHeader(c)
	if err != nil {
		return nil, err
	}
	finishLogin, err := r.awaitLogin(ctx, c)
	if err != nil {
		return nil, err
	}
	defer func() { finishLogin(err) }()
	in, stdinWriter, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	sshCtx, disconnect := context.WithCancelCause(context.WithoutCancel(ctx))
	defer disconnect(nil)
	done, wg := make(chan struct{}), new(sync.WaitGroup)
	wg.Go(func() { writeStdin(ctx, stdinWriter, head, c.Stdin, done) })
	wg.Go(func() { disconnectLater(ctx, disconnect, disconnectDelay, done) })
	loggedIn := false
	onLogin := func() {
		loggedIn = true
		finishLogin(nil)
		sleep.NoteAnswer(ctx)
	}
	out, err = r.local.Run(sshCtx, Command{Path: "ssh", Args: r.arguments("--", r.config.Host, commandLine(c)), Stdin: in, Stderr: c.Stderr,
		onRemoteStart: onLogin, outputLimit: c.outputLimit})
	_ = in.Close() // Closing the read end unblocks the writer.
	close(done)
	wg.Wait()
	if err != nil {
		err = r.classifyError(ctx, c, err)
	}
	if exit, ok := errors.AsType[*ExitError](err); ok && !loggedIn && endsWithDiskFailure(exit.Stderr) {
		// sshd has outlived the host's system disk, and cannot start a shell.
		err = fmt.Errorf("ssh %s: %w: %s", r, cluster.ErrHostUnreachable, exit.Stderr)
	}
	return out, err
}

// writeStdin writes the header and the command's input to ssh. For a command without input, it keeps
// the pipe open until the command should end, because closing it ends the remote command.
func writeStdin(ctx context.Context, w io.WriteCloser, head string, stdin io.Reader, done <-chan struct{}) {
	defer w.Close()
	if _, err := io.WriteString(w, head); err != nil {
		return // ssh has exited and reports the reason itself.
	}
	if stdin != nil {
		_, _ = io.Copy(w, stdin) // ssh reports the reason for an error here too.
		return
	}
	select {
	case <-ctx.Done():
	case <-done:
	}
}

// disconnectLater terminates ssh itself if closing its input did not end a canceled command in time.
func disconnectLater(ctx context.Context, disconnect context.CancelCauseFunc, after time.Duration, done <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-done:
		return
	}
	timer := time.NewTimer(after)
	defer timer.Stop()
	select {
	case <-timer.C:
		disconnect(context.Cause(ctx))
	case <-done:
	}
}

// arguments returns the arguments for ssh. The configured options come first, because ssh uses the
// first value of each option. Below the log level INFO, ssh does not say why a host has refused a login.
func (r *Remote) arguments(rest ...string) []string {
	seconds := strconv.Itoa(int((r.config.ConnectTimeout + time.Second - 1) / time.Second))
	options := append([]string{}, r.config.Options...)
	options = append(options, "BatchMode=yes", "StrictHostKeyChecking=yes", "LogLevel=INFO", "ConnectTimeout="+seconds,
		"ServerAliveInterval="+seconds, "ServerAliveCountMax=2", "ForwardAgent=no", "ForwardX11=no", "ClearAllForwardings=yes")
	if r.config.KnownHostsFile != "" {
		options = append(options, "UserKnownHostsFile="+quoteOption(r.config.KnownHostsFile))
	}
	if r.config.IdentityFile != "" {
		options = append(options, "IdentitiesOnly=yes", "IdentityFile="+quoteOption(r.config.IdentityFile))
	}
	if r.config.Socket != "" && canShareAt(r.config.Socket) {
		options = append(options, "ControlMaster=auto", "ControlPersist=60", "ControlPath="+quoteOption(r.config.Socket))
	}
	args := []string{"-T", "-l", r.config.User, "-p", strconv.Itoa(r.config.Port)}
	for _, o := range options {
		args = append(args, "-o", o)
	}
	if rest[0] != "--" {
		rest = append(rest, "--", r.config.Host)
	}
	return append(args, rest...)
}

// quoteOption quotes a path for an ssh option. ssh splits values at spaces and expands % sequences.
func quoteOption(path string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, `%`, `%%`).Replace(path) + `"`
}

// commandLine returns the command line for the remote user's shell. It runs remote.sh in a minimal
// environment. Command.Env is not part of it, because those values may be secret.
func commandLine(c Command) string {
	words := []string{quoteWord(remoteScript), "pgherd", quoteWord(cmp.Or(c.Dir, "/")), quoteWord(c.Path)}
	for _, a := range c.Args {
		words = append(words, quoteWord(a))
	}
	return `exec env -i HOME="$HOME" USER="$USER" LOGNAME="$USER" PATH="$PATH" sh -c ` + strings.Join(words, " ")
}

// quoteWord quotes any text as a single word for a POSIX shell.
func quoteWord(text string) string {
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// ShellWord formats text as a person would type it in a shell, with quotes only if they are needed.
func ShellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return quoteWord(text)
}

var environmentLine = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*=[^\n\x00]*$`)

// stdinHeader returns the lines that remote.sh reads first: the environment and the mode. Its errors do
// not reveal any values.
func stdinHeader(c Command) (string, error) {
	var b strings.Builder
	for _, pair := range c.Env {
		if name, _, _ := strings.Cut(pair, "="); !environmentLine.MatchString(pair) {
			return "", fmt.Errorf("%s: the value of environment variable %q must be one line", filepath.Base(c.Path), name)
		}
		b.WriteString(pair + "\n")
	}
	for _, word := range append([]string{c.Path, c.Dir}, c.Args...) {
		if strings.ContainsRune(word, 0) {
			return "", fmt.Errorf("%s: an argument contains a zero byte", filepath.Base(c.Path))
		}
	}
	if c.Stdin != nil {
		return b.String() + "feed\n", nil
	}
	return b.String() + "run\n", nil
}

const (
	exitSSHFailed = 255 // exitSSHFailed is ssh's exit status for its own errors.
	exitNotFound  = 127 // exitNotFound is a shell's exit status for a missing program.
)

// classifyError distinguishes errors of the command from errors of the connection. After a connection
// error it closes the shared connection.
func (r *Remote) classifyError(ctx context.Context, c Command, err error) error {
	var exit *ExitError
	if !errors.As(err, &exit) {
		return err
	}
	exit.Program = filepath.Base(c.Path)
	switch {
	case ctx.Err() != nil:
		exit.Err = fmt.Errorf("interrupted: %w", context.Cause(ctx))
		if exit.Code < 0 || exit.Code == exitSSHFailed {
			r.Close()
		}
	case exit.Code == exitSSHFailed:
		r.Close()
		return r.connectionError(exit.Stderr)
	case exit.Code == exitNotFound:
		exit.Err = fs.ErrNotExist
	}
	return exit
}

// loginError is a cluster.ErrLoginRejected with a message of its own.
type loginError struct{ error }

func (loginError) Unwrap() error { return cluster.ErrLoginRejected }

func loginErrorf(format string, args ...any) error { return loginError{fmt.Errorf(format, args...)} }

// connectionError turns ssh's own error message into an error that says how to fix the configuration.
func (r *Remote) connectionError(stderr string) error {
	// An administrator who follows the hint has another home directory than pgherd's user.
	knownHosts := cmp.Or(r.config.KnownHostsFile, filepath.Join(r.local.owner.home, ".ssh/known_hosts"))
	switch {
	case strings.Contains(stderr, "has changed and you have requested strict checking"):
		return loginErrorf("ssh %s: the host key differs from the one in %s: if the host was reinstalled, replace the key "+
			"(ssh-keygen -f %s -R ...); otherwise this may be a man-in-the-middle attack", r, knownHosts, knownHosts)
	case strings.Contains(stderr, "Host key verification failed"):
		return loginErrorf("ssh %s: the host key is not known: verify it and add it to %s (ssh-keyscan -p %d %s >> %s): %s",
			r, knownHosts, r.config.Port, r.config.Host, knownHosts, stderr)
	case strings.Contains(stderr, "Permission denied"), strings.Contains(stderr, "Too many authentication failures"):
		return loginErrorf("ssh %s: the host accepted none of pgherd's keys: add the public key of %s to "+
			"~/.ssh/authorized_keys of user %s on that host: %s",
			r, cmp.Or(r.config.IdentityFile, "pgherd's user"), r.config.User, stderr)
	case isAccountRefused(stderr):
		return loginErrorf("ssh %s: the host has refused the login (if a shutdown is scheduled, run the script of pgherd host "+
			"there again): %s", r, stderr)
	}
	return fmt.Errorf("ssh %s: %w: %s", r, cluster.ErrHostUnreachable, cmp.Or(stderr, "the connection was lost"))
}

// isAccountRefused reports whether sshd has closed the connection during the login, as it does if PAM refuses the
// account. A proxy whose target is down closes it before sshd's greeting, and a host that boots is not up yet.
func isAccountRefused(stderr string) bool {
	return strings.Contains(stderr, "Connection closed by") && !strings.Contains(stderr, "exchange_identification") &&
		!strings.Contains(stderr, "booting")
}
