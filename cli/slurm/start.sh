# Sourced by each file in bin/, whose name is the Slurm command. Those files are not symbolic links, because npm does
# not pack links. Does the same as ../mesozoo, without starting a second shell.

# The path may lead through a link to bin/, to this directory, or to the current release.
[[ $0 != */current/* && ${mesozoo_cli%/*/*/*} -ef ${mesozoo_cli%/*}/../.. ]] ||
  mesozoo_cli=$(readlink -f "$0")
mesozoo_cli=${mesozoo_cli%/*/*/*}
# Node raises this limit, which sbatch and srun pass on to the job (resource-limits.ts).
case ${0##*/} in sbatch | srun | salloc) export MESOZOO_OPEN_FILES=$(ulimit -Sn) ;; esac
mesozoo_node=$mesozoo_cli/../node_modules/node/bin/node
[ -x "$mesozoo_node" ] || exec "$mesozoo_cli/mesozoo" slurm "${0##*/}" "$@"
exec "$mesozoo_node" -- "$mesozoo_cli/launcher/run-cli.cjs" slurm "${0##*/}" "$@"
