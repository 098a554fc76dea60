/** Files and expressions that users and operators write. */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { InvalidArgumentError } from 'commander';
import { parse as parseYaml } from 'yaml';
import { mapPrincipal, parseNameRules } from '#actors/coord/api/zookeeper/config/kerberos-name.ts';
import type { KerberosSettings } from '#actors/coord/api/zookeeper/config/settings.ts';
import { parseZooCfg } from '#actors/coord/api/zookeeper/config/zoo-cfg.ts';
import { parseJaas } from '#actors/coord/api/zookeeper/sasl/jaas.ts';
import { Calendar } from '#actors/framework/tasks/cron/calendar.ts';
import { parseQuery } from '#actors/framework/tasks/search/query.ts';
import { quotePlaceholders } from '#actors/framework/tasks/submit/placeholders.ts';
import { parseConfig } from '#cli/core/config/config-schema.ts';
import type { Platform } from '#cli/core/context.ts';
import { createTimeParser } from '#cli/format/times.ts';
import { ServiceFile } from '#cli/services/file/service-file.ts';
import type { SlurmContext } from '#cli/slurm/command.ts';
import { sbatch } from '#cli/slurm/commands/sbatch.ts';
import { Options } from '#cli/slurm/getopt.ts';
import { formatReport, parseReport } from '#cli/slurm/records/report.ts';
import { MultiProgram } from '#cli/slurm/steps/multi-prog.ts';
import { parseJob } from '#cli/tasks/jobs/job.ts';
import { formatJoinToken, parseJoinToken } from '#protocol/cluster/join-token.ts';
import { parseMebibytes, parseSeconds } from '#protocol/core/units.ts';
import { parseRules } from '#protocol/resources/constraint-rules.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { readCredentials } from '#runtime/auth/credentials.ts';
import { parseEnvFile } from '#runtime/basics/env-file.ts';
import { COMMENT_LINES, decodeText } from '#runtime/basics/user-text.ts';
import { buildTlsServerOptions } from '#runtime/net/tls/server-options.ts';
import { formatSubjectName } from '#runtime/net/tls/subject-name.ts';
import { createAuthority, createPkcs12TrustStore, storePassword } from '../support/certificates.ts';
import { createScratchDirectory, fuzz, type Target } from './fuzzer.ts';

const { directory, write } = createScratchDirectory();
const errors = ['BAD_ARGUMENT'] as const;
const readExample = (name: string) =>
  readFileSync(new URL(`../../examples/${name}`, import.meta.url));

const ZOO_CFG = String.raw`tickTime=2000
clientPort : 2181
maxSessionTimeout 9000
4lw.commands.whitelist=ruok, \
  st\u0061t
server.1=[::1]:2888:3888:participant;0.0.0.0:2181
server.2=b:2888:3888:observer
secureClientPort=2281
ssl.keyStore.location=/k.pem
ssl.trustStore.location=/t.pem
ssl.clientAuth=want
admin.serverPort=8080
connection_throttle_drop_increase=0.5
DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=
`;
const JOB = `x-base: &base {command: "true", resources: {cpus: 1, mem: 32}}
tasks:
  - {<<: *base, name: a, env: {A: b}, timeoutSeconds: 1h}
  - {<<: *base, name: b, dependsOn: [a]}
`;
const ENV_FILE = `# comment
export A=a#b # c
B="\\n\\0101 \${A:+{\${C:-$A}}} $$"
C='it\\'s
two'
`;
const SBATCH_OPTIONS = [
  '-J "a b" -N 1-2 -n 2 -c 1 --mem=1G -t 1-02:03:04 -o %x-%5j.out',
  '--array=1-9:2,12%3 --begin=now+1hour --signal=B:USR1@60 --export=ALL,A=b --nice=5',
  '--gres=gpu:1 -w node[1-2] -x node[03,5-6] --ntasks-per-node=1 -m cyclic',
  '--deadline=2099-01-02T03:04 -d singleton --mem-per-cpu=10 --tmp=1M --propagate=NOFILE',
];

function buildTextTarget(parse: (text: string) => unknown, ...samples: Target['samples']): Target {
  return { samples, parse: (bytes) => parse(String(bytes)), errors };
}

/** Runs sbatch up to the point where it has built its request. */
async function buildBatchRequest(script: Buffer): Promise<void> {
  const built = new Error('the request is built');
  const workingDirectory = () => {
    throw built;
  };
  const total = { cpus: 4, mem: 4096, disk: 4096, gpus: 1, ports: [] };
  const agents = ['node1', 'node2', 'node03', 'node5', 'node6'].map((hostname) => ({
    ...{ agentId: hostname, hostname, state: 'active', attributes: {}, total },
  }));
  const call = {
    platform: { env: {}, openStdin: () => [script], workingDirectory },
    commandLine: ['sbatch'],
    connect: async () => ({ call: async () => ({ agents, tasks: [] }) }),
    report: () => undefined,
  } as unknown as SlurmContext;
  await sbatch.run(call, new Options([]), []).catch((error) => {
    if (error !== built) throw error;
  });
}

const keys = createAuthority(directory, 'authority').sign('one', '/O=Ex, Inc/OU=x+L=y/CN=Jürgen');
const trustStore = readFileSync(createPkcs12TrustStore(directory, keys.certificate));
const { secure } = parseZooCfg(ZOO_CFG).settings;
const toStore = (path: string) => ({ path, password: storePassword, passwordPath: undefined });
write('web.py', '');
write('greeter.py', '');

