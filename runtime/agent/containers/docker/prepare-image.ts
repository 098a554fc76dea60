/**
 * Creates a Docker container without starting it, and builds the launch of the relay that will
 * start it.
 */

import { join } from 'node:path';
import type { ImageSpec } from '#actors/ports/containers.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { quoteShellWord } from '#protocol/core/shell-quote.ts';
import { wrapWithUser } from '../../host/user-processes.ts';
import { findProgram } from '../../linux/programs.ts';
import { buildGpuRequest } from '../launch/gpus.ts';
import type { LaunchContext, PreparedLaunch } from '../launch/prepared.ts';
import type { ContainerDeps } from './container.ts';
import { createBody } from './create-body.ts';
import { type EngineError, inspected } from './engine.ts';
import { chooseUserMode, shareSandbox } from './image-user.ts';
import { ensureImage } from './images.ts';
import { toInstanceKey, toKeptBody } from './kept-containers.ts';
import type { PrivateNetworks } from './private-networks.ts';
import { type EngineProfiler, listCdiDevices } from './profile.ts';
import type { PulledImages } from './pulled-images.ts';
import { explainWritableSubmounts } from './read-only-mounts.ts';
import { prepareVolumes } from './volume-preparation.ts';

export interface PreparationDeps extends ContainerDeps {
  readonly networks: PrivateNetworks;
  readonly pulled: PulledImages;
  readonly profiler: EngineProfiler;
}

/** Rejects with LAUNCH_FAILED. */
export async function prepareContainer(
  { engine, inventory, networks, profiler, pulled }: PreparationDeps,
  spec: LaunchSpec,
  container: ImageSpec,
  context: LaunchContext & { readonly cgroupParent?: string },
): Promise<PreparedLaunch> {
  const { user, mounts, work, signal } = context;
  const profile = await profiler.identify();
  if (profile.refusal !== undefined) throw new MesozooError('LAUNCH_FAILED', profile.refusal);
  const gpus = await buildGpuRequest(() => listCdiDevices(engine), profile, spec);
  // `user` is undefined if the task runs as the agent's own account.
  const account = user ?? {
    uid: process.getuid!(),
    gid: process.getgid!(),
    groups: process.getgroups!(),
  };
  const userMode = chooseUserMode(container, context);
  const hostContext = userMode === 'account' ? context : shareSandbox(spec, context);
  const relay = [findProgram('perl'), join(import.meta.dirname, 'relay.pl'), engine.socket];
  const rest = [
    context.checkpointDirectory,
    formatInputMode(spec),
    ...buildPreludeArgs(spec, hostContext),
  ];
  const image = await ensureImage({ engine, pulled }, container, signal);
  const { Cmd, Entrypoint } = image.Config ?? {};
  if (![spec.argv, container.entrypoint, Cmd, Entrypoint].some((words) => words?.length))
    throw new MesozooError(
      'LAUNCH_FAILED',
      `the image ${container.image} has no command: specify one`,
    );
  // Only a service's container has `declared`. Its empty volumes are prepared from the image.
  if (container.declared)
    await prepareVolumes({ engine, inventory }, container.image, userMode, context);
  const { labels } = inventory;
  const instance = container.declared?.keptFor;
  const key = instance && toInstanceKey(instance);
  const taskBody = createBody(spec, container, {
    profile,
    image,
    account,
    userMode,
    work: key ? inventory.kept.getWorkLink(key) : work,
    labels,
    cgroupParent: context.cgroupParent,
    mounts,
    gpus,
  });
  const networkKeys = container.attachment?.networks.map((one) => one.key);
  const body = key ? toKeptBody(taskBody, key, [image.Id, networkKeys]) : taskBody;
  const warning = await explainWritableSubmounts(engine, body.HostConfig);
  const reusedId = key && (await inventory.reuse(spec.sandbox, body.Labels));
  const create = () => networks.createContainer(spec.sandbox, body, container, reusedId);
  let id = reusedId;
  let startedAt: string | undefined;
  try {
    if (key) inventory.kept.add(key, work);
    if (id)
      startedAt = (await engine.request(`GET /containers/${id}/json`, { reply: inspected })).State
        .StartedAt;
    id = await create().catch(async (error: EngineError) => {
      if (error.status !== 404) throw error;
      // An agent of this engine may have removed the image since we found it.
      await ensureImage({ engine, pulled }, container, signal);
      return create();
    });
  } catch (error) {
    if (reusedId) await inventory.remove(reusedId, key);
    throw error;
  }
  const { network, published } = container;
  return {
    created: {
      identity: { kind: 'image', sandbox: spec.sandbox, id, network, published, warning },
      hasGpus: gpus && true,
      hasInit: body.HostConfig.Init,
      stopSignal: image.Config?.StopSignal || undefined,
      memBytes: body.HostConfig.Memory,
      kept: key === undefined ? undefined : { key, startedAt },
    },
    spec: {
      ...spec,
      // Without an account, root would open the task's directories to sync them.
      ...(userMode === 'image' && { user: undefined, syncAfterMs: undefined }),
      // These settings apply to the container, not to the relay.
      cgroupLimits: undefined,
      isRevocable: undefined,
      devices: undefined,
      limits: undefined,
      directory: undefined,
      source: undefined,
      redirectsOutput: undefined,
      argv: [...relay, id, ...rest],
      env: {
        PATH: '/usr/bin:/bin',
        IS_OUTPUT_LOG: spec.isOutputLog ? 'yes' : '',
        HAS_OUTPUT_FILES: spec.redirectsOutput ? 'yes' : '',
      },
      runsAsAgent: true,
    },
  };
}

function formatInputMode({ input }: LaunchSpec): string {
  return typeof input === 'object' ? `h=${input.rows}&w=${input.columns}` : (input ?? 'none');
}

/**
 * Builds relay.pl's PRELUDE argument. The container's output passes through the prelude, and so
 * reaches the files that it opened.
 */
function buildPreludeArgs(spec: LaunchSpec, { prelude, user }: LaunchContext): readonly string[] {
  if (prelude.length === 0) return [];
  // The relay starts in the sandbox.
  const { umask, directory = spec.source && `./${spec.source.directory}` } = spec;
  const script = [
    ...(umask === undefined ? [] : [`umask ${quoteShellWord(umask)}`]),
    ...(directory === undefined ? [] : [`cd -- ${quoteShellWord(directory)} || exit 1`]),
    ...prelude,
    'echo >&5; cat <&4 >&2 & exec 4<&-; cat; status=$?; exec <&-; wait $! && exit $status',
  ];
  // The relay passes the descriptors 4 and 5 as well.
  return wrapWithUser(['/bin/sh', '-c', script.join('\n'), 'mesozoo'], user, 5);
}
