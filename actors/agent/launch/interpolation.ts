/**
 * Fills in the references `${{ … }}` of a service's task just before a process starts. The result is
 * never stored, so the values of secrets reach neither the journal nor the master.
 */

import { findScript } from '#protocol/core/shell-script.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import { listPorts } from '#protocol/resources/resources.ts';
import { formatHostPort } from '#protocol/services/catalog.ts';
import { renderScript } from '#protocol/services/interpolation/shell.ts';
import {
  listPlaceholders,
  type Placeholder,
  parseText,
  toLinkName,
} from '#protocol/services/interpolation/syntax.ts';
import { findPortIndex } from '#protocol/services/references.ts';
import { getImage } from '#protocol/tasks/spec/container-info.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import { SECRET_NAMES_VARIABLE } from '#protocol/tasks/spec/task-secrets.ts';
import type { ExecSpec } from '../../ports/exec.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import type { Seal, TaskPayload } from '../../shared/auth/seal.ts';
import { isLoopback } from '../../shared/http/server.ts';
import type { AgentOptions } from '../model/options.ts';
import type { AssignedTask } from '../model/task.ts';
import { buildLaunchSpec, withVariables } from './launch-spec.ts';
import {
  type HostAttributes,
  hasRootlessDocker,
  withReachablePorts,
  withServiceNetwork,
} from './service-network.ts';

export type HostAddresses = HostAttributes &
  Pick<AgentOptions, 'hostname' | 'ip' | 'proxyHost' | 'bridgeAddress' | 'bindAddress'>;

/** Docker resolves this name to the host's address on the container's network. */
const GATEWAY_NAME = 'host.mesozoo.internal';

/** With `exec`, also returns that command as it is to be run. Only that of a check has references. */
export function buildInterpolatedSpec(
  task: AssignedTask,
  host: HostAddresses,
  seal: Seal,
  exec?: ExecSpec,
): { spec: LaunchSpec; exec?: ExecSpec } {
  const { sealed, secrets } = task.info.command!;
  const { references, attachment } = (sealed === undefined ? undefined : seal.unseal(sealed)) ?? {};
  const build = (filled: AssignedTask) =>
    withServiceNetwork(
      withReachablePorts(buildLaunchSpec(filled, host.hostname, seal), host),
      host,
      attachment,
    );
  // `sealed` is data that the master has encrypted for the agents. Only a service's task has
  // `references` in it, and the text of any other task is left as it is.
  if (references === undefined) return { spec: build(task), exec };
  const secretValues = secrets === undefined ? {} : seal.unseal(secrets)!.variables;
  const interpolator = new Interpolator(task.info, host, references, secretValues);
  const spec = build({ ...task, info: interpolator.fillTask() });
  const check = exec?.isCheck ? { ...exec, argv: interpolator.fillArguments(exec.argv) } : exec;
  const files = exec ? spec.files : spec.files?.map((file) => interpolator.fillFile(file));
  const env = { ...spec.env, ...interpolator.variables };
  return { spec: { ...spec, env, ...(files && { files }) }, exec: check };
}

class Interpolator {
  /** The variables that the process needs beyond its own. */
  readonly variables: Record<string, string> = {};
  private readonly info: TaskInfo;
  private readonly host: HostAddresses;
  private readonly references: NonNullable<TaskPayload['references']>;
  private readonly secrets: TaskPayload['variables'];
  /** The variables through which scripts receive values, by placeholder. */
  private readonly carriers = new Map<string, string>();

  constructor(
    info: TaskInfo,
    host: HostAddresses,
    references: Interpolator['references'],
    secrets: Interpolator['secrets'],
  ) {
    this.info = info;
    this.host = host;
    this.references = references;
    this.secrets = secrets;
  }

  fillTask(): TaskInfo {
    const { command, container } = this.info;
    const { shell, value = '', arguments: rest, environment } = command!;
    // With an image, `arguments` does not repeat the program.
    const skipped = getImage(container) === undefined ? 1 : 0;
    const [program, ...words] = shell
      ? [this.fillScript(value)]
      : this.fillArguments([value, ...(rest ?? []).slice(skipped)]);
    const filled = {
      ...command!,
      value: program,
      ...(rest && { arguments: skipped ? [program!, ...words] : words }),
    };
    const own = (environment?.variables ?? []).map(({ name, value = '' }) => ({ name, value }));
    const derived = own.filter(({ value }) =>
      listPlaceholders(parseText(value)).some(({ kind }) => kind === 'secret'),
    );
    // A `mesozoo submit` inside the task must treat these variables as secrets too.
    if (derived.length > 0)
      this.variables[SECRET_NAMES_VARIABLE] = Object.keys(this.secrets)
        .concat(derived.map(({ name }) => name))
        .join(',');
    return withVariables(
      { ...this.info, command: filled, container: this.addGatewayName(container) },
      Object.fromEntries(own.map(({ name, value }) => [name, this.fillText(value)])),
    );
  }

