import { describe, expect, it } from 'vitest';
import { parsePrometheus } from '#tests/support/prometheus.ts';
import { leadingReport, recordedReport } from '../testing/report.ts';
import { adminCommandNames, adminReset, runAdminCommand } from './commands.ts';
import { type HttpEndpoints, handleHttp } from './http.ts';
import { formatJson } from './json.ts';
import { formatMetrics } from './prometheus.ts';

const formatCommand = (name: string, report = recordedReport) =>
  [...formatJson(runAdminCommand(name, report))].join('');
const runCommand = (name: string, report = recordedReport): unknown =>
  JSON.parse(formatCommand(name, report).replace(/(?<= )\d{17,}/g, '"$&n"'));

describe('the admin commands', () => {
  it.each(adminCommandNames)('%s names itself, has no error, and is JSON', (name) => {
    expect(runCommand(name, leadingReport)).toMatchObject({ command: name, error: null });
  });

  it.each([
    ['configuration', 'conf config'],
    ['connections', 'cons'],
    ['environment', 'env envi'],
    ['is_read_only', 'isro'],
    ['monitor', 'mntr'],
    ['server_stats', 'srvr'],
    ['stats', 'stat'],
    ['watch_summary', 'wchs'],
  ])('%s has the aliases %s', (name, aliases) => {
    for (const alias of aliases.split(' ')) expect(runCommand(alias)).toEqual(runCommand(name));
  });

  it('have ZooKeeper’s fields', () => {
    expect(runCommand('conf')).toMatchObject({
      client_port: 12981,
      secure_client_port: -1,
      tick_time: 2000,
      max_client_cnxns: 60,
      min_session_timeout: 4000,
    });
    expect(runCommand('dump')).toMatchObject({
      expiry_time_to_session_ids: { 1795590300000: ['72058833930092544n'] },
      session_id_to_ephemeral_paths: { '72058833930092544': ['/e'] },
    });
    expect(runCommand('wchp')).toMatchObject({
      path_to_session_ids: { '/e': ['72058833930092544n'] },
    });
    expect(runCommand('wchs')).toMatchObject({
      num_connections: 1,
      num_paths: 1,
      num_total_watches: 1,
    });
    expect(runCommand('cons')).toMatchObject({
      connections: { length: 2 },
      secure_connections: [],
    });
    expect(runCommand('leader', leadingReport)).toMatchObject({ is_leader: true, leader_id: 2 });
    expect(runCommand('voting_view')).toMatchObject({ current_config: {} });
    expect(runCommand('voting_view', leadingReport)).toMatchObject({
      current_config: {
        3: {
          server_addresses: ['127.0.0.1:2888'],
          election_addresses: ['127.0.0.1:3888'],
          client_address: '127.0.0.1:2183',
          learner_type: 'participant',
        },
      },
    });
    expect(runCommand('zabstate')).toMatchObject({ voting: false, zabstate: '' });
    expect(runCommand('zabstate', { ...leadingReport, zxid: 0x100000002n })).toMatchObject({
      myid: 2,
      is_leader: true,
      client_address: '127.0.0.1:2182',
      voting: true,
      quorum_address: { one: '127.0.0.1:2888', all_ports: [2888] },
      last_zxid: '0x100000002',
      zab_epoch: 1,
      zab_counter: 2,
      zabstate: 'broadcast',
    });
    const lastSnapshot = { zxid: 31, savedAtMs: 1_795_621_577_900 };
    expect(runCommand('lsnp', { ...recordedReport, lastSnapshot })).toMatchObject({
      zxid: '1f',
      timestamp: 1_795_621_577,
    });
    expect(runCommand('monitor')).toMatchObject({ znode_count: 7, server_state: 'standalone' });
    expect(runCommand('monitor')).toMatchObject({ cnt_readlatency: 8, p50_readlatency: 1.5 });
    expect(runCommand('srvr', leadingReport)).toHaveProperty('proposal_stats');
    expect(runCommand('srvr')).not.toHaveProperty('proposal_stats');
  });

  it('report an error if they are unknown or need a quorum', () => {
    expect(runCommand('nonsense')).toEqual({
      command: 'nonsense',
      error: 'Unknown command: nonsense',
    });
    expect(runCommand('leader')).toEqual({ command: 'leader', error: 'server is not initialized' });
    const without = { ...recordedReport, isServing: false };
    expect(runCommand('srvr', without)).toEqual({
      command: 'srvr',
      error: 'This ZooKeeper instance is not currently serving requests',
    });
    expect(runCommand('envi', without)).toMatchObject({ command: 'environment', error: null });
  });

  it('name the counters to reset', () => {
    expect(adminReset('crst')).toBe('connections');
    expect(adminReset('stat_reset')).toBe('statistics');
    expect(adminReset('ruok')).toBeUndefined();
  });
});

