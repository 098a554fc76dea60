# Saves a dump of the database with restic, and keeps two weeks of them.
set -e
export RESTIC_REPOSITORY=/srv/backups/shop
# Through a pipe, restic would save a dump that has failed halfway.
pg_dump --username shop --format custom --file shop.dump postgres
# restic counts the snapshots of each host and path separately, so both must be the same every night.
restic --no-cache backup --host shop --stdin --stdin-filename shop.dump <shop.dump
restic --no-cache forget --keep-daily 14 --prune
