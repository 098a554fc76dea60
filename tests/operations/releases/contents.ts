/**
 * What a release stores in a cluster, and the work that a later one must complete. All names end in
 * the release's tag, so that one cluster can have the contents of several releases.
 */
import { isOlderRelease } from '#runtime/process/version.ts';

/** Runs a bash script with `set -e` beside a cluster, and returns its stdout. */
export type Run = (script: string) => Promise<string>;

export interface Contents {
  readonly release: string;
  /** Older than `release` if the upgrade was not finalized, which refuses the newest features. */
  readonly clusterVersion: string;
  /** False where users cannot log in without a change of NATS' configuration. */
  readonly hasLogins: boolean;
}

export const TASK = '--no-cwd --export NONE --cpus 0.1 --mem 32';
/** What the waiting work prints if it has its variable, its secret and its file. */
export const INPUTS = 'plain sesame attached';
const WITH_INPUTS = '--env PLAIN=plain --secret TOKEN --include attachment';
const PRINT_INPUTS = 'echo $PLAIN $TOKEN $(cat attachment)';
const SERVICE = { resources: { cpus: 0.1, mem: 32 }, update: { minReadySeconds: 1 } };
/** The first release of each permission that is not `submit`, `manage` or `operate`. */
const LATER_PERMISSIONS = {
  docker: '1.3.0',
  route: '1.4.0',
  'exceed-share': '1.4.0',
};

export const toTag = (release: string) => `v${release.split('.', 2).join('-')}`;
export const isSince = (first: string, release: string) => !isOlderRelease(release, first);
export const hasNamedSecrets = ({ clusterVersion }: Contents) => isSince('1.4.0', clusterVersion);
export const hasRequeues = ({ release }: Contents) => isSince('1.5.0', release);
export const formatLogin = (user: string, password = `$(mesozoo user password ${user})`) =>
  `MESOZOO_NATS=nats://${user}:${password}@127.0.0.1:4222`;
export const waitForState = (name: string, state: string) =>
  `until mesozoo ps --name ${name} --state ${state} --json | grep -q taskId; do sleep 0.2; done`;

export async function createContents(run: Run, contents: Contents): Promise<void> {
  const steps = [storeZnodes, storeAccess, storeEndedTasks, storeWaitingTasks, storeServices];
  await run('echo attached >attachment');
  for (const step of steps)
    await run(`export TOKEN=sesame\n${step(toTag(contents.release), contents)}`);
}

export async function waitForServices(run: Run): Promise<void> {
  await run(`while mesozoo service ls --json | grep -qE '"updated": ?0'; do sleep 1; done`);
}

function storeZnodes(tag: string): string {
  return `mesozoo zk create -p /${tag}/colour green
    mesozoo zk set /${tag}/colour blue
    mesozoo zk create -s /${tag}/item- first
    mesozoo zk create /${tag}/private hidden
    mesozoo zk acl /${tag}/private auth:me:secret:cdrwa world:anyone:c --auth me:secret`;
}

function storeAccess(tag: string, { release, clusterVersion, hasLogins }: Contents): string {
  const permissions = Object.entries(LATER_PERMISSIONS)
    .filter(([, first]) => isSince(first, release))
    .map(([name]) => `mesozoo grant ada-${tag} ${name}`);
  // Only a finalized 1.2 grants this one.
  if (release === '1.2.0' && clusterVersion === release)
    permissions.push(`mesozoo grant ada-${tag} image-user`);
  const limits = isSince('1.3.0', release) ? '--timeout-max 7d --maximum-per-user cpus=2' : '';
  const [wait, format] = isSince('1.5.0', release)
    ? ['--unreachable-seconds 5m', '--format ntfy']
    : ['', ''];
  return `mesozoo policy drf
    mesozoo role set team-${tag} --weight 7 --guarantee cpus=0.1 --maximum 50% --priority 2 ${limits}
    mesozoo role set paused-${tag} --tasks-max 0 ${wait}
    mesozoo user add ada-${tag} --account nobody --group lab-${tag}
    ${hasLogins ? `mesozoo user password ada-${tag} --renew` : ''}
    mesozoo grant @lab-${tag} manage --role team-${tag}
    ${permissions.join('\n')}
    ${isSince('1.4.0', clusterVersion) ? `mesozoo status webhook http://127.0.0.1:9/hook ${format}` : ''}`;
}

