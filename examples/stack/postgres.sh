# Creates the database at the first start, and runs PostgreSQL.
set -e
if [ ! -d data/postgres ]; then
  # The rename makes sure that an interrupted initdb is repeated.
  rm -rf data/new
  echo "$PASSWORD" | initdb data/new --username shop --pwfile /dev/stdin --auth scram-sha-256
  echo 'host all all all scram-sha-256' >>data/new/pg_hba.conf
  mv data/new data/postgres
fi
exec postgres -D data/postgres -c listen_addresses='*' -c unix_socket_directories=
