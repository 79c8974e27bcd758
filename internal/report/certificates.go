package report

// CertificateWarning is a certificate file that pgherd has refused, or a certificate in use that expires
// soon.
type CertificateWarning struct {
	Section    string // Section is the section of the configuration that names the file.
	Text, Hint string
	Urgent     bool // Urgent is false while a routine renewal may still be pending.
}
