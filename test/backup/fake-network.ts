/**
 * A program for a network namespace with only loopback. It starts mock servers, reads a file of a target with the
 * settings of its environment, and prints the outcome and the requests. Its argument is a key and a certificate.
 */
import { once } from 'node:events';
import http, { type RequestListener } from 'node:http';
import https from 'node:https';
import { connect } from 'node:net';
import { pipeline } from 'node:stream';
import { withTransport } from '../../src/backup/target/transport.ts';
import { systemClock } from '../../src/daemon/clock.ts';

const requests: string[] = [];
const respond: RequestListener = ({ socket, url }, response) => {
  requests.push(`${socket.localPort} ${url!.split('?')[0]}`);
  response.writeHead(url!.includes('/key') ? 200 : 404).end('data');
};
const proxy = http.createServer(respond).on('connect', ({ url, headers }, client) => {
  requests.push(`CONNECT ${url}`);
  if (headers['proxy-authorization'] !== `Basic ${btoa('user:hush')}`) return client.end('HTTP/1.1 407 No\r\n\r\n');
  client.write('HTTP/1.1 200 OK\r\n\r\n');
  return pipeline(client, connect(9443, '127.0.0.1'), client, () => client.destroy());
});
const servers = {
  3128: proxy,
  9000: http.createServer(respond),
  9443: https.createServer(JSON.parse(process.argv[2]!), respond),
};
for (const [port, server] of Object.entries(servers)) await once(server.listen(Number(port), '127.0.0.1'), 'listening');

const reading = withTransport('s3://bucket', { clock: systemClock, retryMs: 0 }, (target) => target.read('key', 9));
const outcome = await reading.then(String, ({ code, message }) => `${code}: ${message}`);
process.stdout.write(JSON.stringify({ outcome, requests }), () => process.exit());
