/** Errors that `cluster join` detects from the token alone, before it creates anything. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { encodeToken } from '../../../src/cluster/joining.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { joinCommand } from '../../../src/setup/host/join.ts';

it('refuses to join from another host while the store directory is not shared', async () => {
  const home = mkdtempSync(join(tmpdir(), 'join-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const token = encodeToken({
    cluster: '0'.repeat(32),
    invitation: 'abcdefghijkl',
    secret: 'A'.repeat(32),
    expiresAt: '2026-01-31T12:00:00.000Z',
    store: { kind: 'file', directory: '/srv/store', sharedDirectory: false },
    host: 'the boot id of another host',
    members: [{ name: 'n1', peerId: '12D3KooW', addresses: ['/ip4/127.0.0.1/tcp/7001'] }],
  });
  const directory = join(home, 'data');
  const options = { token, name: 'n4', directory, listen: null, dataListen: null, storeDirectory: null };
  const output = { result: () => expect.unreachable() } as never;
  await expect(joinCommand(options, output, { clock: systemClock, version: '0.3.0' })).rejects.toMatchObject({
    code: 'conflict',
    hint: expect.stringContaining('set `store.sharedDirectory` to true in each node.toml'),
  });
  expect(existsSync(directory)).toBe(false);
});

it.each(['', ' \n'])('does not report an empty token, as from a failed ssh, as damaged: %j', async (token) => {
  const options = { token, name: 'n4', directory: null, listen: null, dataListen: null, storeDirectory: null };
  await expect(joinCommand(options, {} as never, { clock: systemClock, version: '0.4.0' })).rejects.toMatchObject({
    code: 'invalid-argument',
    message: 'the token is empty',
    hint: expect.stringContaining('has probably failed'),
  });
});
