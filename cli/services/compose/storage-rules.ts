/** The keys of a Compose service that mount something, or deliver secrets. */
import { posix } from 'node:path';
import { z } from 'zod';
import { toPathVolumeName } from '#protocol/services/spec/image-volumes.ts';
import {
  allowKeys,
  allowValues,
  amount,
  defineRule,
  type Fragment,
  getWrittenName,
  type Project,
  type RuleContext,
  requireThisHost,
  texts,
  toParameters,
} from './rule.ts';

const mount = allowKeys({
  type: allowValues('volume', 'bind', 'tmpfs'),
  source: z.string(),
  target: z
    .string()
    .startsWith(
      '/',
      'expected an absolute path. Compose takes a volume name of one letter for a drive',
    ),
  read_only: z.boolean(),
  // It has no effect on Linux.
  consistency: z.string(),
  bind: allowKeys({
    create_host_path: z.boolean(),
    propagation: z.string(),
    selinux: allowValues('z', 'Z'),
    recursive: allowValues('enabled'),
  }),
  volume: allowKeys({ labels: z.unknown() }),
  tmpfs: allowKeys({ size: amount, mode: amount }),
});

const grant = allowKeys({
  source: z.string(),
  target: z.string(),
  uid: z.unknown(),
  gid: z.unknown(),
  mode: z.unknown(),
});

export const storageRules = {
  volumes: defineRule(z.array(mount), (all, context) =>
    all.map((one) => translateMount(one, context)),
  ),
  secrets: defineFileRule('secrets', '/run/secrets'),
  configs: defineFileRule('configs', '/'),
  // Compose has no key that puts a secret into a variable.
  'x-secrets': defineRule(texts, (secrets) => ({ secrets })),
};

/** Returns the variables whose values are the content of a secret or config. */
export function listSecretVariables({ secrets = {}, configs = {} }: Project): string[] {
  return [...Object.values(secrets), ...Object.values(configs)].flatMap((one) =>
    one?.content === undefined ? (one?.environment ?? []) : [],
  );
}

/** As under Compose, the data goes with a written `name`, and not with the key. */
export function toVolumeName(project: Project, key: string): string {
  return getWrittenName(project, 'volumes', key) ?? key;
}

function translateMount(written: z.output<typeof mount>, context: RuleContext): Fragment {
  const { type, source, read_only: readOnly, bind, tmpfs = {} } = written;
  const path = posix.resolve(written.target!);
  if (type === 'tmpfs') {
    const { size, mode } = tmpfs;
    const options = [
      readOnly && 'ro',
      size && `size=${size}`,
      mode && `mode=${mode.toString(8)}`,
    ].filter(Boolean);
    return toParameters('tmpfs', options.length === 0 ? path : `${path}:${options.join()}`);
  }
  if (type === 'bind') {
    const hostPath = posix.normalize(source!);
    // Compose prints `bind` for the short syntax, `./data:/data`, which creates a missing
    // directory. The long syntax has it only if the user has written it.
    const isCreated = bind && (bind.create_host_path ?? context.local.createsHostPathByDefault);
    const options = [bind?.selinux, bind?.propagation !== 'rprivate' && bind?.propagation];
    const mode = [readOnly && 'ro', ...options, !isCreated && 'nocreate'].filter(Boolean).join();
    // Only the parameter creates a missing directory, and takes options.
    const fragment =
      isCreated || options.some(Boolean)
        ? toParameters('volume', `${hostPath}:${path}${mode && `:${mode}`}`)
        : { container: { mounts: [{ source: hostPath, target: path, readOnly }] } };
    return { ...fragment, ...requireThisHost(context) };
  }
  // This is an anonymous volume: the file gives only the path in the container.
  if (source === undefined)
    return { volumes: [{ name: toPathVolumeName(path), path, readOnly, scope: 'instance' }] };
  const { external, name = source } = context.project.volumes?.[source] ?? {};
  return {
    volumes: [
      external
        ? { name, path, readOnly, scope: 'external' }
        : { name: toVolumeName(context.project, source), path, readOnly },
    ],
  };
}

/**
 * The content is part of the version, so a change is deployed. A rollback restores a config, but
 * keeps the files in `secrets/`. An `external` secret is a named secret of the cluster.
 */
function defineFileRule(kind: 'secrets' | 'configs', directory: string) {
  return defineRule(z.array(grant), (grants, { project, local, note, refuse }) =>
    grants.map(({ source: name = '', target = name, ...permissions }, index) => {
      const {
        file,
        environment,
        content,
        external,
        name: fullName = name,
      } = project[kind]?.[name] ?? {};
      for (const key of Object.keys(permissions))
        if (file !== undefined)
          note('ignored for a secret or config from a file, as under Compose', key);
        else
          refuse(
            "not supported: remove it; all of the container's users can read the file",
            index,
            key,
          );
      const data = content ?? (environment ? local.variables[environment] : '');
      if (data === undefined)
        return refuse(
          `the variable ${environment} is not set: export it, or set it in .env`,
          index,
        );
      const path = `${kind}/${name}`;
      return {
        ...(external
          ? { namedSecrets: [{ name: fullName, file: path }] }
          : { files: [file === undefined ? { path, data } : { path, source: file }] }),
        container: {
          mounts: [{ source: path, target: posix.resolve(directory, target), readOnly: true }],
        },
      };
    }),
  );
}
