package certs

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"os"

	"github.com/pgherd/pgherd/internal/text"
)

// readPEM reads a PEM file. Its errors name the file, and never include its contents.
func readPEM(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if problem := pemProblem(data); problem != "" {
		return nil, fmt.Errorf("%s: %s", path, problem)
	}
	return data, nil
}

// pemProblem returns the reason why data is not a usable PEM file, or "" if it finds none. Unusual text
// encodings are rejected, because PostgreSQL's own programs get the same files and cannot read them.
func pemProblem(data []byte) string {
	block, _ := pem.Decode(data)
	switch {
	case len(bytes.TrimSpace(data)) == 0:
		return "the file is empty"
	case block == nil && data[0] == 0x30: // This byte begins an ASN.1 SEQUENCE.
		return "the file is in a binary format (DER or PKCS #12); convert it to PEM with openssl x509, pkey or pkcs12"
	case block == nil && isTruncated(data):
		return errTruncated.Error()
	case block == nil && bytes.Contains(text.Decode(data), []byte("-----BEGIN ")):
		return "the file is in UTF-16, or has a byte order mark or white space before -----BEGIN; save it as plain text"
	case block == nil:
		return "the file is not in PEM format, which begins with -----BEGIN"
	case hasEncryptedKey(data):
		return "the key has a passphrase, which pgherd cannot prompt for; remove it with openssl pkey -in KEY -out NEWKEY"
	}
	return ""
}

// errTruncated describes a file that is still being written, or whose disk is full.
var errTruncated = errors.New("the file is incomplete: its last -----BEGIN has no -----END")

func isTruncated(data []byte) bool {
	return bytes.LastIndex(data, []byte("-----BEGIN ")) > bytes.LastIndex(data, []byte("-----END "))
}

// hasEncryptedKey reports whether data contains a private key with a passphrase.
func hasEncryptedKey(data []byte) bool {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "ENCRYPTED PRIVATE KEY" || block.Headers["DEK-Info"] != "" {
			return true
		}
	}
	return false
}
