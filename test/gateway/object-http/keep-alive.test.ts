/** Long work between a request and its response. */
import { connect } from 'node:net';
import { text as readText } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { type HttpRequest, text } from '../../../src/gateway/object-http/exchange.ts';
import { startObjectServer } from '../../../src/gateway/object-http/server.ts';

it.each([
  ['processing', [102, 102, 201]],
  ['respond-async', [201]],
])('with the preference %s, a client gets the statuses %j', async (preference, statuses) => {
  const handler = {
    classify: () => ({ account: null, operation: 'other' }),
    async handle({ keepAlive }: HttpRequest) {
      for (let nowMs = 0; nowMs <= 25_000; nowMs += 1000) keepAlive!(nowMs);
      return text(201, '');
    },
  };
  const server = await startObjectServer({ host: '127.0.0.1', port: 0, tls: null, handler, log: silentLog });
  onTestFinished(() => server.close());
  const socket = connect(server.port, '127.0.0.1');
  socket.write(`PUT / HTTP/1.1\r\nHost: a\r\nPrefer: ${preference}\r\nConnection: close\r\n\r\n`);
  const lines = (await readText(socket)).matchAll(/^HTTP\/1.1 (\d+)/gm);
  expect([...lines].map(([, status]) => Number(status))).toEqual(statuses);
});
