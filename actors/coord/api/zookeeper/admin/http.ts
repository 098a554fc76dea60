/**
 * A coord's HTTP endpoints: the admin commands (by default under `/commands`) and `/metrics` for
 * Prometheus. As in ZooKeeper's AdminServer and PrometheusMetricsProvider they are read-only,
 * except that `crst` and `srst` reset counters.
 */
import type { HttpRequest, HttpResponse } from '#actors/ports/actor.ts';
import {
  formatPrometheus,
  type MetricFamily,
  PROMETHEUS_CONTENT_TYPE,
} from '#actors/shared/prometheus.ts';
import type { ServerReport } from '../stats/report.ts';
import type { TextPieces } from '../stats/text-output.ts';
import {
  type AdminReset,
  adminCommandNames,
  adminReset,
  adminStatus,
  runAdminCommand,
} from './commands.ts';
import { formatJson } from './json.ts';
import { formatMetrics } from './prometheus.ts';

export interface HttpEndpoints {
  /**
   * Base path of the commands, without a trailing slash. Undefined on a port that serves only
   * metrics.
   */
  readonly commandUrl: string | undefined;
  readonly metricsUrl: string;
  readonly report: () => ServerReport;
  /** Served after the metrics of `report`. */
  readonly metrics?: () => readonly MetricFamily[];
  readonly reset: (counters: AdminReset) => void;
  /** Returns why this client may not run the command, if so. */
  readonly findRefusal?: (command: string) => string | undefined;
}

const HTML = 'text/html;charset=utf-8';
const JSON_TYPE = 'application/json';
const TEXT = 'text/plain;charset=utf-8';

interface TextAnswer extends Omit<HttpResponse, 'body'> {
  readonly pieces: TextPieces;
}

/** The HTTP server drops the body for a HEAD request. */
export function handleHttp(
  { method, path }: Pick<HttpRequest, 'method' | 'path'>,
  endpoints: HttpEndpoints,
): TextAnswer {
  const { commandUrl, metricsUrl, report } = endpoints;
  const name = commandUrl === undefined ? undefined : relativePath(path, commandUrl);
  if (name === undefined && path !== metricsUrl) return text(404, 'Not Found');
  // `restore` is sent as a POST, and must get its 503 instead of a 405.
  const isUnsupported = name !== undefined && adminStatus(name) !== 200;
  if (method !== 'GET' && method !== 'HEAD' && !isUnsupported)
    return {
      ...text(405, `HTTP method ${method} is not supported by this URL`),
      headers: { allow: 'GET, HEAD' },
    };
  if (name === undefined) {
    const body = formatMetrics(report()) + formatPrometheus(endpoints.metrics?.() ?? []);
    return { status: 200, contentType: PROMETHEUS_CONTENT_TYPE, pieces: [body] };
  }
  if (name === '')
    return { status: 200, contentType: HTML, pieces: [renderIndex(commandUrl as string)] };
  const error = endpoints.findRefusal?.(name);
  if (error !== undefined)
    return { status: 403, contentType: JSON_TYPE, pieces: formatJson({ command: name, error }) };
  const answer = runAdminCommand(name, report());
  const reset = adminReset(name);
  if (reset !== undefined && answer.error === null && method === 'GET') endpoints.reset(reset);
  return { status: adminStatus(name), contentType: JSON_TYPE, pieces: formatJson(answer) };
}

const text = (status: number, body: string): TextAnswer => ({
  status,
  contentType: TEXT,
  pieces: [`${body}\n`],
});

/** Returns the part of `path` below `url`, or undefined if it is not below it. */
function relativePath(path: string, url: string): string | undefined {
  if (path === url) return '';
  return path.startsWith(`${url}/`) ? path.slice(url.length + 1) : undefined;
}

function renderIndex(url: string): string {
  return [...adminCommandNames]
    .sort()
    .map((name) => `<a href="${url}/${name}">${name}</a>\n<br/>\n`)
    .join('');
}
