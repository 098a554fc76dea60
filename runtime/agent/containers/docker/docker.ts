/** From a launch with an image to a container that is made and not started, and the relay that will start it. */
import { join } from 'node:path';
import { quoted } from '../../../../actors/agent/launch/prelude.ts';
import type { ImageSpec } from '../../../../actors/ports/containers.ts';
import type { LaunchSpec } from '../../../../actors/ports/processes.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { programPath } from '../../processes/linux/programs.ts';
import { asAccount } from '../mounts.ts';
import { planPins } from '../pins.ts';
import type { Place, Prepared } from '../prepared.ts';
import type { ContainerDeps } from './container.ts';
import { createBody } from './create-body.ts';
import { ensureImage } from './images.ts';
import { isOperator, type ListedMount, refusalOf } from './rights.ts';

/** Rejects with LAUNCH_FAILED. */
export async function prepareContainer(
  { engine, inventory, listed }: ContainerDeps & { readonly listed: readonly ListedMount[] },
  spec: LaunchSpec,
  container: ImageSpec,
  place: Place,
): Promise<Prepared> {
  const { user, mounts, work, signal } = place;
  const account = user ?? {
    uid: process.getuid!(),
    gid: process.getgid!(),
    groups: process.getgroups!(),
  };
  const refusal = refusalOf(container, mounts, account.uid, listed);
  if (refusal !== undefined) throw new MesozooError('LAUNCH_FAILED', refusal);
  const relay = [programPath('perl'), join(import.meta.dirname, 'relay.pl'), engine.socket];
  const pins = isOperator(account.uid) ? undefined : planPins(engine.socket, mounts, work);
  const pinning = [String(pins?.argv.length ?? 0), ...(pins?.argv ?? [])];
  const rest = [place.notes.directory, inputOf(spec), ...pinning, ...preludeOf(spec, place)];
  const image = await ensureImage(engine, container, signal);
  const { Cmd, Entrypoint } = image.Config ?? {};
  if (![spec.argv, container.entrypoint, Cmd, Entrypoint].some((said) => said?.length))
    throw new MesozooError(
      'LAUNCH_FAILED',
      `the image ${container.image} has no command: give one`,
    );
  const { labels } = inventory;
  const body = createBody(spec, container, {
    image,
    account,
    work,
    labels,
    pinned: pins?.mounts ?? [],
    mounts: pins === undefined ? mounts : mounts.filter(({ isAgents }) => isAgents),
  });
  const id = await inventory.create(spec.sandbox, body);
  const { network, published } = container;
  return {
    made: {
      identity: { kind: 'image', sandbox: spec.sandbox, id, network, published },
      hasInit: body.HostConfig.Init,
      memBytes: body.HostConfig.Memory,
      pins: pins?.directory,
    },
    spec: {
      ...spec,
      // These are the container's.
      bounds: undefined,
      devices: undefined,
      limits: undefined,
      directory: undefined,
      argv: [...relay, id, ...rest],
      env: { PATH: '/usr/bin:/bin' },
      keepsAccount: true,
    },
  };
}

function inputOf({ input }: LaunchSpec): string {
  return typeof input === 'object' ? `h=${input.rows}&w=${input.columns}` : (input ?? 'none');
}

/** As relay.pl takes it. The container's output passes through it, and so reaches the files that it has opened. */
function preludeOf({ directory }: LaunchSpec, { prelude, user }: Place): readonly string[] {
  if (prelude.length === 0) return [];
  const script = [
    ...(directory === undefined ? [] : [`cd -- ${quoted(directory)} || exit 1`]),
    ...prelude,
    'echo >&5; cat <&4 >&2 & exec 4<&-; cat; exec <&-; wait',
  ];
  return asAccount(['/bin/sh', '-c', script.join('\n'), 'mesozoo'], user);
}
