package hba

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

// LDAPOptions holds the options of a line with the method ldap. Either Prefix and Suffix form the DN
// with which a user binds, or the DN is searched for under BaseDN.
type LDAPOptions struct {
	Servers        []string // Servers are tried in order.
	Port           int
	Scheme         string // Scheme is ldap or ldaps.
	TLS            bool   // TLS enables StartTLS.
	Prefix, Suffix string
	BaseDN         string
	// BindDN and BindPassword are used for the search. If they are empty, the search is anonymous.
	BindDN, BindPassword                 string
	Attribute, Filter                    string // At most one of Attribute and Filter is set.
	Scope                                string // Scope is base, one, sub or children.
	Search                               bool   // Search is set if a base DN was given, even an empty one.
	hasSimpleBindOption, hasSearchOption bool   // These record whether options of each mode were given.
}

// set reads one option of a line. As in PostgreSQL, the scope of an ldapurl counts only if no other
// LDAP option follows it.
func (o *LDAPOptions) set(name, value string) (known bool, err error) {
	o.Scope = "sub"
	switch name {
	case "ldapserver":
		o.Servers = strings.Fields(value)
	case "ldapport":
		o.Port, err = strconv.Atoi(value)
		if err != nil || o.Port < 1 || o.Port > 65535 {
			return true, fmt.Errorf("ldapport=%s is not a valid port", value)
		}
	case "ldapscheme":
		o.Scheme = value
		if value != "ldap" && value != "ldaps" {
			return true, fmt.Errorf("invalid option ldapscheme=%s; expected ldap or ldaps", value)
		}
	case "ldaptls":
		o.TLS = value == "1"
	case "ldapprefix":
		o.Prefix, o.hasSimpleBindOption = value, true
	case "ldapsuffix":
		o.Suffix, o.hasSimpleBindOption = value, true
	case "ldapbasedn":
		o.BaseDN, o.Search = value, true
	case "ldapbinddn":
		o.BindDN, o.hasSearchOption = value, true
	case "ldapbindpasswd":
		o.BindPassword, o.hasSearchOption = value, true
	case "ldapsearchattribute":
		o.Attribute, o.hasSearchOption = value, true
	case "ldapsearchfilter":
		o.Filter, o.hasSearchOption = value, true
	case "ldapurl":
		return true, o.parseURL(value)
	default:
		return false, nil
	}
	return true, nil
}

// parseURL parses ldap[s]://host[:port][/basedn[?[attributes][?[scope][?[filter][?extensions]]]]] as
// PostgreSQL does: the scope is base unless it is given, only the first attribute counts, and an
// attribute or filter that is left out keeps the value of an earlier option.
func (o *LDAPOptions) parseURL(text string) error {
	scheme, rest, _ := strings.Cut(text, "://")
	authority, path, hasPath := strings.Cut(rest, "/")
	u, err := url.Parse(scheme + "://" + authority)
	parts := strings.Split(path, "?")
	if err != nil || (u.Scheme != "ldap" && u.Scheme != "ldaps") || u.Hostname() == "" || len(parts) > 5 {
		return errors.New("ldapurl is not of the form ldap://HOST[:PORT][/BASEDN[?ATTRIBUTE[?SCOPE[?FILTER]]]]")
	}
	o.Scheme, o.Servers = u.Scheme, []string{u.Hostname()}
	o.Port, _ = strconv.Atoi(u.Port()) // Without a port, validate sets the default.
	var decoded [5]string
	for i, part := range parts {
		if decoded[i], err = url.PathUnescape(part); err != nil {
			return fmt.Errorf("ldapurl: %w", err)
		}
	}
	if hasPath {
		o.BaseDN, o.Search = decoded[0], true
	}
	attribute, _, _ := strings.Cut(decoded[1], ",")
	o.Attribute, o.Filter = cmp.Or(attribute, o.Attribute), cmp.Or(decoded[3], o.Filter)
	o.Scope = map[string]string{"": "base", "base": "base", "one": "one", "onelevel": "one", "sub": "sub", "subtree": "sub",
		"subord": "children", "subordinate": "children", "children": "children"}[strings.ToLower(decoded[2])]
	if o.Scope == "" {
		return fmt.Errorf("ldapurl: unknown scope %q; expected base, one or sub", decoded[2])
	}
	return nil
}

// validate fills in the defaults, and returns an error for missing or conflicting options.
func (o *LDAPOptions) validate() error {
	o.Scheme = cmp.Or(o.Scheme, "ldap")
	if o.Port == 0 {
		o.Port = map[string]int{"ldap": 389, "ldaps": 636}[o.Scheme]
	}
	switch {
	case len(o.Servers) == 0:
		return errors.New("method ldap requires ldapserver or ldapurl")
	case o.hasSimpleBindOption && (o.Search || o.hasSearchOption):
		return errors.New("ldapprefix and ldapsuffix are for a simple bind and cannot be combined with a base DN in ldapurl, " +
			"ldapbasedn, ldapbinddn, ldapbindpasswd, ldapsearchattribute or ldapsearchfilter")
	case !o.hasSimpleBindOption && !o.Search:
		return errors.New("method ldap requires ldapbasedn, ldapprefix or ldapsuffix")
	case o.Attribute != "" && o.Filter != "":
		return errors.New("ldapsearchattribute and ldapsearchfilter cannot be used together")
	case o.TLS && o.Scheme == "ldaps":
		return errors.New("ldaptls=1 requires ldapscheme=ldap, because an ldaps connection is already encrypted")
	}
	return nil
}
