/**
 * Ways to break a host that mesozoo has no code for, and so must find by comparing hosts
 * (docs/design/scheduling.md#comparing-hosts). Each fails every job that runs convert.py there.
 */
import type { LabHost } from '../host.ts';
import { quote } from '../shell.ts';

/** Breaks the host, and returns the function that repairs it. */
type Breakage = (host: LabHost) => Promise<() => Promise<unknown>>;

/** Python needs this library, and mesozoo does not. */
const LIBRARY = `"$(realpath "$(ldd /usr/bin/python3 | awk '/libexpat/ { print $3 }')")"`;
/** It precedes the real interpreter in PATH. */
const LOCAL_PYTHON = '/usr/local/bin/python3';

function byScripts(breakScript: string, repairScript: string): Breakage {
  return async (host) => {
    await host.runOk(breakScript);
    return () => host.runOk(repairScript);
  };
}

const remount = (path: string, broken: string, repaired: string) =>
  byScripts(
    `mount -i -o remount,bind,${broken} ${path}`,
    `mount -i -o remount,bind,${repaired} ${path}`,
  );

const replacePython = (script: string) =>
  byScripts(
    `printf '#!/bin/sh\\n%s\\n' ${quote(script)} >${LOCAL_PYTHON} && chmod 755 ${LOCAL_PYTHON}`,
    `rm ${LOCAL_PYTHON}`,
  );

export const breakages = {
  'read-only-homes': remount('/home', 'ro', 'rw'),
  'no-software-mount': async (host) => {
    await host.runOk('umount --lazy /srv');
    return () => host.mount('/srv');
  },
  'noexec-software': remount('/srv', 'noexec', 'exec'),
  'empty-library': byScripts(
    `echo ${LIBRARY} >/run/library && touch /run/empty && mount --bind /run/empty "$(</run/library)"`,
    'umount "$(</run/library)"',
  ),
  'crashing-interpreter': replacePython('ulimit -c 0; kill -SEGV $$'),
  // The parent is the job's shell, so the job ends by a signal, and has no exit code.
  'killed-jobs': replacePython('kill -KILL $PPID'),
  'wrong-nsswitch': byScripts(
    `sed -i '/^group:/s/ extrausers//' /etc/nsswitch.conf`,
    `sed -i '/^group:/s/$/ extrausers/' /etc/nsswitch.conf`,
  ),
  'unwritable-tmp': byScripts('chmod 755 /tmp', 'chmod 1777 /tmp'),
} satisfies Record<string, Breakage>;

export type BreakageKind = keyof typeof breakages;
