package e2e

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Each function runs a program's own installation through pgherd, starts the program, and gives it its first data.

func installGitea(s *site) product {
	s.configure(s.dir+"/gitea.ini", `RUN_USER = nobody
[database]
DB_TYPE = postgres
HOST = 127.0.0.1:@PGPORT@
NAME = app
USER = app
PASSWD = app
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = @WEB_PORT@
DISABLE_SSH = true
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[log]
LEVEL = Error
`)
	const gitea, issues = "gitea --work-path $HOME --config $HOME/gitea.ini ", "/api/v1/repos/owner/project/issues"
	s.run(gitea + "migrate")
	s.run(gitea + "admin user create --admin --username owner --password $PASSWORD --email owner@example.invalid")
	s.run(gitea + "admin user generate-access-token --username owner --scopes all --raw | tail -1 >token")
	token, err := os.ReadFile(filepath.Join(s.root, s.dir, "token"))
	s.must(err)
	s.header.Set("Authorization", "token "+strings.TrimSpace(string(token)))
	s.header.Set("Content-Type", "application/json")
	s.start(gitea + "web")
	s.eventually(func() error {
		return succeeded(s.fetch("POST", "/api/v1/user/repos", `{"name": "project", "auto_init": true}`))
	})
	s.must(succeeded(s.fetch("POST", issues, `{"title": "first"}`)))
	return product{
		browse: s.pages("/owner", "/owner/project/issues", "/owner/project/issues/1", "/owner/project/labels", "/explore/repos", issues+"?limit=5"),
		store: func(word string) error {
			return succeeded(s.fetch("POST", issues+"/1/comments", `{"body": "`+word+`"}`))
		},
		find: func(word string) error { return has(word)(s.fetch("GET", issues+"/1/comments", "")) },
	}
}

func installMediaWiki(s *site) product {
	s.run(`php /usr/share/mediawiki/maintenance/install.php --confpath $HOME --server http://127.0.0.1:$WEB_PORT --scriptpath '' --skins Vector \
		--dbtype postgres --dbserver $PGHOST --dbport $PGPORT --dbname app --dbuser app --dbpass app --pass $PASSWORD Site Owner
		echo '$wgRateLimits = []; $wgPingback = $wgEnableEmail = false; $wgCacheDirectory = __DIR__;' >>LocalSettings.php`)
	s.variables["MW_CONFIG_FILE"] = s.dir + "/LocalSettings.php"
	s.run("php /usr/share/mediawiki/maintenance/update.php --quick")
	s.header.Set("Content-Type", "application/x-www-form-urlencoded")
	s.startPHP("/usr/share/mediawiki")
	const page = "/index.php?title="
	store := func(word string) error {
		return has(`"Success"`)(s.fetch("POST", "/api.php", "action=edit&format=json&title=About_"+word+"&text=[[Main_Page]]+says+"+word+"&token=%2B%5C"))
	}
	s.eventually(func() error { return store("us") })
	return product{
		browse: s.pages(page+"Main_Page", page+"About_us", page+"About_us&action=history", page+"Special:RecentChanges", page+"Special:AllPages"),
		store:  store,
		find:   func(word string) error { return has("says " + word)(s.fetch("GET", page+"About_"+word, "")) },
	}
}

