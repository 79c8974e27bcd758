package admin

// checkCertificates reports refused certificate files and certificates that expire soon. A certificate
// does not make the cluster degraded while its routine renewal may still be pending.
func (c *checker) checkCertificates() {
	if c.Certificates == nil {
		return
	}
	for _, w := range c.Certificates() {
		f := finding{subject: w.Section, result: "warning", severity: severityInfo, problem: w.Text, hint: w.Hint}
		if w.Urgent {
			f.severity = severityWarning
		}
		c.addFinding(f)
	}
}
