# Prints "stopping" while systemd is ending the caller's processes: the host shuts down, or the user
# manager that they run under exits. Prints "up" if systemd denies that, and nothing if it cannot be
# asked. host-state.ts and the agent's wrapper.pl run this script (docs/design/agents.md#restarts-and-shutdowns).
exec 2>/dev/null
export SYSTEMD_BUS_TIMEOUT=10

case $(systemctl is-system-running) in
stopping) answer=stopping ;;
running | degraded | starting | initializing | maintenance) answer=up ;;
# Late in a shutdown D-Bus has stopped, and at last systemd itself. Logins are refused by then.
*) if [ -d /run/systemd/system ] && [ -e /run/nologin ]; then answer=stopping; else answer=; fi ;;
esac

while [ "$answer" != stopping ] && read -r cgroup; do
  case $cgroup in */user@*.service/*)
    uid=${cgroup#*/user@}
    export XDG_RUNTIME_DIR="/run/user/${uid%%.*}"
    [ "$(systemctl --user is-system-running)" = stopping ] && answer=stopping
    break
    ;;
  esac
done </proc/self/cgroup
echo "$answer"
