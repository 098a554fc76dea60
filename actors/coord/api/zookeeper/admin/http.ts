/**
 * What a member answers over HTTP: the admin commands below their URL (`/commands`), and `/metrics` for Prometheus.
 * As ZooKeeper's AdminServer and PrometheusMetricsProvider do, both only read; `crst` and `srst` begin counts again.
 */
import type { HttpAnswer, HttpRequest } from '../../../../ports/actor.ts';
import { PROMETHEUS_CONTENT_TYPE } from '../../../../shared/prometheus.ts';
import type { ServerReport } from '../words/report.ts';
import {
  type AdminReset,
  adminCommand,
  adminCommandNames,
  adminReset,
  adminStatus,
} from './commands.ts';
import { metricsText } from './prometheus.ts';

export interface HttpPages {
  /** Where the commands are, without a slash at the end; undefined on a port that has none. */
  readonly commandUrl: string | undefined;
  /** Where the metrics are. */
  readonly metricsUrl: string;
  readonly report: () => ServerReport;
  readonly reset: (what: AdminReset) => void;
}

const HTML = 'text/html;charset=utf-8';
const JSON_TYPE = 'application/json';
const TEXT = 'text/plain;charset=utf-8';

interface TextAnswer extends HttpAnswer {
  readonly body: string;
}

/** Of a HEAD request whoever holds the socket leaves out the body. */
export function answerHttp(
  { method, path }: Pick<HttpRequest, 'method' | 'path'>,
  pages: HttpPages,
): TextAnswer {
  const { commandUrl, metricsUrl, report } = pages;
  const name = commandUrl === undefined ? undefined : below(path, commandUrl);
  if (name === undefined && path !== metricsUrl) return text(404, 'Not Found');
  // Of what is refused, `restore` comes as a POST.
  const isRefused = name !== undefined && adminStatus(name) !== 200;
  if (method !== 'GET' && method !== 'HEAD' && !isRefused)
    return {
      ...text(405, `HTTP method ${method} is not supported by this URL`),
      headers: { allow: 'GET, HEAD' },
    };
  if (name === undefined) {
    const body = metricsText(report());
    return { status: 200, contentType: PROMETHEUS_CONTENT_TYPE, body };
  }
  if (name === '') return { status: 200, contentType: HTML, body: links(commandUrl as string) };
  const answer = adminCommand(name, report());
  const reset = adminReset(name);
  if (reset !== undefined && answer.error === null && method === 'GET') pages.reset(reset);
  return { status: adminStatus(name), contentType: JSON_TYPE, body: jsonText(answer) };
}

const text = (status: number, body: string): TextAnswer => ({
  status,
  contentType: TEXT,
  body: `${body}\n`,
});

/** The rest of the path; undefined when it is another one. */
function below(path: string, url: string): string | undefined {
  if (path === url) return '';
  return path.startsWith(`${url}/`) ? path.slice(url.length + 1) : undefined;
}

function links(url: string): string {
  return [...adminCommandNames]
    .sort()
    .map((name) => `<a href="${url}/${name}">${name}</a>\n<br/>\n`)
    .join('');
}

/** Session ids and zxids are long numbers, of which a double would lose the end. */
export function jsonText(body: unknown): string {
  return JSON.stringify(
    body,
    (_key, value: unknown) => (typeof value === 'bigint' ? rawJson(String(value)) : value),
    2,
  );
}

/** Newer than the library that TypeScript knows. */
const { rawJSON: rawJson } = JSON as unknown as { readonly rawJSON: (text: string) => unknown };