function storeEndedTasks(tag: string, { hasLogins }: Contents): string {
  const login = hasLogins ? formatLogin(`ada-${tag}`) : '';
  return `mesozoo volume create notes-${tag} --size 1M
    mesozoo submit --name ended-${tag} --key key-${tag} ${TASK} --volume notes-${tag}:notes \
      --artifact result -- 'echo kept >notes/note; echo produced >result; echo out; echo err >&2'
    ${login} mesozoo submit --name failed-${tag} ${TASK} --retry 2 -- 'exit 3' || [ $? = 3 ]
    mesozoo submit --name elements-${tag} ${TASK} --array 1-3 -- 'echo element $MESOZOO_INDEX'`;
}

function storeWaitingTasks(tag: string, contents: Contents): string {
  const submit = (name: string) => `mesozoo submit --detach --name ${name}-${tag} ${TASK}`;
  const login = formatLogin(`ada-${tag}`);
  const paused = `--queue paused-${tag}`;
  const named = `echo named | mesozoo secret set ${tag}/password
    ${submit('named')} --hold --secret NAMED=secret:${tag}/password -- 'echo $NAMED'`;
  const requeued = `mesozoo role set paused-${tag} --tasks-max 1
    ${submit('held-again')} ${paused} --unreachable-seconds 90 \
      -- '[ -n "$MESOZOO_RESTARTS" ] || sleep 100000; echo $MESOZOO_RESTARTS'
    ${waitForState(`held-again-${tag}`, 'running')}
    mesozoo role set paused-${tag} --tasks-max 0
    mesozoo requeue held-again-${tag}
    ${waitForState(`held-again-${tag}`, 'queued')}
    mesozoo hold held-again-${tag}
    ${submit('held-word')} --hold -- 'echo "<{}>"' ::: 'a  $b'`;
  // Neither schedule is overdue at a later date: one skips what it has missed, and one is paused.
  return `${hasRequeues(contents) ? requeued : ''}
    ${submit('held')} --hold ${WITH_INPUTS} -- '${PRINT_INPUTS}'
    ${submit('blocked')} --depends-on held-${tag} ${WITH_INPUTS} -- '${PRINT_INPUTS}'
    ${submit('queued')} ${paused} --array 1-3 ${WITH_INPUTS} -- '${PRINT_INPUTS}'
    ${submit('reader')} --hold --volume notes-${tag}:notes --depends-on ended-${tag} \
      -- cat notes/note result
    ${contents.hasLogins ? `${login} ${submit('owned')} ${paused} -- id -un` : ''}
    ${hasNamedSecrets(contents) ? named : ''}
    mesozoo cron add '0 0 29 2 *' --name leap-${tag} --tz Europe/Paris --missed skip ${TASK} \
      ${WITH_INPUTS} -- '${PRINT_INPUTS}'
    mesozoo cron add @yearly --name paused-${tag} ${TASK} -- true
    mesozoo cron pause paused-${tag}`;
}

function storeServices(tag: string): string {
  const apply = (service: { name: string }) =>
    `echo '${JSON.stringify(service)}' >${service.name}.json; mesozoo service apply ${service.name}.json`;
  return `mesozoo config set ${tag}/greeting Hi
    mesozoo config set ${tag}/greeting Hello
    ${[defineWeb(tag, 'OLD_NAME'), defineWeb(tag), defineStore(tag)].map(apply).join('\n')}`;
}

/** Returns a script that prints the plan for applying the file of the service `web` again. */
export function planWeb(tag: string): string {
  return `echo attached >attachment; echo '${JSON.stringify(defineWeb(tag))}' >web.json
    TOKEN=sesame mesozoo service plan web.json --json`;
}

/** An instance prints the time of its start, which tells it from those of the recording. */
function defineWeb(tag: string, greeting = 'GREETING') {
  return {
    ...SERVICE,
    name: `web-${tag}`,
    command: `echo started $(date +%s) $PLAIN $TOKEN $(cat attachment) $${greeting}; exec sleep 100000`,
    env: { PLAIN: 'plain' },
    secrets: ['TOKEN'],
    files: [{ path: 'attachment' }],
    config: [{ key: `${tag}/greeting`, env: greeting }],
  };
}

/** An instance also prints the time of the service's first start, which it keeps in its volume. */
function defineStore(tag: string) {
  return {
    ...SERVICE,
    name: `store-${tag}`,
    command: `[ -e data/first ] || date +%s >data/first; echo started $(date +%s) $(cat data/first); exec sleep 100000`,
    volumes: [{ name: 'data', path: 'data', sizeMiB: 1 }],
  };
}
