/**
 * Runs on the first host, and passes the drill's requests from a Unix socket to NATS as the operator.
 * A command for each would cost more cpu time than the whole cluster.
 */
const { readFileSync, rmSync } = require('node:fs');
const { createServer } = require('node:http');
const { buffer } = require('node:stream/consumers');
const { connect } = require('/usr/local/lib/node_modules/mesozoo/node_modules/nats');

const SOCKET = '/mnt/gateway.sock';
let connection;

async function forward(request) {
  if (connection === undefined || connection.isClosed()) {
    const pass = readFileSync('/var/lib/mesozoo/password', 'utf8').trim();
    connection = await connect({ user: 'local', pass, reconnect: false });
  }
  const subject = `mz.${request.url.slice(1)}`;
  return (await connection.request(subject, await buffer(request), { timeout: 20_000 })).data;
}

rmSync(SOCKET, { force: true });
createServer(async (request, response) => {
  const refuse = ({ message }) => JSON.stringify({ error: { code: 'UNAVAILABLE', message } });
  response.end(await forward(request).catch(refuse));
}).listen(SOCKET);
