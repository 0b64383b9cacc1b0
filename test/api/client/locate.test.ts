import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import {
  connect,
  currentContext,
  dataDirectories,
  type LocateOptions,
  locate,
} from '../../../src/api/client/locate.ts';
import { startHint } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type Served, serve } from '../../gateway/admin/serve.ts';

let cwd: string;
let systemDirectory: string;
let servers: Server[];
beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), 'arch-locate-'));
  systemDirectory = join(cwd, 'run');
  servers = [];
});
afterEach(async () => {
  for (const server of servers) server.close();
  rmSync(cwd, { recursive: true });
});

const find = (options: LocateOptions, env: Record<string, string> = {}) =>
  locate(options, { env: { ARCHIPELAGO_RUN_DIR: systemDirectory, ...env }, cwd });
const paths = (options: LocateOptions, env: Record<string, string> = {}) =>
  find(options, env).map(({ socketPath }) => socketPath);

function cluster(directory: string, nodes: Record<string, string>): void {
  mkdirSync(directory, { recursive: true });
  const list = Object.entries(nodes).map(([name, adminSocket]) => ({ name, adminSocket }));
  writeFileSync(join(directory, 'cluster.json'), JSON.stringify({ nodes: list }));
}

/** Accepts connections and never responds, like a stopped process. */
async function mute(path: string): Promise<string> {
  mkdirSync(join(path, '..'), { recursive: true });
  const server = createServer();
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(path, resolve));
  return path;
}

describe('the node is found', () => {
  beforeEach(() => {
    cluster(join(cwd, 'archipelago-data'), { n1: '/d/n1/admin.sock', n2: '/d/n2/admin.sock' });
    cluster(systemDirectory, { s1: '/s/s1/admin.sock' });
  });

  it('by --socket first', () => {
    expect(paths({ socket: '/x' }, { ARCHIPELAGO_SOCKET: '/y' })).toEqual(['/x']);
    expect(paths({ socket: 'rel/x' })).toEqual([join(cwd, 'rel/x')]);
  });

  it('by $ARCHIPELAGO_SOCKET before any directory, unless that is empty', () => {
    expect(paths({}, { ARCHIPELAGO_SOCKET: '/y' })).toEqual(['/y']);
    expect(paths({}, { ARCHIPELAGO_SOCKET: '' })).toEqual(['/d/n1/admin.sock', '/d/n2/admin.sock']);
  });

  it('in ./archipelago-data before /run/archipelago', () => {
    expect(paths({})).toEqual(['/d/n1/admin.sock', '/d/n2/admin.sock']);
    rmSync(join(cwd, 'archipelago-data'), { recursive: true });
    expect(paths({})).toEqual(['/s/s1/admin.sock']);
  });

  it.each(['archipelago.json', 'n1/node.toml'])('never in the next directory if a stopped cluster has %s', (file) => {
    const directory = join(cwd, 'archipelago-data');
    rmSync(join(directory, 'cluster.json'));
    mkdirSync(join(directory, 'n1'));
    expect(paths({}), 'a directory without a cluster does not decide').toEqual(['/s/s1/admin.sock']);
    writeFileSync(join(directory, file), '');
    const stopped = { code: 'unavailable', message: expect.stringContaining(`${directory}: its cluster is stopped`) };
    for (const options of [{}, { node: 's1' }]) expect(() => find(options)).toThrow(expect.objectContaining(stopped));
    expect(paths({ socket: '/s/s1/admin.sock' })).toEqual(['/s/s1/admin.sock']);
  });

  it('by --node among the nodes of the same directory', () => {
    expect(paths({ node: 'n2' })).toEqual(['/d/n2/admin.sock']);
    expect(() => find({ node: 's1' })).toThrow(expect.objectContaining({ code: 'not-found', hint: 'it has n1, n2' }));
    const socket = join(cwd, 'archipelago-data', 'n1', 'admin.sock');
    expect(paths({ node: 'n2' }, { ARCHIPELAGO_SOCKET: socket })).toEqual(['/d/n2/admin.sock']);
    expect(() => find({ node: 'n2', socket: '/elsewhere/n1/admin.sock' })).toThrow(
      expect.objectContaining({ code: 'not-found' }),
    );
  });
});

