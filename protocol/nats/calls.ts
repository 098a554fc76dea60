/**
 * The requests that a client sends without a session: their types, and which may be repeated. This
 * file loads no schemas, because every command imports it.
 */

import type { z } from 'zod';
import { MesozooError } from '../core/errors.ts';
import { didYouMean } from '../core/suggest.ts';
import type { FileReplies, fileRequest } from '../tasks/spec/task-files.ts';
import type { SubmitInput } from '../tasks/task-request.ts';
import type { ZnodeReplies, ZnodeRequest, ZnodeRequestName } from '../znodes/znode-api.ts';
import type { EndpointName, MasterReply, masterEndpoints } from './endpoints.ts';

interface Signature<Request, Reply> {
  request: { readonly [Field in keyof Request]: ReadonlyIfArray<Request[Field]> };
  reply: Reply;
}
type ReadonlyIfArray<Value> = Value extends (infer Item)[] ? readonly Item[] : Value;

type MasterInput<Name extends EndpointName> = Name extends 'task.submit' | 'task.plan'
  ? SubmitInput
  : z.input<(typeof masterEndpoints)[Name]['request']>;
type MasterCalls = { [Name in EndpointName]: Signature<MasterInput<Name>, MasterReply<Name>> };
type CoordCalls = {
  [Name in ZnodeRequestName as `znode.${Name}`]: Signature<ZnodeRequest<Name>, ZnodeReplies[Name]>;
};
type FileCall = Signature<z.input<typeof fileRequest>, FileReplies[keyof FileReplies]>;

interface Calls extends MasterCalls, CoordCalls {
  /** The name ends with the id of the agent that has the files. */
  [name: `task.at.files-${string}`]: FileCall;
}

export type CallName = keyof Calls;
export type CallRequest<Name extends CallName> = Calls[Name]['request'];
export type CallReply<Name extends CallName> = Calls[Name]['reply'];

/**
 * A request without unknown fields, where `Field` is inferred from the argument. TypeScript itself
 * finds them only in a literal, and not in a variable or a spread.
 */
export type ExactRequest<Name extends CallName, Field extends PropertyKey> = CallRequest<Name> & {
  readonly [Key in Field]?: Key extends FieldOf<CallRequest<Name>> ? unknown : never;
};
type FieldOf<Request> = Request extends unknown ? keyof Request : never;

const hasKey = ({ idempotencyKey }: { readonly idempotencyKey?: string }) =>
  idempotencyKey !== undefined;

type Rule<Name extends CallName> = boolean | ((request: CallRequest<Name>) => boolean);
type PublicName = Exclude<keyof MasterCalls | keyof CoordCalls, `agent.${string}`>;

/** A removal is not repeatable, because its repetition would fail, or remove a successor. */
const repeatable: { readonly [Name in CallName]?: Rule<Name> } & Record<PublicName, unknown> = {
  'alert.get': true,
  'alert.mute': true,
  'alert.set': true,
  'alert.unmute': true,
  'cluster.agents': true,
  'cluster.drain': true,
  'cluster.frameworks': true,
  'cluster.gone': true,
  'cluster.overview': true,
  'cluster.quorum': true,
  'cluster.search': true,
  'cluster.state': true,
  'cluster.undrain': true,
  'cluster.unreserve': true,
  'config.get': true,
  'config.history': true,
  'config.list': true,
  'cron.add': true,
  'cron.get': true,
  'cron.list': true,
  'cron.pause': true,
  'cron.resume': true,
  'host.leave': true,
  'host.trust': true,
  'host.list': true,
  'host.rotate': true,
  'metrics.get': true,
  'policy.get': true,
  'policy.set': true,
  'role.list': true,
  'role.set': true,
  'role.shares': true,
  'secret.list': true,
  'service.apply': true,
  'service.applyAll': true,
  'service.definition': true,
  'service.history': true,
  'service.ingress': true,
  'service.list': true,
  'service.logs': true,
  'service.plan': true,
  'service.planAll': true,
  'service.promote': true,
  'service.rollbackAll': true,
  'service.scale': true,
  'service.setIngress': true,
  'service.status': true,
  'service.stop': true,
  'source.commit': true,
  'source.create': true,
  'source.missing': true,
  'source.put': true,
  'task.account': true,
  'task.attach': true,
  'task.change': true,
  'task.ends': true,
  'task.explain': true,
  'task.files': true,
  'task.follow': true,
  'task.functions': true,
  'task.get': true,
  'task.history': true,
  'task.hold': true,
  'task.kill': true,
  'task.list': true,
  'task.output': true,
  'task.payload': true,
  'task.plan': true,
  'task.release': true,
  'task.search': true,
  'task.stats': true,
  'task.submitCalls': true,
  'task.suspend': true,
  'task.usage': true,
  'task.wait': true,
  'user.audit': true,
  'user.get': true,
  'user.grant': true,
  'user.grants': true,
  'user.list': true,
  'volume.cancelMove': true,
  'volume.create': true,
  'volume.grow': true,
  'volume.list': true,
  'volume.move': true,
  'workflow.cancel': true,
  'workflow.describe': true,
  'workflow.get': true,
  'workflow.list': true,
  'workflow.start': true,
  'znode.acl.get': true,
  'znode.children': true,
  'znode.exists': true,
  'znode.get': true,
  'znode.get.bulk': true,
  'znode.sync': true,

  'alert.test': false,
  'config.remove': false,
  'cron.remove': false,
  'cron.run': false,
  'framework.call': false,
  'host.invite': false,
  'role.apply': false,
  'role.remove': false,
  'secret.remove': false,
  'service.fillVolume': false,
  'service.remove': false,
  'service.run': false,
  'task.inputs': false,
  'task.requeue': false,
  'task.signal': false,
  'user.add': false,
  'user.remove': false,
  'user.revoke': false,
  'volume.accept': false,
  'volume.remove': false,
  'workflow.advance': false,
  'workflow.retry': false,
  'znode.acl.set': false,
  'znode.create': false,
  'znode.delete': false,
  'znode.multi': false,
  'znode.reconfig': false,
  'znode.sessions': false,
  'znode.set': false,

  'config.rollback': hasKey,
  'config.set': hasKey,
  'secret.set': hasKey,
  'service.restart': hasKey,
  'service.rollback': hasKey,
  'task.retry': hasKey,
  'task.submit': hasKey,
  'workflow.send': hasKey,
  'task.bulk': (request) => request.do !== 'retry' || hasKey(request),
  // A streamed command starts only after its client has attached.
  'task.exec': ({ stream }) => stream === true,
  'user.password': ({ renew }) => renew !== true,
};

/** Whether a request may be sent again after an attempt with an unknown outcome. */
export function mayRepeat<Name extends CallName>(name: Name, request: CallRequest<Name>): boolean {
  const rule = repeatable[name] as Rule<Name> | undefined;
  return typeof rule === 'function' ? rule(request) : rule === true;
}

/** For a name that no type checker has seen. Throws BAD_ARGUMENT. */
export function requireCallName(name: string): CallName {
  if (Object.hasOwn(repeatable, name) || name.startsWith('task.at.files-')) return name as CallName;
  const suggestion = didYouMean(name.replace(/^mz\./, ''), Object.keys(repeatable));
  throw new MesozooError('BAD_ARGUMENT', `There is no request "${name}".${suggestion}`);
}
