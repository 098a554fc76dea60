/** Which requests on NATS change something, or reach into a task, and what the audit says of each. */
import type { Deed } from './audit.ts';

type Fields = Readonly<Record<string, unknown>>;
/** Undefined where this one changes nothing. */
type Telling = (request: Fields, answer: Fields) => Omit<Deed, 'what'> | undefined;

/** Of operators: rare, and each told with all that was given. */
const setting: Telling = (request) => ({ target: inWords(request) });
const ofTask: Telling = (request, answer) => frequent(request.taskId ?? answer.taskId);
const ofName: Telling = (request, answer) => frequent(request.name ?? answer.name);

/** Of frameworks, at either door. */
export const AUDITED_CALLS: readonly string[] = ['SUBSCRIBE', 'TEARDOWN', 'KILL', 'SHUTDOWN'];

const tellings: Readonly<Record<string, Telling>> = {
  'task.submit': (request, answer) => frequent(answer.taskId ?? request.name),
  'task.kill': ofTask,
  'task.retry': ofTask,
  'task.hold': ofTask,
  'task.release': ofTask,
  'task.change': ofTask,
  'task.requeue': ofTask,
  'task.signal': ofTask,
  'task.exec': ofTask,
  'task.attach': ofTask,
  'task.files': ofTask,
  'task.many': ({ changes: _, ...request }, answer) => {
    const leftOut = (answer.leftOut as { count: number } | undefined)?.count;
    return request.dryRun ? undefined : frequent(inWords({ ...request, leftOut }));
  },
  'task.history': (request) => (request.acceptLoss ? setting(request, {}) : undefined),
  'cron.add': ofName,
  'cron.remove': ofName,
  'cron.pause': ofName,
  'cron.resume': ofName,
  'volume.create': ofName,
  'volume.remove': ofName,
  'framework.call': (call, answer) => {
    if (!AUDITED_CALLS.includes(call.type as string)) return undefined;
    const id = (call.framework_id ?? answer.framework_id) as { value: string } | undefined;
    return frequent(`${call.type} ${id?.value ?? ''}`);
  },
  'cluster.drain': setting,
  'cluster.undrain': setting,
  'cluster.gone': setting,
  'cluster.unreserve': setting,
  'machine.invite': setting,
  'machine.leave': setting,
  'role.set': setting,
  'role.apply': setting,
  'role.remove': setting,
  'policy.set': setting,
  'user.add': setting,
  'user.remove': setting,
  'user.grant': setting,
  'user.revoke': setting,
  'user.password': ({ renew }, { name }) => frequent(`${name ?? ''}${renew ? ' renew' : ''}`),
};

/** `what`: the subject without the cluster's name. `request` has been checked. */
export function deedOf(what: string, request: unknown, answer: unknown): Deed | undefined {
  const told = tellings[what]?.(request as Fields, answer as Fields);
  return told && { what, ...told };
}

/** Also of what only reads. */
export function refusedDeedOf(what: string, request: unknown, why: string): Deed {
  const { target } = tellings[what]?.(request as Fields, {}) ?? ofTask(request as Fields, {})!;
  return { what, target, refused: why };
}

function frequent(target: unknown): Omit<Deed, 'what'> {
  return { target: typeof target === 'string' ? target : '', isFrequent: true };
}

function inWords(request: Fields): string {
  return Object.entries(request)
    .filter(([, value]) => value !== undefined && value !== false)
    .map(([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`)
    .join(' ');
}
