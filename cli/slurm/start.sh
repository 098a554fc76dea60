# What each file in bin/ goes on with; its name is the command. They are no links, since npm packs none. As ../mesozoo,
# without a second shell.
mesozoo_cli=${mesozoo_cli%/*/*/*}
mesozoo_node=$mesozoo_cli/../node_modules/node/bin/node
[ -x "$mesozoo_node" ] || exec "$mesozoo_cli/mesozoo" slurm "${0##*/}" "$@"
exec "$mesozoo_node" "$mesozoo_cli/launcher/run-cli.cjs" slurm "${0##*/}" "$@"
