/** Snapshots as objects, read with common Swift clients. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { authenticate, isGatewayUp, run } from '../support/object-clients.ts';
import { eventually } from '../support/wait.ts';

interface Key {
  key: string;
  authUrl: string;
}

const MIB = 1 << 20;
const sum = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex');

/** Returns a disk image with data, holes and an unaligned size. */
function diskImage(): Buffer {
  const image = Buffer.alloc(9 * MIB + 512 * 7);
  for (let at = 0; at < image.byteLength; at += 3 * MIB)
    image.fill(`at ${at} `, at, Math.min(at + MIB, image.byteLength));
  return image;
}

requireTools(['swift', 'rclone', 'curl'])('object storage', () => {
  daemonTest('the owner of a snapshot can download it from any node', async () => {
    const cluster = await startCluster();
    const home = cluster.directory;
    const anna = await cluster.jsonVia<Key>('n1', 'account', 'create', 'demo', '--user', 'anna');
    expect(await isGatewayUp(anna.authUrl)).toBe(true);
    const bob = await cluster.json<Key>('account', 'create', 'other', '--user', 'bob');
    const root = await cluster.json<Key>('account', 'create', 'ops', '--operator');
    const urls = new Map<string, string>();
    for (const node of cluster.names)
      urls.set(node, (await cluster.jsonVia<Key>(node, 'account', 'key', 'demo', '--user', 'anna')).authUrl);
    expect(new Set(urls.values()).size).toBe(3);
    const { key } = await cluster.json<Key>('account', 'key', 'demo', '--user', 'anna');
    expect(key).not.toBe(anna.key);

    const image = diskImage();
    writeFileSync(join(home, 'disk.raw'), image);
    await cluster.json('volume', 'import', join(home, 'disk.raw'), 'disk');
    await cluster.json('volume', 'label', 'disk', 'archipelago/account=demo');
    await cluster.json('volume', 'snapshot', 'disk', 'monday');
    await cluster.json('volume', 'clone', 'monday', 'second');
    await cluster.json('volume', 'snapshot', 'second', 'from a clone');
    await cluster.json('volume', 'create', 'nobodys', '--size', '1M');
    await cluster.json('volume', 'snapshot', 'nobodys', 'hidden');

    for (const node of cluster.names) {
      await eventually(`${node} serves objects`, () => isGatewayUp(urls.get(node)!));
      const swift = (...args: string[]) => run('swift', ['-A', urls.get(node)!, '-U', 'demo:anna', '-K', key, ...args]);
      expect(swift('list').toString()).toBe('snapshots\n');
      expect(swift('list', 'snapshots').toString()).toBe('from a clone\nmonday\n');
      expect(sum(swift('download', 'snapshots', 'monday', '-o', '-'))).toBe(sum(image));
    }
    const n2 = urls.get('n2')!;
    const storage = authenticate(n2, 'demo:anna', key);
    expect(storage.get('snapshots/monday', '-r', '5-9').toString()).toBe(image.subarray(5, 10).toString());
    expect(storage.status('snapshots/monday', '-r', '99999999-')).toBe('416');
    expect(storage.status('snapshots/hidden')).toBe('404');
    expect(storage.status('snapshots/monday', '-X', 'DELETE')).toBe('405');
    expect(authenticate(n2, 'other:bob', bob.key).status('/v1/AUTH_demo/snapshots/monday')).toBe('403');
    expect(authenticate(n2, 'ops:admin', root.key).get('snapshots').toString()).toBe('from a clone\nhidden\nmonday\n');

    const copies = join(home, 'copies');
    mkdirSync(copies);
    const remote = ['--swift-auth', n2, '--swift-user', 'demo:anna', '--swift-key', key];
    run('rclone', ['--config', '', ...remote, 'copy', ':swift:snapshots', copies]);
    expect(sum(readFileSync(join(copies, 'from a clone')))).toBe(sum(image));

    // The object gateway holds no persistent state, so a crash causes only a short outage.
    const pid = execFileSync('pgrep', ['-P', String(cluster.node('n2').pid), '-f', 'node/objects/main'])
      .toString()
      .trim();
    process.kill(Number(pid), 'SIGKILL');
    await eventually('the object gateway has restarted', () => isGatewayUp(n2));
    expect(storage.get('snapshots/monday', '-r', '0-3').toString(), 'the token is still valid').toBe('at 0');

    expect(await cluster.json('account', 'create', 'demo', '--user', 'carl', '--member')).toMatchObject({
      member: true,
    });
    expect((await cluster.cli(['account', 'rm', 'demo'])).error).toMatchObject({
      code: 'conflict',
      hint: 'specify one as ACCOUNT:USER, for example demo:anna',
    });
    const carl = await cluster.json<Key>('account', 'key', 'carl');
    const { headers } = await fetch(carl.authUrl, { headers: { 'x-auth-user': 'demo:carl', 'x-auth-key': carl.key } });
    const asMember = await fetch(headers.get('x-storage-url')!, {
      headers: { 'x-auth-token': headers.get('x-auth-token')! },
    });
    expect(asMember.status).toBe(403);
    await cluster.json('account', 'rm', 'demo:carl');
    await cluster.json('account', 'rm', 'demo');
    await eventually('the token is rejected', async () => storage.status('snapshots/monday') === '401');
    expect(await cluster.json('account', 'ls')).toMatchObject([
      { account: 'ops', user: 'admin', operator: true },
      { account: 'other', user: 'bob', operator: false },
    ]);
    expect(readFileSync(join(cluster.directory, 'n1', 'node.log'), 'utf8')).not.toContain(anna.key);
  });
});