fuzz({
  'zoo.cfg': buildTextTarget(parseZooCfg, ZOO_CFG),
  JAAS: buildTextTarget(
    (text) => parseJaas(text, 'Server'),
    '/* a */ Server { a.DigestLoginModule required // b\n user_bob="se\\"cret"; };',
    'Server { a.Krb5LoginModule required useKeyTab=true keyTab="/k" principal="zk/h@R"; };',
  ),
  'Kerberos name rules': buildTextTarget(
    (text) =>
      mapPrincipal(
        'a/h@R',
        { rules: parseNameRules(text), removesHost: true, removesRealm: true } as KerberosSettings,
        'R',
      ),
    'RULE:[2:$1@$0](a@R)s/(a)@R/$1/g DEFAULT',
  ),
  'trust store': {
    samples: [trustStore, readFileSync(keys.certificate)],
    parse: (bytes) =>
      buildTlsServerOptions({
        ...secure!,
        keyStore: toStore(keys.keyAndCertificate),
        trustStore: toStore(write('store', bytes)),
      }),
    errors,
    runs: 60,
  },
  "certificate's subject": {
    samples: [new X509Certificate(readFileSync(keys.certificate)).raw],
    parse: formatSubjectName,
    errors: [RangeError],
  },
  'Mesos credentials': buildTextTarget(
    (text) => readCredentials(write('credentials', text)),
    '# comment\nalice secret\n',
    { credentials: [{ principal: 'alice', secret: 'secret' }] },
  ),
  "command line's configuration": buildTextTarget((text) => parseConfig(text, 'config.json'), {
    current: 'a',
    contexts: { a: { nats: ['nats://a:4222'], user: 'u', password: 'p', tls: { ca: 'ca.pem' } } },
  }),
  'join token': buildTextTarget(
    parseJoinToken,
    formatJoinToken({ secret: 's'.repeat(22), key: 'k'.repeat(43), host: '::1', port: 4224 }),
  ),
  'job file': {
    ...buildTextTarget(
      (text) => parseJob(text, 'job'),
      JOB,
      readExample('pipeline.yaml'),
      parseYaml(JOB, { merge: true }),
    ),
    runs: 60,
  },
  'service file': {
    samples: ['web', 'app', 'greeter'].flatMap((name) => {
      const text = String(readExample(`services/${name}.yaml`));
      return [text, parseYaml(text)];
    }),
    parse: async (bytes) =>
      (await ServiceFile.open(write('service', bytes), {} as Platform, {})).readServices({
        GREETING: 'a',
      }),
    errors,
    runs: 60,
  },
  'environment file': {
    samples: [ENV_FILE, Buffer.from(`\uFEFF${ENV_FILE}`, 'utf16le')],
    parse: (bytes) => parseEnvFile(decodeText(bytes, 'env', COMMENT_LINES), 'env'),
    errors,
  },
  'sbatch script': {
    samples: SBATCH_OPTIONS.map((options) => `#!/bin/sh\n#SBATCH ${options}\n`),
    parse: buildBatchRequest,
    errors,
  },
  'srun --multi-prog': buildTextTarget(
    (text) => new MultiProgram('file', text).expand(5, []),
    "# comment\n0,2-3 echo 'a b' %t \\\n %o\n* true\n",
  ),
  "report of a job's steps": buildTextTarget((text) => formatReport(parseReport(text)), {
    ...{ count: 1, status: 0, steps: [[0, 'step', 1, 2, '0-1', ...Array(12).fill(1)]] },
  }),
  'cron expression': {
    samples: ['30 2,14 */2 1-6 mon-fri', '5 0-59/7 * 29 feb *', '0 0 L * 5#2', '@daily'],
    parse: (bytes) => new Calendar(String(bytes), 'Europe/Berlin').after(1_800_000_000_000),
    errors: ['BAD_REQUEST'],
  },
  'size, duration and rule': {
    samples: ['1.5GiB', '1h 30min', '2-12:00:00', 'rack != r1, r2 host~web.* !ssd zone:2'],
    parse: (bytes) =>
      [parseMebibytes, parseSeconds, parseRules].map((parse) => parse(String(bytes))),
  },
  time: {
    samples: ['2027-01-31 08:00:00.5+01:00', '9999-12-31T23:59', 'tomorrow 8pm', 'now+1h30m'],
    parse: (bytes) => new Date(createTimeParser('future')(String(bytes))).toISOString(),
    errors: [InvalidArgumentError],
  },
  "an array's command": {
    samples: ['cp \'{.}.x\' "$(dirname {})" # {}\ncat <<E\n{/} $((1))\nE\necho `ls {//}`'],
    parse: (bytes) => {
      const script = String(bytes).replaceAll('\0', '');
      const request = { argv: ['sh', '-c', script], array: { values: ['a b'] } };
      return quotePlaceholders(request as TaskRequest);
    },
    errors: ['BAD_REQUEST', 'PAYLOAD_TOO_LARGE'],
  },
  'task search': {
    samples: ['state:running,failed owner:me role:a since:2h id:7 "two words"'],
    parse: (bytes) => parseQuery(String(bytes), { me: 'alice', nowMs: 1 }),
    errors: ['BAD_REQUEST'],
  },
});
