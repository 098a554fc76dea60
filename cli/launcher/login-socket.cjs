/**
 * Opens the login socket of a supervisor that has replaced another, before its code loads. A
 * command of 1.1.0 waits only four seconds for the socket to exist (decision 132).
 * supervisor/logins/login-server.ts takes it over.
 */
const { readFileSync } = require('node:fs');
const { createServer } = require('node:net');

const children = readProc(`self/task/${process.pid}/children`).split(' ').filter(Boolean);
const natsPort = children
  .map((pid) => /\/nats\/nats\.conf\0-p\0(\d+)\0$/.exec(readProc(`${pid}/cmdline`))?.[1])
  .find(Boolean);

if (natsPort !== undefined) {
  const waiting = [];
  const server = createServer({ pauseOnConnect: true }, (socket) => waiting.push(socket.unref()));
  // The supervisor tries again, and reports the error.
  server.on('error', () => undefined);
  // A supervisor that cannot start must exit, so that the previous release returns.
  server.listen(`\0mesozoo-login-${natsPort}`).unref();
  globalThis.mesozooLoginSocket = { server, waiting };
}

function readProc(path) {
  try {
    return readFileSync(`/proc/${path}`, 'utf8');
  } catch {
    return ''; // The kernel does not list children, so the socket opens later.
  }
}
