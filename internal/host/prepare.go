package host

import (
	_ "embed" // This import is needed for prepare.sh.
	"errors"
	"fmt"
	"regexp"
	"strings"
)

//go:embed prepare.sh
var prepareScript string

var (
	publicKey = regexp.MustCompile(`^((?:ssh|ecdsa|sk)-[\w@.-]+ AAAA[A-Za-z0-9+/]+=*)( .*)?$`)
	userName  = regexp.MustCompile(`^[a-z_][\w.-]*$`)
	unitName  = regexp.MustCompile(`^\w[\w.-]*(@[\w.-]*)?$`)
)

// PrepareScript returns a script that authorizes an SSH key for owner, and lets that user start and stop the
// packages' PostgreSQL units and the given ones. key is the text of a public key file.
func PrepareScript(owner, key string, units []string) (string, error) {
	found := publicKey.FindStringSubmatch(strings.TrimSpace(key))
	if found == nil { // The error omits the text, which may be a private key.
		return "", errors.New("the key file does not contain exactly one SSH public key; name a file such as id_ed25519.pub")
	}
	if !userName.MatchString(owner) {
		return "", fmt.Errorf("%q is not a valid user name", owner)
	}
	var names []string
	for _, name := range units {
		if !unitName.MatchString(name) {
			return "", fmt.Errorf("%q is not a valid name of a systemd service", name)
		}
		names = append(names, strings.TrimSuffix(name, ".service")+".service")
	}
	return strings.NewReplacer("@OWNER@", quoteWord(owner), "@KEY@", quoteWord(found[1]), "@UNITS@", quoteWord(strings.Join(names, " "))).Replace(prepareScript), nil
}
