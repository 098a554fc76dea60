# Runs mesozoo's systemd unit, if it is enabled, with its environment and its rule for restarts.
unit=/etc/systemd/system/multi-user.target.wants/mesozoo.service
[ -e $unit ] || exit
setting() { sed -n "s/^$1=-\?//p" $unit; }

cd /
# systemd sets none of these for a system unit.
unset HOME LOGNAME SHELL
set -a
. "$(setting EnvironmentFile)"
set +a
until eval "$(setting ExecStart)"; do
  code=$?
  [[ " $(setting RestartPreventExitStatus) " != *" $code "* ]] || exit
  sleep "$(setting RestartSec)"
done