func installZabbix(s *site) product {
	s.run(`zcat /usr/share/zabbix-server-pgsql/{schema,images,data}.sql.gz | psql -q -v ON_ERROR_STOP=1
		psql -c 'UPDATE hosts SET status = 1 WHERE status = 0'`) // There is no agent for the predefined host.
	s.configure(s.dir+"/zabbix.conf", `DBHost=127.0.0.1
DBPort=@PGPORT@
DBName=app
DBUser=app
DBPassword=app
ListenIP=127.0.0.1
ListenPort=@OTHER_PORT@
LogType=console
PidFile=@HOME@/pid
SocketDir=@HOME@
`)
	s.configure("/etc/zabbix/zabbix.conf.php", `<?php $DB = ['TYPE' => 'POSTGRESQL', 'SERVER' => '127.0.0.1', 'PORT' => '@PGPORT@',
		'DATABASE' => 'app', 'USER' => 'app', 'PASSWORD' => 'app', 'DOUBLE_IEEE754' => true];`)
	s.header.Set("Content-Type", "application/json")
	s.startPHP("/usr/share/zabbix")
	session := "null"
	call := func(method, params string) (string, error) {
		body, err := s.fetch("POST", "/api_jsonrpc.php", fmt.Sprintf(`{"jsonrpc": "2.0", "id": 1, "auth": %s, "method": %q, "params": %s}`, session, method, params))
		var reply struct{ Result json.RawMessage }
		if err != nil || json.Unmarshal([]byte(body), &reply) != nil || reply.Result == nil {
			return "null", fmt.Errorf("%s: %v: %.300s", method, err, body)
		}
		return string(reply.Result), nil
	}
	s.eventually(func() (err error) {
		session, err = call("user.login", `{"username": "Admin", "password": "zabbix"}`)
		return err
	})
	s.must(succeeded(call("host.create", `{"host": "sensor", "groups": [{"groupid": 2}]}`)))
	host := s.mustPSQL("app", "SELECT hostid FROM hosts WHERE host = 'sensor'")
	s.must(succeeded(call("item.create", `{"hostid": `+host+`, "name": "text", "key_": "text", "type": 2, "value_type": 1}`)))
	s.must(succeeded(call("trigger.create", `{"description": "each value", "type": 1, "event_name": "{ITEM.VALUE}", "expression": "length(last(/sensor/text))>0"}`)))
	s.start("zabbix_server --foreground --config $HOME/zabbix.conf")
	store := func(word string) error { return has("processed: 1")(sendToZabbix(s.variables["OTHER_PORT"], word)) }
	s.eventually(func() error { return store("first") })
	lists := []string{"problem", "event", "host", "hostgroup", "history", "dashboard"}
	return product{
		browse: func(n int) error { return succeeded(call(lists[n%len(lists)]+".get", `{"limit": 10}`)) },
		store:  store,
		queues: true,
		find: func(word string) error {
			if err := has(word)(call("history.get", `{"history": 1}`)); err != nil {
				return err
			}
			return has(word)(call("event.get", `{"output": ["name"]}`))
		},
	}
}

// sendToZabbix submits a value as zabbix_sender does, and returns the reply.
func sendToZabbix(port, value string) (string, error) {
	conn, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	request := `{"request": "sender data", "data": [{"host": "sensor", "key": "text", "value": "` + value + `"}]}`
	if _, err := conn.Write(append(binary.LittleEndian.AppendUint64([]byte("ZBXD\x01"), uint64(len(request))), request...)); err != nil {
		return "", err
	}
	reply, err := io.ReadAll(conn)
	return string(reply), err
}

