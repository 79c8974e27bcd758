package wire

import (
	"crypto"
	"crypto/x509"
	"slices"

	"github.com/pgherd/pgherd/internal/sqlstate"
)

// ScramSHA256Plus is the mechanism with channel binding (RFC 5802, section 6).
const ScramSHA256Plus = "SCRAM-SHA-256-PLUS"

// channelBindingFlag starts the messages of a client that uses channel binding. PostgreSQL supports
// only binding to the server's certificate (RFC 5929, section 4).
const channelBindingFlag = "p=tls-server-end-point"

// EndPoint returns the tls-server-end-point binding data of a server certificate. This is the
// certificate's digest under the hash of its signature algorithm, or under SHA-256 if that hash is
// weaker. For Ed25519 and unknown algorithms, for which PostgreSQL fails too, it returns nil.
func EndPoint(cert *x509.Certificate) []byte {
	var h crypto.Hash
	switch cert.SignatureAlgorithm {
	case x509.PureEd25519, x509.UnknownSignatureAlgorithm:
		return nil
	case x509.SHA384WithRSA, x509.SHA384WithRSAPSS, x509.ECDSAWithSHA384:
		h = crypto.SHA384
	case x509.SHA512WithRSA, x509.SHA512WithRSAPSS, x509.ECDSAWithSHA512:
		h = crypto.SHA512
	default:
		h = crypto.SHA256
	}
	sum := h.New()
	sum.Write(cert.Raw)
	return sum.Sum(nil)
}

// Bind offers channel binding to the client, unless endPoint is nil.
func (e *ServerExchange) Bind(endPoint []byte) { e.endPoint = endPoint }

// Mechanisms returns the data of the AuthSASL message, with the strongest mechanism first.
func (e *ServerExchange) Mechanisms() string {
	if e.endPoint == nil {
		return ScramSHA256 + "\x00\x00"
	}
	return ScramSHA256Plus + "\x00" + ScramSHA256 + "\x00\x00"
}

// Choose records the mechanism that the client chose. It fails if that mechanism was not offered.
func (e *ServerExchange) Choose(mechanism string) error {
	e.bound = mechanism == ScramSHA256Plus
	if mechanism != ScramSHA256 && (!e.bound || e.endPoint == nil) {
		return Violation("client chose the SASL mechanism %q, which was not offered", mechanism)
	}
	return nil
}

// checkFlag checks the client's channel binding flag against the chosen mechanism. The flag "y" after
// binding was offered means that an attacker removed the offer.
func (e *ServerExchange) checkFlag(flag string) error {
	switch {
	case e.bound && flag == channelBindingFlag, !e.bound && flag == "n", flag == "y" && e.endPoint == nil:
		return nil
	case !e.bound && flag == "y":
		return Fatalf(sqlstate.InvalidAuthorization, "SCRAM channel binding was offered, but the client did not receive the offer").
			WithHint("The messages between the client and pgherd may have been tampered with.")
	}
	return Violation("SCRAM message with the wrong channel binding flag")
}

// binding returns the data that client-final-message must repeat in its c= attribute.
func (e *ServerExchange) binding() []byte {
	if e.bound {
		return slices.Concat(e.gs2, e.endPoint)
	}
	return e.gs2
}

// Bind lets the client bind to the server's certificate, unless endPoint is nil.
func (e *ClientExchange) Bind(endPoint []byte) { e.endPoint = endPoint }

// Choose picks a mechanism from the data of AuthSASL. It returns "" if none is supported.
func (e *ClientExchange) Choose(offered []byte) string {
	var plain, plus bool
	for {
		name, rest, ok := CString(offered)
		if !ok || len(name) == 0 {
			break
		}
		plain = plain || string(name) == ScramSHA256
		plus = plus || string(name) == ScramSHA256Plus
		offered = rest
	}
	e.bound = plus && e.endPoint != nil
	switch {
	case e.bound:
		return ScramSHA256Plus
	case plain:
		return ScramSHA256
	}
	return ""
}

// gs2 returns the GS2 header, which says whether the client uses channel binding, only supports it, or
// does not support it.
func (e *ClientExchange) gs2() []byte {
	switch {
	case e.bound:
		return []byte(channelBindingFlag + ",,")
	case e.endPoint != nil:
		return []byte("y,,")
	}
	return []byte("n,,")
}

func (e *ClientExchange) binding() []byte {
	if e.bound {
		return slices.Concat(e.gs2(), e.endPoint)
	}
	return e.gs2()
}