  fillArguments(argv: readonly string[]): string[] {
    const script = findScript(argv);
    return argv.map((word, at) => (at === script ? this.fillScript(word) : this.fillText(word)));
  }

  fillFile<File extends { path: string; bytes: Uint8Array }>(file: File): File {
    if (!this.references.templates.includes(file.path)) return file;
    return { ...file, bytes: Buffer.from(this.fillText(Buffer.from(file.bytes).toString())) };
  }

  private fillText(text: string): string {
    const parts = parseText(text);
    return parts.map((part) => (typeof part === 'string' ? part : this.getValue(part))).join('');
  }

  /**
   * A value that is written into a shell script would be parsed by the shell. So the script refers
   * to a variable that has the value, except where the shell expands no variables.
   */
  private fillScript(script: string): string {
    const getVariable = (placeholder: Placeholder) => {
      if (placeholder.kind === 'secret') return placeholder.name;
      const name = this.carriers.get(placeholder.source) ?? `MESOZOO_VALUE_${this.carriers.size}`;
      this.carriers.set(placeholder.source, name);
      this.variables[name] = this.getValue(placeholder);
      return name;
    };
    return renderScript(parseText(script), (part) => this.getValue(part), getVariable);
  }

  /** The master has checked the references. */
  private getValue(placeholder: Placeholder): string {
    const { index, config, links } = this.references;
    switch (placeholder.kind) {
      case 'text':
        return placeholder.text;
      case 'index':
        return String(index);
      case 'address':
        return this.host.ip ?? this.host.hostname;
      case 'config':
        return String(config[placeholder.name]);
      case 'secret':
        return String(this.secrets[placeholder.name]);
      case 'port':
      case 'hostPort':
        return String(this.getPort(placeholder.name, placeholder.kind === 'port'));
      case 'service': {
        const [host, port] = [this.getProxyHost(), links[toLinkName(placeholder)]!];
        return { host, port: String(port), address: formatHostPort(host, port) }[placeholder.part];
      }
      default:
        return placeholder.source;
    }
  }

  private getPort(name: string, isInside: boolean): number | undefined {
    const { resources, container } = this.info;
    const ports = listPorts(fromMesos(resources).ports);
    const port = ports[findPortIndex(this.references.portNames, name)];
    const mapping = container?.docker?.port_mappings?.find(({ host_port }) => host_port === port);
    return isInside && mapping ? mapping.container_port : port;
  }

  /**
   * Returns the address at which the task reaches its host's service proxy. For a container with
   * its own network, loopback is the container itself, so it needs another address of the host.
   */
  private getProxyHost(): string {
    const { proxyHost = '127.0.0.1', ip = '127.0.0.1', bridgeAddress } = this.host;
    const { network = 'HOST', image } = this.info.container?.docker ?? {};
    const isSeparate = network !== 'HOST' || (image !== undefined && hasRootlessDocker(this.host));
    // `bridgeAddress` is where such containers reach a proxy that otherwise listens on loopback. It
    // is undefined if the agent has found none, as while the engine is not running.
    if (isSeparate && bridgeAddress !== undefined) return bridgeAddress;
    if (proxyHost !== '0.0.0.0' && proxyHost !== '::') return proxyHost;
    if (network === 'HOST') return '127.0.0.1';
    return isLoopback(ip) ? GATEWAY_NAME : ip;
  }

  private addGatewayName(container: TaskInfo['container']): TaskInfo['container'] {
    const hasLinks = Object.keys(this.references.links).length > 0;
    if (!container?.docker || !hasLinks || this.getProxyHost() !== GATEWAY_NAME) return container;
    const { parameters = [] } = container.docker;
    const entry = { key: 'add-host', value: `${GATEWAY_NAME}:host-gateway` } as const;
    return { ...container, docker: { ...container.docker, parameters: [...parameters, entry] } };
  }
}