func installPostGraphile(s *site) product {
	s.mustPSQL("app", "CREATE ROLE author ROLE app")
	s.configure(s.dir+"/schema.sql", `CREATE TABLE topics (id int PRIMARY KEY, title text); INSERT INTO topics VALUES (1, 'news');
		CREATE TABLE posts (body text PRIMARY KEY, topic int DEFAULT 1 REFERENCES topics, owner text DEFAULT current_setting('role'));
		ALTER TABLE posts ENABLE ROW LEVEL SECURITY; CREATE POLICY mine ON posts USING (owner = current_setting('role'));
		CREATE FUNCTION posts_size(p posts) RETURNS int STABLE LANGUAGE sql AS 'SELECT length(p.body)';
		GRANT ALL ON topics, posts TO author`)
	s.run("psql -q -v ON_ERROR_STOP=1 -f schema.sql")
	s.header.Set("Content-Type", "application/graphql")
	s.start("/opt/npm/node_modules/.bin/postgraphile --host 127.0.0.1 --port $WEB_PORT --default-role author --disable-query-log")
	ask := func(query string) (string, error) {
		body, err := s.fetch("POST", "/graphql", query)
		if strings.Contains(body, `"errors"`) {
			err = fmt.Errorf("%s: %s", query, body)
		}
		return body, err
	}
	queries := []string{"{allPosts(last: 10) {totalCount nodes {body size}}}", "{topicById(id: 1) {title postsByTopic(first: 3) {nodes {body}}}}"}
	s.eventually(func() error { return succeeded(ask(queries[0])) })
	return product{
		browse: func(n int) error { return succeeded(ask(queries[n%len(queries)])) },
		store: func(word string) error {
			return succeeded(ask(`mutation {createPost(input: {post: {body: "` + word + `"}}) {post {size}}}`))
		},
		find: func(word string) error { return has(word)(ask(`{postByBody(body: "` + word + `") {body}}`)) },
	}
}

func installPowerDNS(s *site) product {
	s.run("psql -q -v ON_ERROR_STOP=1 -f /usr/share/pdns-backend-pgsql/schema/schema.pgsql.sql")
	s.header.Set("X-API-Key", sitePassword)
	s.start(`pdns_server --no-config --socket-dir=$HOME --local-address=127.0.0.1:$OTHER_PORT --security-poll-suffix= --loglevel=3 \
		--launch=gpgsql --gpgsql-host=$PGHOST --gpgsql-port=$PGPORT --gpgsql-dbname=app --gpgsql-user=app --gpgsql-password=app \
		--api --api-key=$PASSWORD --webserver-address=127.0.0.1 --webserver-port=$WEB_PORT`)
	const zones = "/api/v1/servers/localhost/zones"
	store := func(word string) error {
		return succeeded(s.fetch("POST", zones, `{"name": "`+word+`.test.", "kind": "Native", "nameservers": ["ns.first.test."]}`))
	}
	s.eventually(func() error { return store("first") })
	return product{
		browse: s.pages(zones+"/first.test.", zones+"/first.test./export", "/api/v1/servers/localhost/search-data?q=word*"),
		store:  store,
		find:   func(word string) error { return has("ns.first.test.")(s.fetch("GET", zones+"/"+word+".test.", "")) },
	}
}

func installDAViCal(s *site) product {
	s.mustPSQL("bench", "DROP DATABASE app") // The installation creates it.
	s.mustPSQL("bench", "ALTER ROLE app CREATEDB")
	s.run("/usr/share/davical/dba/create-database.sh app $PASSWORD app app")
	s.configure("/etc/davical/config.php", `<?php $c->pg_connect[] = 'host=127.0.0.1 port=@PGPORT@ dbname=app user=app password=app';`)
	s.header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("admin:"+sitePassword)))
	s.startPHP("/usr/share/davical/htdocs")
	const calendar = "/caldav.php/admin/work/"
	s.eventually(func() error { return succeeded(s.fetch("MKCALENDAR", calendar, "")) })
	s.header.Set("Content-Type", "text/calendar")
	store := func(word string) error {
		return succeeded(s.fetch("PUT", calendar+word+".ics", strings.Join([]string{"BEGIN:VCALENDAR", "VERSION:2.0", "BEGIN:VEVENT", "UID:" + word,
			"SUMMARY:" + word, "DTSTAMP:20300101T090000Z", "DTSTART:20300101T090000Z", "DTEND:20300101T100000Z", "END:VEVENT", "END:VCALENDAR", ""}, "\r\n")))
	}
	s.must(store("first"))
	return product{
		browse: s.pages(calendar, calendar+"first.ics"),
		store:  store,
		find:   func(word string) error { return has(word)(s.fetch("GET", calendar+word+".ics", "")) },
	}
}
