/**
 * `node registry.ts LAYER.tar`: a minimal image registry on port 5000 in the test engine's network.
 * It serves `tool:latest`, and never responds for `slow:latest`. Port 5001 serves the same to the
 * user `anna` with the password `secret`.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { gzipSync } from 'node:zlib';

const TYPE = 'application/vnd.docker';
const blobs = new Map<string, Buffer>();
const computeDigest = (bytes: Buffer) =>
  `sha256:${createHash('sha256').update(bytes).digest('hex')}`;
const json = (value: object) => Buffer.from(JSON.stringify(value));
function keep(type: string, bytes: Buffer) {
  blobs.set(computeDigest(bytes), bytes);
  return { mediaType: `${TYPE}.${type}`, size: bytes.length, digest: computeDigest(bytes) };
}

const layer = readFileSync(process.argv[2]!);
const image = {
  os: 'linux',
  architecture: process.arch === 'x64' ? 'amd64' : process.arch,
  rootfs: { type: 'layers', diff_ids: [computeDigest(layer)] },
  config: {
    Entrypoint: ['echo', 'entry'],
    Cmd: ['default'],
    WorkingDir: '/app',
    Env: ['PATH=/app:/bin', 'KEPT=image', 'CHANGED=image'],
  },
};
const mediaType = `${TYPE}.distribution.manifest.v2+json`;
const manifest = json({
  schemaVersion: 2,
  mediaType,
  config: keep('container.image.v1+json', json(image)),
  layers: [keep('image.rootfs.diff.tar.gzip', gzipSync(layer))],
});

const serve: RequestListener = ({ url = '' }, response) => {
  const [, , name, kind, reference = ''] = url.split('/');
  if (name === 'slow') console.log('asked for the slow image');
  else if (name === '') response.end();
  else if (name !== 'tool') response.writeHead(404).end('{"errors":[{"code":"MANIFEST_UNKNOWN"}]}');
  else if (kind === 'blobs') response.end(blobs.get(reference));
  else
    response
      .writeHead(200, { 'Content-Type': mediaType, 'Content-Length': manifest.length })
      .end(manifest);
};
createServer(serve).listen(5000, '127.0.0.1');
createServer((request, response) => {
  if (request.headers.authorization === `Basic ${btoa('anna:secret')}`) serve(request, response);
  else response.writeHead(401, { 'WWW-Authenticate': 'Basic realm="test"' }).end();
}).listen(5001, '127.0.0.1', () => console.log('the registry listens'));
