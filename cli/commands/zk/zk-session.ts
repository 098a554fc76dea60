/** The `zk` subcommands that need a session: holding an ephemeral znode, and watching a path. */

import type { FollowResult } from '#actors/client/contract.ts';
import { type CoordSession, connect } from '#actors/client/session/async.ts';
import { toJsonData } from '#protocol/core/codec.ts';
import type { ZnodeRequest } from '#protocol/znodes/znode-api.ts';
import { type Context, waitForInterrupt } from '../../core/context.ts';
import { exitCodes, signalToExitCode } from '../../core/exit-codes.ts';
import { formatLocalClock } from '../../format/times.ts';
import type { ZkOptions } from './zk.ts';
import { findLoginSecret } from './zk-login.ts';

const SESSION_TIMEOUT_MS = 6_000;
/** If there is no session after this time, print a notice. */
const NOTICE_AFTER_MS = 2_000;

async function openSession(context: Context, options: ZkOptions): Promise<CoordSession> {
  const { ports, cluster } = context.connection;
  const digest = options.auth ?? findLoginSecret(context.connection);
  const noticeTimer = ports.clock.after(NOTICE_AFTER_MS, () =>
    context.report('mesozoo: no coord has responded yet; still trying'),
  );
  try {
    return await connect(ports, {
      cluster,
      timeoutMs: SESSION_TIMEOUT_MS,
      reopen: false,
      ...(digest !== undefined && { digest }),
    });
  } finally {
    noticeTimer.cancel();
  }
}

export async function holdEphemeral(
  context: Context,
  options: ZkOptions,
  request: ZnodeRequest<'create'>,
): Promise<number> {
  const session = await openSession(context, options);
  try {
    const reply = await session.request('create', { ...request, ephemeral: true });
    if (context.json) context.printJson(reply, 'line');
    else context.print(`${reply.path}\n`);
    context.report('mesozoo: holding the ephemeral znode until Ctrl-C');
    return await untilInterrupted(context, session);
  } finally {
    await session.close();
  }
}

export async function watchPath(context: Context, options: ZkOptions, path = ''): Promise<number> {
  const session = await openSession(context, options);
  const seen = new Map<FollowResult['kind'], string>();
  const printEvent = (event: string, detail: string, body: object) => {
    if (context.json) context.printJson({ path, event: event, ...body }, 'line');
    else {
      const line = `${formatLocalClock(Date.now())}  ${event}  ${detail}`;
      context.print(`${line.trimEnd()}\n`);
    }
  };
  try {
    // Fail early on an invalid path or missing permissions.
    await session.request('exists', { path });
    session.client.follow('get', path, (answer) => {
      const before = seen.get('get');
      if (answer.ok && answer.value.kind === 'get') {
        const { data, version } = answer.value;
        const text = Buffer.from(data).toString('utf8');
        const event = before === undefined ? 'data' : before === 'gone' ? 'created' : 'changed';
        seen.set('get', 'there');
        printEvent(event, `version ${version}: ${text}`, { version, ...toJsonData(data) });
      } else if (!answer.ok && answer.error.code === 'NO_NODE') {
        printEvent(before === undefined ? 'missing' : 'deleted', '', {});
        seen.set('get', 'gone');
      } else if (!answer.ok) printEvent('error', answer.error.message, { code: answer.error.code });
    });
    session.client.follow('children', path, (answer) => {
      // The watch on the data above already reports a missing znode, or one that we may not read.
      if (!answer.ok || answer.value.kind !== 'children') return;
      const { children } = answer.value;
      printEvent('children', children.length === 0 ? 'none' : children.join(' '), { children });
    });
    return await untilInterrupted(context, session);
  } finally {
    await session.close();
  }
}

async function untilInterrupted(context: Context, session: CoordSession): Promise<number> {
  const expired = new Promise<'expired'>((resolve) => {
    session.client.onState((state) => {
      if (state === 'suspended') context.report('mesozoo: no coord is responding; still trying');
      if (state === 'connected') context.report('mesozoo: reconnected');
      if (state === 'expired') resolve('expired');
    });
  });
  const outcome = await Promise.race([waitForInterrupt(context), expired]);
  if (outcome === 'expired') {
    context.report('mesozoo: the session has expired');
    return exitCodes.failed;
  }
  return signalToExitCode(outcome);
}
