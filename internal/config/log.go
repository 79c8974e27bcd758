package config

import "time"

// Log configures logging.
type Log struct {
	Level  LogLevel  `yaml:"level" pgbouncer:"verbose" pgpool:"log_min_messages"`
	Format LogFormat `yaml:"format" is:"restart"`
	// File is the log file; "" means stderr.
	File           string    `yaml:"file" is:"restart" pgbouncer:"logfile" pgpool:"~log_destination ~log_directory ~log_filename"`
	Connections    bool      `yaml:"connections" pgbouncer:"log_connections" pgpool:"log_connections"`
	Disconnections bool      `yaml:"disconnections" pgbouncer:"log_disconnections" pgpool:"log_disconnections"`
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