describe('over HTTP', () => {
  const fetchPage = (path: string, method = 'GET', more: Partial<HttpEndpoints> = {}) => {
    const { pieces, ...head } = handleHttp(
      { method, path },
      {
        commandUrl: '/commands',
        metricsUrl: '/metrics',
        report: () => recordedReport,
        reset: () => expect.unreachable('nothing is to be counted anew'),
        ...more,
      },
    );
    return { ...head, body: [...pieces].join('') };
  };

  it('the commands are listed, with a link to each', () => {
    for (const path of ['/commands', '/commands/']) {
      const { status, contentType, body } = fetchPage(path);
      expect([status, contentType]).toEqual([200, 'text/html;charset=utf-8']);
      expect(body).toContain('<a href="/commands/ruok">ruok</a>\n<br/>\n');
      expect(body.match(/<a /g)).toHaveLength(adminCommandNames.length);
    }
  });

  it('a command returns JSON with exact 64-bit integers', () => {
    const { status, contentType, body } = fetchPage('/commands/cons');
    expect([status, contentType]).toEqual([200, 'application/json']);
    expect(body).toContain('"session_id": 72058833930092544,');
  });

  it('an error is reported in the body, as in ZooKeeper', () => {
    expect(fetchPage('/commands/nonsense')).toMatchObject({ status: 200 });
    expect(fetchPage('/commands/nonsense').body).toContain('"error": "Unknown command: nonsense"');
  });

  it('other paths and methods are rejected', () => {
    expect(fetchPage('/').status).toBe(404);
    expect(fetchPage('/commandsx').status).toBe(404);
    expect(fetchPage('/commands/ruok', 'POST')).toMatchObject({
      status: 405,
      headers: { allow: 'GET, HEAD' },
    });
    expect(fetchPage('/commands/ruok', 'GET', { commandUrl: undefined }).status).toBe(404);
    expect(fetchPage('/metrics', 'GET', { commandUrl: undefined }).status).toBe(200);
  });

  it.each(['snapshot', 'snap', 'restore', 'rest'])('%s is not supported, and says why', (name) => {
    for (const method of ['GET', 'POST']) {
      const { status, body } = fetchPage(`/commands/${name}`, method);
      expect([status, JSON.parse(body)]).toEqual([
        503,
        {
          command: name.startsWith('snap') ? 'snapshot' : 'restore',
          error: expect.stringMatching(/^(snapshot|restore) is not supported: /) as string,
        },
      ]);
    }
    expect(fetchPage('/commands').body).not.toContain(`/commands/${name}"`);
  });

  it('a reset happens after the reply is built, and never for HEAD', () => {
    const done: string[] = [];
    const reset = { reset: (what: string) => done.push(what) };
    fetchPage('/commands/crst', 'HEAD', reset);
    fetchPage('/commands/crst', 'GET', {
      ...reset,
      report: () => ({ ...recordedReport, isServing: false }),
    });
    expect(done).toEqual([]);
    fetchPage('/commands/srst', 'GET', reset);
    expect(done).toEqual(['statistics']);
  });
});

it('Prometheus gets each number once, with its type', () => {
  const text = formatMetrics(leadingReport);
  expect(text).toContain(
    '# HELP znode_count znode_count\n# TYPE znode_count gauge\nznode_count 7\n',
  );
  expect(text).toContain('# TYPE packets_received counter\npackets_received 7\n');
  expect(text).toContain(
    '# TYPE process_cpu_seconds_total counter\nprocess_cpu_seconds_total 3.5\n',
  );
  expect(text).toContain(
    '# TYPE readlatency summary\nreadlatency{quantile="0.5"} 1.5\nreadlatency{quantile="0.999"} 6\n' +
      'readlatency_count 8\nreadlatency_sum 12\n',
  );
  expect(text).not.toContain('server_state');
  expect(parsePrometheus(text).get('readlatency')?.samples.get('_count')).toBe(8);
});
