package config

import "time"

// Log configures logging.
type Log struct {
	Level          LogLevel  `yaml:"level"`
	Format         LogFormat `yaml:"format"`
	File           string    `yaml:"file"` // File is the log file; "" means stderr.
	Connections    bool      `yaml:"connections"`
	Disconnections bool      `yaml:"disconnections"`
	MinDuration    Threshold `yaml:"min_duration_statement"`
	// Parameters includes the parameters and constants of statements that MinDuration logs.
	Parameters bool `yaml:"parameters"`
}

// Threshold is the minimum duration that triggers an action, or Never.
type Threshold time.Duration

// Never disables a Threshold. It is written as -1, as in PostgreSQL's configuration.
const Never Threshold = -1

// String returns the value as it is written in the file.
func (t Threshold) String() string {
	if t == Never {
		return "-1"
	}
	return time.Duration(t).String()
}

func parseThreshold(text string) (Threshold, error) {
	if text == "-1" {
		return Never, nil
	}
	d, err := parseDuration(text)
	return Threshold(d), err
}
