/**
 * Runs Debian's Slurm on loopback, unpacked in a directory, without scheduling delays, and with a
 * private munge daemon and key.
 */
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { globSync, renameSync, writeFileSync } from 'node:fs';
import { hostname, userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { unpack } from '../../prerequisites/debian.ts';
import { reservePort } from '../nats-server.ts';

export interface SlurmOptions {
  /** Settings of the nodes n1, n2 and so on, in the syntax of slurm.conf, such as `CPUs=4`. */
  readonly nodes: readonly string[];
  /** Whether to run slurmdbd and MariaDB, which sacct and sshare need. */
  readonly hasAccounting?: boolean;
  /** Further lines of slurm.conf. They override the defaults. */
  readonly settings?: string;
  /** The content of gres.conf. */
  readonly gres?: string;
}

export interface RealSlurm {
  /** The variables that Slurm's commands need, including PATH. */
  readonly env: Readonly<Record<string, string>>;
  stop(): Promise<unknown>;
}

const PACKAGES =
  'slurmctld slurmd slurm-client slurm-wlm-basic-plugins munge libmunge2 libhwloc15 libnuma1 libjson-c5';
const ACCOUNTING_PACKAGES =
  'slurmdbd slurm-wlm-mysql-plugin mariadb-server-core libmariadb3 libaio1 liburing2';
const START_TIMEOUT_MS = 180_000;
/**
 * slurmstepd daemonizes, so its cpu time is counted only if a subreaper (PR_SET_CHILD_SUBREAPER)
 * waits for it.
 */
const REAPER = `import ctypes, os, signal, sys
ctypes.CDLL(None).prctl(36, 1, 0, 0, 0)
os.spawnlp(os.P_NOWAIT, "sh", "sh", "-c", sys.argv[1])
signal.signal(signal.SIGTERM, lambda *_: signal.alarm(20))
while True: os.wait()`;
const START_ACCOUNTING = `mkdir database
  mariadbd --no-defaults --user="$(id -un)" --basedir="$PWD/usr" --datadir="$PWD/database" \\
    --socket="$MYSQL_UNIX_PORT" --skip-networking --skip-grant-tables --innodb-flush-log-at-trx-commit=0 &
  until [ -S "$MYSQL_UNIX_PORT" ]; do sleep 0.2; done
  slurmdbd -D &
  until sacctmgr -n list cluster; do sleep 0.5; done`;

/** Resolves when all nodes are idle. The daemons also stop when this process exits. */
export async function startRealSlurm(directory: string, options: SlurmOptions): Promise<RealSlurm> {
  const { nodes, hasAccounting, settings = '', gres = '' } = options;
  await unpack(
    directory,
    ...`${PACKAGES} ${hasAccounting ? ACCOUNTING_PACKAGES : ''}`.match(/\S+/g)!,
  );
  // The daemons choose their behaviour by their own name, which Debian restores on installation.
  for (const path of globSync(join(directory, 'usr/sbin/*-wlm')))
    renameSync(path, path.replace(/-wlm$/, ''));
  const plugins = globSync(join(directory, 'usr/lib/*/slurm-wlm'))[0]!;
  const env = {
    SLURM_CONF: join(directory, 'slurm.conf'),
    LD_LIBRARY_PATH: `${plugins}:${dirname(plugins)}`,
    PATH: `${directory}/usr/bin:${directory}/usr/sbin:/usr/bin:/bin`,
  };
  const write = (name: string, content: string | Buffer) =>
    writeFileSync(join(directory, name), content, { mode: name.match(/key|dbd/) ? 0o600 : 0o644 });
  const common = `SlurmUser=${userInfo().username}
AuthInfo=socket=${directory}/munge
PluginDir=${plugins}
`;
  let config = common + (await buildConfig(directory, nodes));
  if (hasAccounting) {
    const port = await reservePort();
    write('slurmdbd.conf', common + buildDatabaseConfig(directory, port));
    config += buildAccountingConfig(directory, port);
  }
  write('slurm.conf', `${config}${settings}\n`);
  write('gres.conf', gres);
  // No job gets a cgroup, but slurmd loads a plug-in, and that for version 2 needs systemd.
  write('cgroup.conf', 'CgroupPlugin=cgroup/v1\n');
  write('key', randomBytes(128));
  const script = `exec >daemons.log 2>&1 3<&0
  { munged -Ff --socket=munge --key-file=key --pid-file=munge.pid --seed-file=seed &
    until [ -S munge ]; do sleep 0.2; done
    ${hasAccounting ? START_ACCOUNTING : ''}
    slurmctld -D &
    for n in $(seq ${nodes.length}); do slurmd -D -N n$n -d "$PWD/usr/sbin/slurmstepd" & done
    wait; } &
  read -r _ <&3; kill 0`;
  const daemons = spawn('python3', ['-c', REAPER, script], {
    cwd: directory,
    env: {
      ...env,
      PATH: `${env.PATH}:${process.env.PATH}`,
      MYSQL_UNIX_PORT: join(directory, 'mysql'),
    },
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  const exited = once(daemons, 'exit');
  const stop = () => {
    daemons.stdin.end();
    return exited;
  };
  const wait = 'until [ "$(sinfo -ho%t | sort -u)" = idle ]; do sleep 0.3; done';
  await promisify(execFile)('sh', ['-c', wait], { env, timeout: START_TIMEOUT_MS }).catch(
    async () => {
      await stop();
      throw new Error(`Slurm's nodes did not become idle: see ${directory}/daemons.log`);
    },
  );
  return { env, stop };
}

async function buildConfig(directory: string, nodes: readonly string[]): Promise<string> {
  const nodeLines = await Promise.all(
    nodes.map(
      async (node, index) =>
        `NodeName=n${index + 1} NodeAddr=127.0.0.1 Port=${await reservePort()} ${node}`,
    ),
  );
  return `ClusterName=mesozoo
SlurmctldHost=${hostname().split('.')[0]}(127.0.0.1)
SlurmctldPort=${await reservePort()}
SlurmdUser=${userInfo().username}
StateSaveLocation=${directory}/state
SlurmdSpoolDir=${directory}/spool-%n
SlurmctldPidFile=${directory}/slurmctld.pid
SlurmdPidFile=${directory}/slurmd-%n.pid
SlurmctldLogFile=${directory}/slurmctld.log
SlurmdLogFile=${directory}/slurmd-%n.log
ProctrackType=proctrack/pgid
CommunicationParameters=NoCtldInAddrAny,NoInAddrAny
MpiDefault=none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0,sched_min_interval=0
SlurmdParameters=config_overrides
${nodeLines.join('\n')}
PartitionName=general Nodes=ALL Default=YES
`;
}

function buildDatabaseConfig(directory: string, port: number): string {
  return `DbdHost=localhost
DbdAddr=127.0.0.1
DbdPort=${port}
CommunicationParameters=NoInAddrAny
PidFile=${directory}/slurmdbd.pid
LogFile=${directory}/slurmdbd.log
StorageType=accounting_storage/mysql
StorageHost=localhost
`;
}

function buildAccountingConfig(directory: string, port: number): string {
  return `AccountingStorageType=accounting_storage/slurmdbd
AccountingStorageHost=127.0.0.1
AccountingStoragePort=${port}
AccountingStoragePass=${directory}/munge
AccountingStoreFlags=job_comment
JobAcctGatherType=jobacct_gather/linux
`;
}