describe('without cluster.json', () => {
  it('a packaged daemon is found by its socket', async () => {
    const path = await mute(join(systemDirectory, 'n7', 'admin.sock'));
    mkdirSync(join(systemDirectory, 'empty'));
    expect(find({})).toEqual([{ name: 'n7', socketPath: path }]);
    const own = await mute(join(systemDirectory, 'admin.sock'));
    expect(find({})).toEqual([{ name: null, socketPath: own }]);
  });

  it('finding no node is an error that lists the directories searched', () => {
    expect(() => find({})).toThrow(
      expect.objectContaining({ code: 'unavailable', message: expect.stringContaining('archipelago-data') }),
    );
    mkdirSync(join(cwd, 'archipelago-data'));
    expect(() => find({})).toThrow(expect.objectContaining({ code: 'unavailable' }));
    writeFileSync(join(cwd, 'archipelago-data', 'cluster.json'), '{"nodes":');
    expect(() => find({})).toThrow(expect.objectContaining({ code: 'corrupt' }));
  });
});

describe('on a host with a service node', () => {
  const host = () => ({ data: join(cwd, 'srv'), units: join(cwd, 'units') });
  const around = () => ({ env: { ARCHIPELAGO_RUN_DIR: systemDirectory }, cwd, host: host() });
  const put = (path: string, content = '') => {
    mkdirSync(join(cwd, path, '..'), { recursive: true });
    writeFileSync(join(cwd, path), content);
  };

  it('it is found from any directory, even before it runs, at the socket in its node.toml', () => {
    put('srv/n2/node.toml', 'name = "n2"');
    expect(locate({}, around())).toEqual([{ name: 'n2', socketPath: join(cwd, 'srv/n2/admin.sock') }]);
    put('srv/n2/node.toml', '[http]\nsocket = "/elsewhere/admin.sock"');
    expect(locate({ node: 'n2' }, around())).toEqual([{ name: 'n2', socketPath: '/elsewhere/admin.sock' }]);
  });

  it('a cluster in the current directory takes precedence, and a removed node is ignored', () => {
    for (const path of ['n2/node.toml', 'n2/removed', 'n5/node.toml']) put(`srv/${path}`);
    expect(locate({}, around()).map(({ name }) => name)).toEqual(['n5']);
    cluster(join(cwd, 'archipelago-data'), { n1: '/d/n1/admin.sock' });
    expect(locate({}, around()).map(({ name }) => name)).toEqual(['n1']);
  });

  it('--node with a node of another host explains where to run the command', () => {
    put('srv/n2/node.toml');
    const expected = {
      code: 'not-found',
      message: "node 'n3' is not on this host, which has n2",
      hint: expect.stringContaining('on the host of n3'),
    };
    expect(() => locate({ node: 'n3' }, around())).toThrow(expect.objectContaining(expected));
  });

  it('the hint for a stopped node matches how it is run and installed', () => {
    expect(startHint(host(), 'npm')).toBe('start a cluster with `archipelago up`');
    expect(startHint(host(), 'deb')).toContain('`archipelago cluster init` or `archipelago cluster join`');
    for (const path of ['srv/n1/node.toml', 'srv/archipelago.json']) put(path);
    expect(startHint(host(), 'deb')).toContain(`archipelago up --data ${host().data}`);
    put('units/multi-user.target.wants/archipelago@n1.service');
    expect(startHint(host(), 'npm')).toMatch(/^start the node with `systemctl start archipelago@n1`/);
  });

  it("tests do not see this machine's nodes", () =>
    expect(dataDirectories(currentContext()).slice(1)).toEqual([process.env['ARCHIPELAGO_RUN_DIR']]));
});

describe('with several nodes', () => {
  let served: Served;
  beforeEach(async () => {
    served = await serve();
  });
  afterEach(() => served.stop());
  const connected = (options = {}) =>
    connect(options, systemClock, { env: { ARCHIPELAGO_RUN_DIR: systemDirectory }, cwd });

  it('the first responsive node is used, and dead or stopped nodes are skipped', async () => {
    const stopped = await mute(join(cwd, 'stopped.sock'));
    cluster(join(cwd, 'archipelago-data'), { n1: '/nowhere/n1.sock', n2: stopped, n3: served.socketPath });
    expect((await connected()).socketPath).toBe(served.socketPath);
  });

  it('a ready node is preferred, unless the command acts on its node', async () => {
    const other = await serve();
    onTestFinished(() => other.stop());
    cluster(join(cwd, 'archipelago-data'), { n1: served.socketPath, n2: other.socketPath });
    served.ready = false;
    expect((await connected()).socketPath).toBe(other.socketPath);
    expect((await connected({ actsOnNode: true })).socketPath).toBe(served.socketPath);
    other.ready = false;
    expect((await connected()).socketPath, 'some commands need no quorum').toBe(served.socketPath);
  });

  it('the error lists all nodes if none responds', async () => {
    cluster(join(cwd, 'archipelago-data'), { n1: '/nowhere/n1.sock', n2: '/nowhere/n2.sock' });
    await expect(connected()).rejects.toMatchObject({
      code: 'unavailable',
      message: expect.stringContaining('/nowhere/n2.sock'),
    });
  });
});
