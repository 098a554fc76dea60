# Runs PostgreSQL on the volume at ./data. The arguments are options of the server.
set -e
PATH=/usr/lib/postgresql/15/bin:$PATH
if [ ! -d data/postgres ]; then
  # The rename makes sure that an interrupted initdb is repeated.
  rm -rf data/new
  initdb data/new --username shop --encoding UTF8 --auth-local trust --auth-host scram-sha-256
  echo 'host all all all scram-sha-256' >>data/new/pg_hba.conf
  mv data/new data/postgres
fi
# The password follows the secret at each start, so that one command changes it everywhere.
printf 'ALTER USER shop PASSWORD $password$%s$password$\n' "$PGPASSWORD" |
  postgres --single -D data/postgres -c exit_on_error=on -c log_min_error_statement=panic postgres >/dev/null
exec postgres -D data/postgres -c listen_addresses='*' -c unix_socket_directories= "$@"
