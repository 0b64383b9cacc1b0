/** Disaster recovery: every node is lost with all its local state, and only the store is intact. */
import { appendFileSync, copyFileSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { AdoptionView } from '../../../src/api/admin.ts';
import { silentLog } from '../../../src/base/index.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { openStore } from '../../../src/daemon/open-store.ts';
import { readCopies } from '../../../src/recovery/registry-backups.ts';
import { requireTools } from '../../support/tools.ts';
import { checksum, qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { NewNode } from '../support/new-node.ts';
import { authenticate, isGatewayUp } from '../support/object-clients.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1024 ** 2;

async function withoutCopies<Value>(node: NewNode, work: () => Promise<Value>): Promise<Value> {
  const store = await openStore(loadConfig(node.config), true, silentLog);
  try {
    const parts = await readCopies(store.backups);
    for (const { set, part } of parts) await store.backups.removePart({ set, part });
    const value = await work();
    for (const { set, part, bytes } of parts)
      await store.backups.writePart({ set, part }, Buffer.from(bytes, 'base64'));
    return value;
  } finally {
    await store.close();
  }
}

async function loseAndRestore(): Promise<void> {
  const cluster = await startCluster({ nodes: 1 });
  const uri = (volume: string) => cluster.uri(volume, 'n1');
  const file = (name: string) => join(cluster.directory, name);
  const ask = (path: string, body?: object) =>
    cluster.admin('n1').call(body === undefined ? 'DELETE' : 'POST', `/v1/${path}`, body);
  const make = async (name: string, pattern: number) => {
    await ask('volumes', { name, size: 12 * MIB });
    await qemuIo(uri(name), `write -P ${pattern} 0 9M`, 'flush');
  };
  // GC runs only when the test requests it.
  await cluster.kill('n1');
  appendFileSync(file('n1/node.toml'), '\n[gc]\nintervalMs = 0\n');
  await cluster.up();

  const { key, authUrl } = await cluster.json<{ key: string; authUrl: string }>('account', 'create', 'demo');
  await eventually('objects are served', () => isGatewayUp(authUrl));
  const files = authenticate(authUrl, 'demo:admin', key);
  for (const path of ['docs', 'docs/first'])
    expect(files.status(path, '-X', 'PUT', '-d', 'before the backup')).toBe('201');
  for (const [place, name] of ['kept', 'renamed', 'collected'].entries()) await make(name, place + 1);
  for (const [place, name] of ['monday', 'tuesday', 'late'].entries()) {
    await ask('volumes/kept/snapshot', { name });
    await qemuIo(uri('kept'), `write -P ${10 + place} 0 5M`, 'flush');
  }
  expect(await cluster.json('cluster', 'backup', file('backup'))).toMatchObject({ volumes: 4, snapshots: 3 });

  // Changes after the backup.
  expect(files.status('docs/second', '-X', 'PUT', '-d', 'after it')).toBe('201');
  await ask('volumes/monday');
  await ask('volumes/collected');
  await cluster.json('gc', 'run');
  await ask('volumes/late');
  await ask('volumes/renamed/rename', { name: 'other' });
  await make('renamed', 21);
  await ask('volumes/kept/resize', { size: 20 * MIB });
  await qemuIo(uri('kept'), 'write -P 13 16M 4M', 'flush');
  await ask('volumes/kept/snapshot', { name: 'wednesday' });
  await ask('snapshots/wednesday/clone', { name: 'clone' });
  await qemuIo(uri('clone'), 'write -P 22 1M 1M', 'flush');
  await qemuIo(uri('kept'), 'write -P 14 0 1M', 'flush');
  const names = ['kept', 'other', 'renamed', 'clone', 'tuesday', 'wednesday'];
  const hashes = async (uriOf: (name: string) => string) =>
    Object.fromEntries(await Promise.all(names.map(async (name) => [name, await checksum(uriOf(name))])));
  const before = await hashes(uri);
  await expect
    .poll(() => cluster.admin('n1').call('GET', '/v1/cluster'), { timeout: 30_000 })
    .toMatchObject({ store: { copyBehindMs: 0 } });
  await cluster.kill('n1');

  const node = new NewNode(cluster, 'n9');
  node.prepare('n1');
  renameSync(file('n1'), file('lost'));
  const restore = (...args: string[]) => cluster.cli(['cluster', 'restore', ...args, '--config', node.config]);
  copyFileSync(file('backup'), file('damaged'));
  const bytes = readFileSync(file('damaged'));
  writeFileSync(file('damaged'), bytes.fill(0, bytes.length >> 1, (bytes.length >> 1) + 9));
  expect((await restore(file('damaged'))).error).toMatchObject({ code: 'corrupt' });
  // With the newer registry backup in the store, the restore would use that and leave nothing for `gc adopt` to do.
  const restored = await withoutCopies(node, () => restore(file('backup')));
  expect(restored.value).toMatchObject({ node: 'n9', incarnation: 1, volumes: 4, snapshots: 3, removed: ['n1'] });
  await node.start();
  expect((await node.cli('gc', 'run')).error).toMatchObject({
    code: 'conflict',
    hint: expect.stringContaining('gc adopt'),
  });
  const plan = await node.json<AdoptionView>('gc', 'adopt', '--dry-run');
  expect(plan.adopted.map(({ name }) => name).sort()).toEqual(['clone', 'renamed', 'wednesday']);
  const view = await node.json<AdoptionView>('gc', 'adopt');
  expect(view).toEqual({ ...plan, collects: true });
  expect(view).toMatchObject({ problems: [], collects: true });
  expect(view.adopted.map(({ name }) => name).sort()).toEqual(['clone', 'renamed', 'wednesday']);
  expect(view.changed.map(({ name, was }) => [name, was]).sort()).toEqual([
    ['kept', 'kept'],
    ['other', 'renamed'],
  ]);
  expect(view.gone.map(({ name }) => name).sort()).toEqual(['collected', 'monday']);
  expect(await hashes((name) => node.uri(name))).toEqual(before);
  expect(await node.json('gc', 'run')).toMatchObject({ error: null });
  expect(await hashes((name) => node.uri(name))).toEqual(before);
  await eventually('objects are served again', () => isGatewayUp(authUrl));
  expect([files.get('docs/first'), files.get('docs/second')].join()).toBe('before the backup,after it');
  await qemuIo(node.uri('late'), 'read -P 11 0 5M', 'read -P 1 5M 4M');
  for (const name of [...names, 'late'])
    expect(await node.admin.call('POST', `/v1/volumes/${name}/check`)).toMatchObject({ problems: [] });
  expect(await node.json('gc', 'adopt')).toMatchObject({ adopted: [], changed: [], gone: [], collects: true });

  // Restore again, this time from the store alone.
  await cluster.kill('n9');
  const last = new NewNode(cluster, 'n10');
  last.prepare('n9');
  renameSync(node.home, file('lost-too'));
  expect((await cluster.cli(['cluster', 'restore', '--config', last.config])).value).toMatchObject({
    incarnation: 2,
    volumes: 5,
    newerAt: null,
  });
  await last.start();
  expect(await last.json('gc', 'adopt')).toMatchObject({ adopted: [], changed: [], gone: [], collects: true });
  await last.json('gc', 'run');
  expect(await hashes((name) => last.uri(name))).toEqual(before);
}

requireTools(['qemu-io', 'nbdcopy', 'curl'])('a cluster that has lost all its nodes', () => {
  it('is restored from an old backup, adopts newer volumes, and loses no live data to GC', loseAndRestore);
});
