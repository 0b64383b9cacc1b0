/** The requests of the typed client. */
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';

const NOT_FOUND = { error: { code: 'not-found', message: 'there is no such route', hint: null } };

/** Starts a server that records each request line, and always sends the same response. */
async function connect(status: number, body: unknown) {
  const directory = mkdtempSync(join(tmpdir(), 'arch-client-'));
  const socketPath = join(directory, 'admin.sock');
  const requests: string[] = [];
  const server = createServer(({ method, url }, response) => {
    requests.push(`${method} ${url}`);
    response.writeHead(status).end(JSON.stringify(body));
  });
  await new Promise<void>((resolve) => server.listen(socketPath, resolve));
  onTestFinished(() => {
    server.close();
    rmSync(directory, { recursive: true });
  });
  return { client: new AdminClient(socketPath, systemClock), requests };
}

it('returns metrics as text, and rejects with the error of a failed scrape', async () => {
  const { client, requests } = await connect(200, 'up 1');
  expect([await client.metrics(), requests]).toEqual(['"up 1"', ['GET /metrics']]);
  await expect((await connect(404, NOT_FOUND)).client.metrics()).rejects.toMatchObject({ code: 'not-found' });
});

it('encodes parameters, and omits the flags that the previous version would reject', async () => {
  const { client, requests } = await connect(200, null);
  await client.request('removeVolume', { name: 'a?b #%', query: { ifExists: false } });
  await client.request('closeVolume', { name: ':name', query: { ifOpen: true, node: undefined } });
  await client.request('listVolumes', { query: { label: 'a=b+c&d', limit: 2 } });
  expect(requests).toEqual([
    'DELETE /v1/volumes/a%3Fb%20%23%25',
    'POST /v1/volumes/%3Aname/close?ifOpen=true',
    'GET /v1/volumes?label=a%3Db%2Bc%26d&limit=2',
  ]);
});

it('accepts a response that lacks newer fields', async () => {
  const { client } = await connect(200, { leader: 'n1' });
  expect(await client.request('clusterStatus')).toEqual({ leader: 'n1' });
});
