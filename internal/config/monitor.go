package config

import "time"

// Monitor is the account with which pgherd itself logs in to the nodes.
type Monitor struct {
	User         string `yaml:"user" pgpool:"health_check_user sr_check_user"`
	Password     Secret `yaml:"password" pgpool:"health_check_password sr_check_password"`
	PasswordFile string `yaml:"password_file"` // PasswordFile is an absolute path, or "".
	// PasswordCommand is a shell command that prints the password, or "".
	PasswordCommand string `yaml:"password_command" is:"command"`
	// CommandTTL and CommandTimeout apply to PasswordCommand and to the commands of the databases.
	CommandTTL     time.Duration `yaml:"password_command_ttl"`
	CommandTimeout time.Duration `yaml:"password_command_timeout"`
	Database       string        `yaml:"database" pgpool:"health_check_database sr_check_database"`
}

func defaultMonitor() Monitor {
	return Monitor{Database: "postgres", CommandTTL: 5 * time.Minute, CommandTimeout: 10 * time.Second}
}

func (v validator) checkMonitor(m Monitor) {
	v.checkRequired("monitor.user", m.User, "the user that pgherd logs in to the nodes as")
	v.checkNotEmpty("monitor.database", m.Database)
	if v.hasKey("monitor.password_file") {
		v.checkNotEmpty("monitor.password_file", m.PasswordFile)
	}
	if v.hasKey("monitor.password_command") {
		v.checkNotEmpty("monitor.password_command", m.PasswordCommand)
	}
	checkMin(v, "monitor.password_command_ttl", m.CommandTTL, time.Second)
	checkMin(v, "monitor.password_command_timeout", m.CommandTimeout, time.Millisecond)
}

func (r resolver) resolveMonitorPassword(m *Monitor) {
	m.Password = r.resolvePassword("monitor", m.Password, m.PasswordFile)
}
