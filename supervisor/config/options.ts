/** What `mesozoo up` can be told. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import { USUAL_DATA } from '../../cli/core/config/directory-cluster.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { attributes, ownResources } from '../../runtime/agent/host/agent-traits.ts';
import { isPackage } from '../../runtime/process/version.ts';
import { DataDirectory } from './data-directory.ts';

/** Task ports are moved by the offset too: all must stay below 65536. */
const PORT_OFFSET_MAX = 30_000;

/** A number in words; `Number` alone would take "" and "0x3". */
const count = (least: number, most: number) => {
  const asked = `expected a whole number from ${least} to ${most}`;
  return z.coerce
    .string()
    .regex(/^\d+$/, asked)
    .transform(Number)
    .refine((value) => value >= least && value <= most, asked);
};

const schema = z.strictObject({
  example: z.boolean().default(true),
  data: z.string().min(1).default(USUAL_DATA),
  coords: count(1, 7).optional(),
  masters: count(1, 9).default(2),
  agents: count(0, 100).default(1),
  portOffset: count(0, PORT_OFFSET_MAX).default(0),
  nats: z.string().min(1).optional(),
  credentials: z.string().min(1).optional(),
  anonymous: z.enum(['auto', 'on', 'off']).default('auto'),
  zooCfg: z.string().min(1).optional(),
  isolation: z.enum(['auto', 'required', 'none']).optional(),
  dockerSocket: z.string().min(1).optional(),
  containerMounts: z.string().min(1).optional(),
  resources: z
    .string()
    .refine(
      (text) => ownResources.safeParse(text).success,
      'amounts under names of your own, such as licence:3;token:0.5',
    )
    .optional(),
  attributes: z
    .string()
    .refine((text) => attributes.safeParse(text).success, 'for example rack:a;zone:b')
    .optional(),
  atBoot: z.boolean().optional(),
  detach: z.boolean().default(false),
  link: z.boolean().default(true),
  logLevel: z.enum(['debug', 'info', 'warn', 'error']).default('info'),
});
export type UpOptions = z.output<typeof schema>;

/** Throws BAD_ARGUMENT that names the option. */
export function readUpOptions(given: Readonly<Record<string, unknown>>): UpOptions {
  const result = schema.safeParse(given);
  if (result.success) return result.data;
  const problems = result.error.issues.map((issue) => {
    const option = String(issue.path[0] ?? '').replace(
      /[A-Z]/g,
      (upper) => `-${upper.toLowerCase()}`,
    );
    const value = given[String(issue.path[0])];
    return `--${option}: ${issue.message}${value === undefined ? '' : ` (given: ${String(value)})`}`;
  });
  throw new MesozooError('BAD_ARGUMENT', problems.join('; '));
}

export function dataDirectoryOf(options: { readonly data?: string | undefined }): DataDirectory {
  return new DataDirectory(options.data ?? usualData());
}

/** A machine that the line of `mesozoo invite` has set up (supervisor/install/install.sh) is found from any directory, until it has left. */
function usualData(): string {
  if (!isPackage() || existsSync(USUAL_DATA)) return USUAL_DATA;
  const joined =
    process.getuid?.() === 0 ? '/var/lib/mesozoo' : join(homedir(), '.local/state/mesozoo');
  return existsSync(join(joined, 'tls')) ? joined : USUAL_DATA;
}

/** The options that are the agents', as these read them (runtime/process/config.ts). */
export function agentVariables(options: UpOptions) {
  const { isolation, dockerSocket, containerMounts } = options;
  return {
    ...(options.resources !== undefined && { MESOZOO_RESOURCES: options.resources }),
    ...(options.attributes !== undefined && { MESOZOO_ATTRIBUTES: options.attributes }),
    ...(isolation !== undefined && { MESOZOO_ISOLATION: isolation }),
    ...(dockerSocket !== undefined && { MESOZOO_DOCKER_SOCKET: dockerSocket }),
    ...(containerMounts !== undefined && { MESOZOO_CONTAINER_MOUNTS: containerMounts }),
  };
}
