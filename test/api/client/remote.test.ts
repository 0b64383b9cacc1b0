/** The settings of a remote node, and the URI that a remote caller gets. `e2e/remote-cli` tests TLS. */
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { AdminClient } from '../../../src/api/client/client.ts';
import { connect } from '../../../src/api/client/locate.ts';
import { advertisedNbdAddress } from '../../../src/daemon/announced.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { NodeConfig } from '../../../src/daemon/config.ts';
import { remoteUri } from '../../../src/gateway/cli/volumes/remote-uri.ts';
import { serve } from '../../gateway/admin/serve.ts';

const TOKEN = 'very-secret';

async function locate(env: Record<string, string>) {
  const warnings: string[] = [];
  const context = { env: { ARCHIPELAGO_TOKEN: TOKEN, ...env }, cwd: '/', warn: (text: string) => warnings.push(text) };
  return { client: await connect({}, systemClock, context), warnings };
}

it.each([
  ['http://node.invalid:7440', 1],
  ['https://node.invalid', 0],
  ['http://127.0.0.1:7440', 0],
  ['http://[::1]:7440', 0],
])('warns of a token in clear text: %s', async (url, count) => {
  expect((await locate({ ARCHIPELAGO_URL: url })).warnings).toHaveLength(count);
});

it.each([
  [{ ARCHIPELAGO_URL: TOKEN }, 'not an http:// or https:// URL'],
  [{ ARCHIPELAGO_URL: `https://me:${TOKEN}@127.0.0.1` }, 'must not contain credentials'],
  [{ ARCHIPELAGO_URL: `https://127.0.0.1/?token=${TOKEN}` }, 'must not contain credentials'],
  [{ ARCHIPELAGO_TOKEN: '' }, 'there is no token'],
  [{ ARCHIPELAGO_TOKEN: `${TOKEN}\nmore` }, 'does not contain a token'],
  [{ ARCHIPELAGO_TOKEN: '', ARCHIPELAGO_TOKEN_FILE: TOKEN }, 'cannot read the file in ARCHIPELAGO_TOKEN_FILE'],
  [{ ARCHIPELAGO_CA_FILE: '/dev/null' }, 'contains no certificate'],
])('refuses %o without quoting it', async (env, message) => {
  const error = await locate({ ARCHIPELAGO_URL: 'https://127.0.0.1', ...env }).catch((thrown) => thrown);
  expect(error.message).toContain(message);
  expect(`${error.message} ${error.hint} ${error.cause}`).not.toContain(TOKEN);
});

it('reports a change as not sent if TLS or the connection fails', async () => {
  const served = await serve({ tcp: { host: '127.0.0.1', port: 0, token: TOKEN } });
  const create = async (url: string) =>
    (await locate({ ARCHIPELAGO_URL: url })).client.request('createVolume', { body: { name: 'a', size: 512 } });
  const failure = (text: string) => ({ code: 'unavailable', message: expect.stringContaining(text) });
  await expect(create(served.server.url!.replace('http', 'https'))).rejects.toMatchObject(failure('TLS handshake'));
  await served.stop();
  await expect(create(served.server.url!)).rejects.toMatchObject(failure('ECONNREFUSED'));
});

it("never gives a remote caller the socket of another cluster's node", async () => {
  const local = await serve();
  onTestFinished(local.stop);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => stderr.mockRestore());
  const socket = join(local.directory, 'nbd.sock');
  const uri = `nbd+unix:///disk?socket=${socket}`;
  const choose = (clusterId: string, fields = {}) => {
    const remote = { request: async () => ({ clusterId }) } as unknown as AdminClient;
    const view = { uri, reconnectSeconds: 1, id: '1', labels: {}, clusterId, guestExport: '', readOnly: false };
    return remoteUri(remote, { ...view, ...fields }, systemClock);
  };
  expect([await choose('other'), stderr.mock.calls.join()]).toEqual([uri, expect.stringContaining("node's host")]);
  writeFileSync(socket, '');
  await expect(choose('other')).rejects.toMatchObject({ code: 'conflict' });
  await expect(choose('other', { tcpUri: 'nbd://[::1]:1/disk' })).rejects.toMatchObject({ code: 'conflict' });
  expect(await choose('other', { tcpUri: 'nbd://node.invalid:1/disk' })).toBe('nbd://node.invalid:1/disk');
  expect(await choose((await local.admin.request('identity')).clusterId)).toBe(uri);

  // The common socket path is a link, and only the directory of its target identifies the node.
  const { clusterId } = await local.admin.request('identity');
  const elsewhere = join(local.directory, 'elsewhere');
  mkdirSync(elsewhere);
  symlinkSync(socket, join(elsewhere, 'alias.sock'));
  const alias = `nbd+unix:///disk?socket=${elsewhere}/alias.sock`;
  expect(await choose(clusterId, { uri: alias })).toBe(alias);
  writeFileSync(join(elsewhere, 'nbd.sock'), '');
  rmSync(socket);
  symlinkSync(join(elsewhere, 'nbd.sock'), socket);
  await expect(choose(clusterId)).rejects.toMatchObject({ code: 'conflict' });
});

it('replaces a wildcard in the NBD address by the address of the node', () => {
  const address = (host: string, control: string) =>
    advertisedNbdAddress({ nbd: { listen: { host, port: 10809 } } } as NodeConfig, control);
  expect(address('0.0.0.0', '/ip4/192.0.2.1/tcp/7001')).toBe('192.0.2.1:10809');
  expect(address('::', '/ip6/2001:db8::1/tcp/7001')).toBe('[2001:db8::1]:10809');
  expect(address('192.0.2.9', '/ip4/192.0.2.1/tcp/7001')).toBe('192.0.2.9:10809');
});
