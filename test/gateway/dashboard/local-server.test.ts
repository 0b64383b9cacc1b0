/** The server of `archipelago dashboard`, in front of real admin servers. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { connect } from '../../../src/api/client/locate.ts';
import { LINK_LIFETIME_MS, MAX_LINKS } from '../../../src/gateway/dashboard/links.ts';
import { type Link, LocalDashboard } from '../../../src/gateway/dashboard/local-server.ts';
import { PROBE_INTERVAL_MS, PROBE_TIMEOUT_MS } from '../../../src/gateway/dashboard/relay.ts';
import { waitFor } from '../../support/wait.ts';
import { ask, type Served, serve } from '../admin/serve.ts';
import { bearer, openImport, withSession } from './requests.ts';

const clock = new ManualClock();
const links: Link[] = [];
let node: Served;
/** The nodes that the next searches find. After them, every search finds `node`. */
let found: AdminClient[] = [];
let dashboard: LocalDashboard;
let url: string;

async function start(): Promise<void> {
  const locate = async () => found.shift() ?? new AdminClient(node.socketPath, clock);
  dashboard = new LocalDashboard({ port: 0, clock, locate, announce: (link) => links.push(link) });
  await dashboard.listen();
  dashboard.announceLink();
  url = new URL(links.at(-1)!.url).origin;
}

beforeAll(async () => {
  node = await serve({ tcp: { host: '127.0.0.1', port: 0 } });
  node.admin.handlers.whoAmI = async (_input, { principal }) => ({ ...principal, node: 'n1', clusterId: 'c' });
});
beforeEach(async () => {
  found = [];
  node.admin.calls.length = 0;
  await start();
});
afterEach(() => dashboard.close());
afterAll(() => node.stop());

const codeOf = (link: string) => link.split('#code=')[1]!;
const newestCode = () => codeOf(links.at(-1)!.url);
const redeem = (code: string, headers = {}) => ask(url, 'POST', '/v1/sessions', { code }, headers);
const get = (path: string, headers: Record<string, string> = {}) => ask(url, 'GET', path, undefined, headers);
const create = (name: string, headers: Record<string, string>) =>
  ask(url, 'POST', '/v1/volumes', { name, size: 1 << 20 }, headers);
const signIn = async () => withSession((await redeem(newestCode())).json.secret);

describe('a link', () => {
  it('signs in once, also if two browsers open it at the same time', async () => {
    const answers = await Promise.all([redeem(newestCode()), redeem(newestCode())]);
    expect(answers.map(({ status }) => status).sort()).toEqual([201, 401]);
    expect(answers.find(({ status }) => status === 201)!.json).toMatchObject({ role: 'admin' });
  });

  it('expires, and is then replaced by one new link however many attempts fail', async () => {
    const [code, before] = [newestCode(), links.length];
    expect(Date.parse(links.at(-1)!.expiresAt)).toBe(clock.wallMs() + LINK_LIFETIME_MS);
    clock.advance(LINK_LIFETIME_MS);
    for (const wrong of [code, '', 'guess'])
      expect((await redeem(wrong)).json.error.hint).toContain('open the newest link');
    expect(links).toHaveLength(before + 1);
    expect((await redeem(newestCode())).status).toBe(201);
  });

  it('is one of a limited number', async () => {
    const oldest = newestCode();
    for (let count = 0; count < MAX_LINKS; count++) dashboard.announceLink();
    expect((await redeem(oldest)).status).toBe(401);
    expect((await redeem(codeOf(links.at(-MAX_LINKS)!.url))).status).toBe(201);
  });

  it('stays unused after a refusal for another reason', async () => {
    expect((await redeem(newestCode(), { origin: 'http://127.0.0.1:1' })).status).toBe(403);
    expect((await redeem(newestCode(), { host: 'rebound.example' })).status).toBe(403);
    found = [new AdminClient(join(node.directory, 'none.sock'), clock)];
    expect((await redeem(newestCode())).status).toBe(503);
    expect((await redeem(newestCode())).status).toBe(201);
  });

  it('for the browser that the command starts has no secret, and is not for other users or other pages', async () => {
    const typed = { 'sec-fetch-site': 'none' };
    const location = async (headers = typed) => String((await get('/open', headers)).headers['location']);
    expect(await location()).toBe('/');
    expect(dashboard.createOpenerUrl()).toBe(`${url}/open`);
    expect(await location({ 'sec-fetch-site': 'cross-site' })).toBe('/');
    const otherUser = process.getuid!() + 1;
    const getuid = vi.spyOn(process as { getuid(): number }, 'getuid').mockReturnValue(otherUser);
    expect(await location().finally(() => getuid.mockRestore())).toBe('/');
    expect((await redeem(codeOf(await location()))).status).toBe(201);
    expect(await location()).toBe('/');
  });
});

