/** One node whose object gateway has two processes. Stopping one of them directs new connections to the other. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect } from 'vitest';
import { identityOf } from '../../../src/daemon/processes.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { run } from '../support/object-clients.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const RATE = 20;
const SETTINGS = `[objects]\nprocesses = 2\naccountRequestsPerSecond = ${RATE}\naccessLog = "access.log"\n`;

daemonTest('two gateway processes act as one gateway', async () => {
  const cluster = await startCluster({ nodes: 1, store: 'file' });
  const path = (name: string) => join(cluster.directory, 'n1', name);
  await cluster.down();
  writeFileSync(path('node.toml'), readFileSync(path('node.toml'), 'utf8').replace('[objects]\n', SETTINGS));
  await cluster.up();
  const { key, authUrl } = await cluster.json<{ key: string; authUrl: string }>('account', 'create', 'demo');
  const { adminSocket } = cluster.node('n1');
  const pids = () => cluster.gatewayPids('n1');
  const metric = async (name: string) => {
    const [response] = await once(request({ socketPath: adminSocket, path: '/metrics' }).end(), 'response');
    const line = (await text(response)).split('\n').find((each) => each.startsWith(`archipelago_object_${name} `));
    return Number(line?.split(' ').at(-1));
  };
  const bothListen = () => eventually('both processes listen', async () => (await metric('gateway_processes')) === 2);
  await bothListen();

  const { headers } = await fetch(authUrl, { headers: { 'x-auth-user': 'demo:admin', 'x-auth-key': key } });
  /** Returns a client with one connection, which the process other than `avoided` has accepted. */
  const connect = async (avoided: number) => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    atTestEnd(() => agent.destroy());
    const send = async (method: string, name: string, body = '') => {
      const options = { method, agent, headers: { 'x-auth-token': headers.get('x-auth-token')! } };
      const [response] = await once(request(`${headers.get('x-storage-url')}/${name}`, options).end(body), 'response');
      return { status: response.statusCode as number, body: await text(response) };
    };
    process.kill(avoided, 'SIGSTOP');
    await send('PUT', 'box').finally(() => process.kill(avoided, 'SIGCONT'));
    return send;
  };
  const [first, second] = pids() as [number, number];
  const clients = [await connect(second), await connect(first)] as const;

  // Each process reads what the other has written, and releases its generation for `gc run --now`.
  const blocks = () => globSync('**/blocks/*/*', { cwd: cluster.directory }).length;
  for (const [place, client] of clients.entries()) {
    const body = randomBytes(50_000).toString('hex');
    expect((await client('PUT', `box/${place}`, body)).status).toBe(201);
    expect(await clients[1 - place]!('GET', `box/${place}`)).toEqual({ status: 200, body });
  }
  expect(blocks()).toBe(2);
  for (const name of ['box/0', 'box/1']) expect((await clients[0]('DELETE', name)).status).toBe(204);
  await cluster.json('gc', 'run', '--now');
  expect(blocks()).toBe(0);
  const openFiles = () =>
    run('find', [...pids().map((pid) => `/proc/${pid}/fd`), '-ignore_readdir_race', '-printf', '%l\\n']);
  await eventually('no process keeps a removed block open', () => !openFiles().includes('/blocks/'));

  // The rate limit holds for both together.
  const beganMs = performance.now();
  const responses = await Promise.all(Array.from({ length: 200 }, (_, place) => clients[place % 2]!('HEAD', 'box')));
  const refused = responses.filter(({ status }) => status === 429).length;
  expect(200 - refused).toBeLessThanOrEqual(RATE + 1 + (RATE * (performance.now() - beganMs)) / 1000);
  expect(await metric('rate_limited_total')).toBe(refused);
  const logged = () => readFileSync(path('access.log'), 'utf8').split('"method":"HEAD"').length - 1;
  await eventually('all requests are logged', () => logged() === 200);

  const { hostname: host, port } = new URL(authUrl);
  const intruder = createServer().listen({ host, port: Number(port), reusePort: true });
  await expect(once(intruder, 'listening')).rejects.toMatchObject({ code: 'EADDRINUSE' });

  // A crash affects neither the connections of the other process nor the counters.
  process.kill(first, 'SIGKILL');
  await eventually('the process is replaced', () => pids().length === 2 && !pids().includes(first));
  await bothListen();
  expect(pids()).toContain(second);
  expect((await clients[1]('HEAD', 'box')).status).toBeOneOf([204, 429]);
  expect(await metric('rate_limited_total')).toBeGreaterThanOrEqual(refused);
  await connect(second);

  const last = pids();
  await cluster.down();
  await eventually('both processes have exited', () => last.every((pid) => identityOf(pid) === null));
});
