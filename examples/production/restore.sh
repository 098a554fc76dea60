# Fills the empty volume at ./data with a database that has the latest backup.
set -e
export RESTIC_REPOSITORY=/srv/backups/shop PGHOST="$TMPDIR" PGUSER=shop PGDATABASE=postgres
if [ -e data/postgres ]; then
  echo 'The volume already has a database.' >&2
  exit 1
fi
restic --no-cache dump latest shop.dump >shop.dump

sh postgres.sh -c listen_addresses= -c unix_socket_directories="$PGHOST" >postgres.log 2>&1 &
server=$!
# A failed restore must leave the volume empty, or a service could start on a database without tables.
trap 'kill -INT $server || true; wait; [ -n "$count" ] || rm -rf data/new data/postgres' EXIT
until pg_isready --quiet; do
  kill -0 $server || { cat postgres.log; exit 1; }
  sleep 1
done
pg_restore --single-transaction --dbname postgres shop.dump
count=$(psql --no-align --tuples-only --command 'SELECT count(*) FROM shop_order')
echo "Orders restored: $count"