describe('the relay', () => {
  it('passes nothing on without a session', async () => {
    const session = await signIn();
    const cookie = `x-archipelago-session=${Object.values(session)[0]}`;
    node.admin.calls.length = 0;
    for (const headers of [{}, { cookie }, withSession('guess'), bearer('guess')]) {
      expect((await create('a', headers)).status).toBe(401);
      expect((await get('/metrics', headers)).status).toBe(401);
    }
    for (const foreign of [{ origin: 'http://127.0.0.1:1' }, { origin: 'null' }, { host: 'rebound.example' }])
      expect((await create('a', { ...session, ...foreign })).status).toBe(403);
    for (const body of ['', '{', 'null', { code: 7 }])
      expect((await ask(url, 'POST', '/v1/sessions', body, session)).status).toBe(401);
    expect((await redeem('x'.repeat(2000))).status).toBe(400);
    expect(node.admin.calls).toEqual([]);
  });

  it('works through a tunnel with another port', async () => {
    const tunnel = { host: 'localhost:9000', origin: 'http://localhost:9000' };
    const { secret } = (await redeem(newestCode(), tunnel)).json;
    const created = await create('tunnelled', { ...tunnel, ...withSession(secret) });
    expect(created).toMatchObject({ status: 201, headers: { 'cache-control': 'no-store' } });
  });

  it('streams without buffering, and closes the stream at the node when the browser leaves or signs out', async () => {
    const session = await signIn();
    const [left, signedOut] = [await openImport(url, session, 'left'), await openImport(url, session, 'out')];
    await left.close();
    await waitFor(() => expect(node.admin.importing.size).toBe(1));
    await ask(url, 'DELETE', '/v1/sessions/current', undefined, session);
    await signedOut.closed;
    await waitFor(() => expect(node.admin.importing.size).toBe(0));
  });

  /** A node that receives requests, and then dies or stalls. */
  async function failingNode(failure: 'dies' | 'stalls') {
    const received: string[] = [];
    const server = createServer(({ method, url: path, socket }) => {
      received.push(`${method} ${path}`);
      if (failure === 'dies') socket.destroy();
    });
    const socketPath = join(node.directory, `${failure}.sock`);
    await once(server.listen(socketPath), 'listening');
    onTestFinished(() => void server.close().closeAllConnections());
    return { client: new AdminClient(socketPath, clock), received };
  }

  it('sends a change to another node if the first one is down', async () => {
    const session = await signIn();
    found = [new AdminClient(join(node.directory, 'none.sock'), clock)];
    expect((await create('moved', session)).status).toBe(201);
  });

  it('never repeats a change that a node may have received', async () => {
    const session = await signIn();
    found = [(await failingNode('dies')).client];
    expect((await create('once', session)).json.error).toMatchObject({
      code: 'timeout',
      hint: expect.stringContaining('check whether the change took effect'),
    });
    expect((await get('/v1/volumes/once', session)).status).toBe(404);
  });

  it('leaves a stalled node, and repeats only the reads', async () => {
    const session = await signIn();
    const { client, received } = await failingNode('stalls');
    found = [client];
    const answers = Promise.all([get('/v1/volumes', session), create('stalled', session)]);
    await waitFor(() => expect(received).toHaveLength(2));
    clock.advance(PROBE_INTERVAL_MS);
    await waitFor(() => expect(received).toContain('GET /healthz'));
    clock.advance(PROBE_TIMEOUT_MS);
    expect((await answers).map(({ status }) => status)).toEqual([200, 504]);
    expect((await get('/v1/volumes/stalled', session)).status).toBe(404);
  });

  it("has the role of the command's token, obtains no session at the node, and ends with the token", async () => {
    const env = { ARCHIPELAGO_URL: node.server.url!, ARCHIPELAGO_TOKEN: await node.createToken('viewer', 'reader') };
    const remote = await connect({}, clock, { env, cwd: '.' });
    found = [remote, remote];
    const { json } = await redeem(newestCode());
    expect(json).toMatchObject({ name: 'viewer', role: 'reader' });
    const session = withSession(json.secret);
    expect((await get('/v1/volumes', session)).status).toBe(200);
    const admin = bearer(await node.createToken('boss', 'admin'));
    expect((await create('a', { ...session, ...admin })).status).toBe(403);
    const respelled = await ask(url, 'POST', '/v1/%73essions', undefined, session);
    expect(respelled.json.error.message).toContain('another origin');
    await node.removeToken('viewer');
    expect((await get('/v1/volumes', session)).status).toBe(401);
  });
});
