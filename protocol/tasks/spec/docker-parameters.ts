/**
 * The `docker run` options that a task may specify. The agent applies them in
 * runtime/agent/containers/docker/.
 */
import { z } from 'zod';
import { limits } from '../../core/limits.ts';

const PARAMETERS_MAX = 128;

const flag = [/^(true|false)$/, 'true or false'] as const;
const name = [/^[\w.:/-]{1,253}$/, 'a name'] as const;
const pair = [/^[^=\0]+=[^\0]*$/, 'NAME=VALUE'] as const;
const capability = [/^\w+$/, 'a capability such as NET_ADMIN'] as const;
const namespace = [/^(host|private)$/, 'host or private'] as const;
const hostNamespace = [/^host$/, 'host'] as const;
export const hostnamePattern = /^[\w.-]{1,64}$/;

/** The pattern of each option's value, and its description for error messages. */
const valuePatterns = {
  entrypoint: [/^[^\0]*$/, 'a program'],
  workdir: [/^\/[^\0]*$/, 'an absolute path'],
  env: pair,
  label: [
    /^(?!mesozoo\.)[^=]+(=.*)?$/,
    'NAME=VALUE, with a name that does not start with "mesozoo."',
  ],
  init: flag,
  tty: flag,
  interactive: flag,

  hostname: [hostnamePattern, 'a host name'],
  domainname: name,
  'add-host': [/^[\w.-]+:\S+$/, 'NAME:ADDRESS'],
  dns: [/^[\da-f.:]+$/i, 'an address'],
  'dns-search': name,
  'dns-option': name,
  'net-alias': name,
  'network-alias': name,
  ip: [/^[\d.]{7,15}$/, 'an IPv4 address'],

  volume: [
    /^(?!(.*\/)?\.\.([/:]|$))[^:\p{Cc}\p{Zl}\p{Zp}]+:\/[^:\p{Cc}\p{Zl}\p{Zp}]+(:(?!,)(,?\b(r[ow]|[zZ]|r?(shared|slave|private)|nocreate)\b)+)?$/u,
    'SOURCE:/TARGET or SOURCE:/TARGET:ro, without ".."; further options are z, Z, nocreate and a propagation',
  ],
  'volume-driver': [/^[\w.:/-]*$/, 'the name of a driver'],
  tmpfs: [/^\/[^:\0]+(:[\w,=%]+)?$/, 'PATH or PATH:OPTIONS'],
  'read-only': flag,
  'storage-opt': pair,

  'shm-size': [/^\d{1,12}(\.\d+)?([kmgt]i?)?b?$/i, 'a size such as 512m'],
  'memory-swap': [/^(-1|\d{1,12}(\.\d+)?([kmgt]i?)?b?)$/i, 'a size such as 2g, or -1'],
  cpus: [/^\d{1,6}(\.\d+)?$/, 'a number'],
  'cpuset-cpus': [/^[\d,-]+$/, 'cpus such as 0-3,6'],
  ulimit: [/^[a-z]+=(-1|\d{1,15})(:(-1|\d{1,15}))?$/, 'NAME=SOFT or NAME=SOFT:HARD'],
  gpus: [/^"?(all|\d{1,4}|device=[\w,-]+)"?$/, 'all, a number, or device=0,1'],
  device: [/^\/[^:\0]+(:\/[^:\0]+)?(:[rwm]{1,3})?$/, 'the path of a device, or PATH:TARGET:rwm'],
  'device-cgroup-rule': [/^[abc] (\d+|\*):(\d+|\*) [rwm]{1,3}$/, 'a rule such as c 189:* rw'],

  user: [/^[\w.-]+(:[\w.-]+)?$/, 'USER or USER:GROUP'],
  'group-add': name,
  'cap-add': capability,
  'cap-drop': capability,
  'security-opt': [/^[^\0]+$/, 'an option such as seccomp=unconfined'],
  sysctl: pair,
  runtime: name,
  ipc: namespace,
  cgroupns: namespace,
  pid: hostNamespace,
  uts: hostNamespace,
  userns: hostNamespace,
  'log-driver': name,
  'log-opt': pair,
} as const;
export type ParameterKey = keyof typeof valuePatterns;

export const dockerParameters = z
  .array(
    z
      .object({
        key: z.enum(Object.keys(valuePatterns) as ParameterKey[]),
        value: z.string().max(limits.pathBytes),
      })
      .superRefine(({ key, value }, context) => {
        const [pattern, message] = valuePatterns[key];
        if (!pattern.test(value)) context.addIssue({ code: 'custom', path: ['value'], message });
      }),
  )
  .max(PARAMETERS_MAX);
export type DockerParameters = z.output<typeof dockerParameters>;

/** `options` are those other than `ro` and `rw`. */
export function parseVolumeParameter(text: string) {
  const [source = '', target = '', mode = 'rw'] = text.split(':');
  const words = mode.split(',');
  const options = words.filter((word) => word !== 'ro' && word !== 'rw');
  return { source, target, readOnly: words.includes('ro'), options };
}

/** Returns all values of an option in order. For a single-valued option, the last one wins. */
export function getParameterValues(
  parameters: DockerParameters | undefined,
  parameter: ParameterKey,
): string[] {
  return parameters?.filter(({ key }) => key === parameter).map(({ value }) => value) ?? [];
}
