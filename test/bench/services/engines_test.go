package services

// engine holds lines of shell. start runs in the image of services, the others on this machine.
type engine struct {
	name, start       string
	query, fill, load string
	result            string // finds the operations per second in the output of load
	dump, restore     string
}

const (
	mysql = " --ssl -h $HOST -P $PORT -u $LOGIN -p$PASSWORD $NAME"
	redis = " --tls --insecure -h $HOST -p $PORT --user $LOGIN -a $PASSWORD"
	// For TLS sysbench wants three files of these names. The server would refuse the certificate; TLS 1.3 cannot send one of this curve.
	sysbenchFiles = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:secp256k1 -nodes -subj /CN=bench -keyout client-key.pem -out client-cert.pem && " +
		"docker exec $CONTAINER sh -c 'cat /tmp/ca.pem || cat /tmp/cert' >cacert.pem && "
	sysbench = "sysbench oltp_read_write --mysql-host=$HOST --mysql-port=$PORT --mysql-user=$LOGIN --mysql-password=$PASSWORD --mysql-db=$NAME" +
		" --mysql-ssl=on --table-size=300000"
)

var engines = []engine{
	{
		name: "postgresql",
		start: `PATH=$PATH:/usr/lib/postgresql/15/bin
			initdb -D db -U bench --data-checksums
			echo 'CREATE DATABASE bench' | postgres --single -D db postgres
			echo 'host all all all trust' >>db/pg_hba.conf
			exec postgres -D db -h '*' -p 11999 -k /tmp -c ssl=on -c ssl_cert_file=/tmp/cert -c ssl_key_file=/tmp/key`,
		query: "psql $URI -c 'SELECT 1'", fill: "pgbench --initialize --scale 20 --quiet $URI",
		load: "pgbench --client 8 --jobs 2 --no-vacuum --time 2 $URI", result: `tps = ([0-9.]+)`,
		dump: "pg_dump --clean $URI", restore: "psql --quiet --single-transaction $URI",
	},
	{
		name: "mysql",
		start: `mariadb-install-db --no-defaults --datadir=/tmp/db
			mkdir db/bench
			exec mariadbd --no-defaults --datadir=/tmp/db --socket=/tmp/s --port=11999 --skip-name-resolve --skip-grant-tables --ssl-cert=/tmp/cert --ssl-key=/tmp/key`,
		query: "mariadb" + mysql + " -e 'SELECT 1'", fill: sysbenchFiles + sysbench + " prepare",
		load: sysbench + " --threads=8 --time=2 run", result: `transactions: +\d+ +\(([0-9.]+)`,
		dump: "mariadb-dump" + mysql, restore: "mariadb" + mysql,
	},
	{
		name: "redis",
		start: `exec redis-server --port 0 --tls-port 11999 --tls-cert-file cert --tls-key-file key --tls-auth-clients no --protected-mode no \
			--appendonly yes --save '' --repl-diskless-sync-delay 0 --user bench on '>secret' '~*' +@all`,
		query: "redis-cli" + redis + " PING", fill: "redis-benchmark" + redis + " -t set -n 300000 -r 100000000 -d 200 -P 50 -q",
		load: "redis-benchmark" + redis + " -t set -c 8 -n 50000 -q", result: `SET: ([0-9.]+) requests per second`,
		dump: "redis-cli" + redis + " --rdb -",
		restore: `docker exec -i $CONTAINER sh -ec 'cat >dump.rdb; redis-server --port 7000 --daemonize yes
			until redis-cli -p 7000 PING | grep PONG; do sleep 0.05; done'`,
	},
}

// others start the servers for which there is no load generator. FerretDB gets a PostgreSQL in the same container.
var others = map[string]string{
	"memcached": "exec memcached -p 11999 -Z -o ssl_chain_cert=cert,ssl_key=key",
	"rabbit": `echo '[rabbitmq_management].' >plugins
		export HOME=/tmp RABBITMQ_MNESIA_BASE=/tmp/db RABBITMQ_LOG_BASE=/tmp RABBITMQ_ENABLED_PLUGINS_FILE=/tmp/plugins RABBITMQ_NODE_PORT=11999
		exec /usr/lib/rabbitmq/bin/rabbitmq-server`,
	"mongodb": `PATH=$PATH:/usr/lib/postgresql/15/bin
		initdb -D db -U bench
		pg_ctl -D db -o '-k /tmp' start
		exec ferretdb --postgresql-url=postgres://bench@localhost/postgres --telemetry=disable --listen-addr=:11999`,
}
