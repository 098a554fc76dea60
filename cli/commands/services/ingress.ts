/** `mesozoo service ingress`: chooses the hosts that serve HTTPS, and shows the domains. */

import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type {
  DomainView,
  IngressChange,
  IngressHostView,
  IngressView,
} from '#protocol/services/ingress.ts';
import { parsePemFile } from '#runtime/net/tls/pem-file.ts';
import { parseCount } from '../../core/arguments.ts';
import { readInputSync } from '../../core/bounded-input.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { printResult } from '../../core/print-result.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { type Column, formatTable } from '../../format/table.ts';
import { formatLocalDate } from '../../format/times.ts';
import { type FollowOptions, followChange } from '../../services/follow.ts';
import { pollStatus, runUntilInterrupt, send } from '../../services/requests.ts';
import { addSubcommand, detachOption } from './subcommand.ts';

type IngressOptions = FollowOptions &
  Omit<IngressChange, 'hosts' | 'certificates'> & { readonly certificate?: string[] };

export function addIngress(service: Command, deps: CommandDeps): void {
  const command = addSubcommand(
    service,
    'ingress',
    'choose the hosts that serve HTTPS, or show them and the domains',
    ['', 'n1 n2 --email ops@example.org', '--ca https://ca.example.org/acme --ca-root root.pem'],
  )
    .addHelpText('after', "\nAn omitted option keeps its value, and '' restores its default.")
    .argument('[host...]', 'for operators: all hosts that run Caddy')
    .option('--email <address>', 'the contact of the account at the CA')
    .option('--ca <url>', "the CA's ACME directory (default: Let's Encrypt)")
    .option('--ca-root <file>', "the root certificate of the CA's own server")
    .option('--caddy <path>', 'the program on those hosts (default: caddy)')
    .option('--http-port <port>', 'instead of port 80', parseCount)
    .option('--https-port <port>', 'instead of port 443', parseCount)
    .option(
      '--certificate <secret-name>',
      'an own certificate with its key, instead of those so far; repeatable',
      (name: string, earlier: string[] = []) => [...earlier, name],
    )
    .option(...detachOption);
  setAction(deps, command, async (context, hosts: string[], options: IngressOptions) => {
    const change = toChange(hosts, options);
    if (Object.values(change).some((value) => value !== undefined))
      return changeIngress(context, change, options);
    return printIngress(context, await send(context, 'service.ingress', {}));
  });
}

function toChange(hosts: string[], options: IngressOptions): IngressChange {
  const { email, ca, caRoot, caddy, httpPort, httpsPort } = options;
  const orDefault = (text: string | null | undefined) => (text === '' ? null : text);
  return {
    hosts: hosts.length > 0 ? hosts : undefined,
    email: orDefault(email),
    ca: orDefault(ca),
    caRoot: caRoot ? readRoot(caRoot) : orDefault(caRoot),
    caddy: orDefault(caddy),
    httpPort,
    httpsPort,
    certificates: options.certificate?.filter((name) => name !== ''),
  };
}

function readRoot(path: string): string {
  try {
    const limit = { bytesMax: limits.submissionBytes, remedy: 'name one root certificate' };
    return parsePemFile(readInputSync(path, limit), path, 'certificate').trim();
  } catch (cause) {
    const message = `--ca-root: ${(cause as Error).message}`;
    throw new MesozooError('BAD_ARGUMENT', message, { cause });
  }
}

/** The deployment waits for a host on which Caddy cannot start. We report that host instead. */
async function changeIngress(
  context: Context,
  change: IngressChange,
  options: FollowOptions,
): Promise<number> {
  const reply = await send(context, 'service.setIngress', change);
  if (options.detach) return followChange(context, reply, options);
  if (reply.warning) context.report(`mesozoo: the ingress waits, since ${sanitize(reply.warning)}`);
  const request = { name: reply.name, deployment: reply.deployment.number };
  return runUntilInterrupt(context, 'the deployment of the ingress continues', async (signal) => {
    for await (const { deployment, instances } of pollStatus(context, request, signal)) {
      const view = await send(context, 'service.ingress', {});
      const reported = view.hosts.filter(({ state }) => state !== 'unknown');
      const isFailing = reported.some(({ state }) => state === 'failing');
      const hasEnded = deployment.endedAtMs !== undefined;
      const running = instances.filter(({ state }) => state === 'available');
      if (!isFailing && (!hasEnded || reported.length < running.length)) continue;
      printIngress(context, view);
      return isFailing || deployment.state !== 'succeeded' ? exitCodes.failed : exitCodes.ok;
    }
    return exitCodes.failed;
  });
}

function printIngress(context: Context, view: IngressView): number {
  const { hosts, domains } = view;
  const hostColumns: Column<IngressHostView>[] = [
    { title: 'HOST', value: ({ host }) => host },
    { title: 'STATE', value: ({ state }) => state },
    { title: 'CADDY', value: ({ caddyVersion }) => caddyVersion },
  ];
  const domainColumns: Column<DomainView>[] = [
    { title: 'DOMAIN', value: ({ domain }) => domain },
    { title: 'SERVICE', value: ({ service }) => service },
    { title: 'OWNER', value: ({ owner }) => owner },
    ...hosts.map(({ host }, at) => ({
      title: sanitize(host),
      value({ certificates }: DomainView) {
        const { state, expiresAtMs, isOwn } = certificates[at]!;
        const until = expiresAtMs === undefined ? '' : ` (${formatLocalDate(expiresAtMs)})`;
        return `${isOwn ? 'own, ' : ''}${state}${until}`;
      },
    })),
  ];
  const messages = [
    ...hosts.flatMap(({ message }) => message ?? []),
    ...domains.flatMap((one) => one.certificates.find(({ message }) => message)?.message ?? []),
  ];
  const sections = [
    hosts.length > 0
      ? formatTable(hostColumns, hosts)
      : 'no host runs the ingress; an operator can name some\n',
    domains.length > 0 ? formatTable(domainColumns, domains) : 'no service has domains\n',
    ...messages.map((message) => `${sanitize(message)}\n`),
  ];
  return printResult(context, view, sections.join('\n'));
}
