/** The keys of an encrypted cluster: their setup, their replacement, and processes with a missing or wrong one. */
import { randomBytes } from 'node:crypto';
import { chmodSync, existsSync, globSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import type { StoreKeysView } from '../../../src/api/store-keys.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { type Cluster, newCluster, startCluster } from '../support/cluster.ts';
import { doctor, finding, problems } from '../support/doctor.ts';
import { NewNode } from '../support/new-node.ts';
import { follow, startReader } from '../support/reader.ts';
import { eventually } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

const newKey = () => `${randomBytes(32).toString('base64')}\n`;
const configOf = (cluster: Cluster, node: string) => join(cluster.directory, node, 'node.toml');
const refusal = (text: string) => ({ error: { message: expect.stringContaining(text) } });

function writeKey(cluster: Cluster, name: string, key = newKey()): string {
  const file = join(dirname(cluster.directory), name);
  writeFileSync(file, key, { mode: 0o600 });
  return file;
}

function editConfig(cluster: Cluster, node: string, old: string | RegExp, changed: string): void {
  writeFileSync(configOf(cluster, node), readFileSync(configOf(cluster, node), 'utf8').replace(old, changed));
}

/** Any change of a file or a directory changes the result. */
function changeTimes({ directory }: Cluster): string[] {
  return globSync(`${directory}/store/**`).map((path) => `${path} ${statSync(path, { bigint: true }).ctimeNs}`);
}

requireTools(['qemu-io', 'jq', 'openssl'])('the keys of a cluster', () => {
  it('are created and replaced as the guide shows', async () => {
    const cluster = await newCluster();
    await follow(startReader(cluster), 'docs/guides/encryption.md');
    expect(await problems(cluster)).toEqual([]);
  });

  longOnly(it)('are replaced on three nodes under verified I/O, and a slot that a node needs stays', async () => {
    const cluster = await startCluster({ nodes: 3, isEncrypted: true });
    const [oldKey, key] = [readFileSync(cluster.keyFile, 'utf8'), newKey()];
    await cluster.down();
    for (const node of ['n1', 'n2', 'n3']) editConfig(cluster, node, cluster.keyFile, writeKey(cluster, node, oldKey));
    cluster.isEncrypted = false;
    await cluster.up();
    const writers: Writer[] = [];
    for (const [seed, node] of cluster.names.entries()) {
      await cluster.createVolume(node, '16M', node);
      writers.push(await Writer.start({ uri: cluster.uri(node, node), seed, zeroes: true, requestsPerSecond: 100 }));
    }
    const { request } = cluster.admin('n1');
    const [{ id }] = (await request('listStoreKeys')).slots as [StoreKeysView['slots'][0]];
    const remove = () => request('removeStoreKey', { id });
    const body = { key: Buffer.from(key).toString('base64') };
    const added = await Promise.all([1, 2, 3].map(() => request('addStoreKey', { body })));
    expect(added.filter(({ created }) => created)).toHaveLength(1);

    for (const node of ['n1', 'n2']) writeKey(cluster, node, key);
    await expect(remove()).rejects.toThrow(`the key slot ${id} is in use by n3`);
    writeKey(cluster, 'n3');
    await expect(remove()).rejects.toThrow(/n3 may still need .* opens no slot/);
    writeKey(cluster, 'n3', key);
    await writers[2]!.stop();
    await cluster.terminate('n3');
    await expect(remove()).rejects.toThrow('n3 may still need');
    await cluster.up();
    await remove();
    expect(await request('listStoreKeys')).toEqual({
      slots: [{ id: added[0]!.id, intactCopies: 2, nodes: ['n1', 'n2', 'n3'] }],
      problems: [],
    });

    for (const writer of writers.slice(0, 2)) await writer.progress(50).then(() => writer.stop());
    await cluster.killAll();
    await cluster.up();
    for (const writer of writers) await writer.verify();
    const logs = cluster.names.map((node) => readFileSync(join(cluster.directory, node, 'node.log'), 'utf8'));
    expect(logs.join()).toContain('addStoreKey');
    for (const secret of [key.trim(), body.key.slice(0, 40)]) expect(logs.join()).not.toContain(secret);
  });

  longOnly(it)(
    'stop a job, a node and a recovery if they are missing or wrong, and the store stays unchanged',
    async () => {
      const cluster = await startCluster({ nodes: 1, store: 'file', isEncrypted: true });
      const key = readFileSync(cluster.keyFile, 'utf8');
      await qemuIo(cluster.uri('first', 'n1'), 'write -P 5 0 1M', 'flush');
      writeKey(cluster, 'store.key');
      expect((await cluster.cli(['volume', 'du'])).stderr).toContain('is wrong');
      await eventually('health reports the key', async () =>
        (await cluster.admin('n1').request('health')).findings.some(({ code }) => code === 'store-key-unusable'),
      );
      expect(await problems(cluster)).toEqual([finding('error', 'store-key', 'is wrong')]);
      await cluster.down();

      const before = changeTimes(cluster);
      const up = () => cluster.cli(['up', '--detach']);
      const node = new NewNode(cluster, 'n2');
      node.prepare('n1');
      const restore = () => cluster.cli(['cluster', 'restore', '--config', node.config]);
      const recover = () => cluster.cli(['node', 'recover', '--config', configOf(cluster, 'n1'), '--i-accept-loss']);
      for (const command of [up, restore, recover]) expect(await command()).toMatchObject(refusal('is wrong'));
      rmSync(cluster.keyFile);
      for (const command of [up, restore]) expect(await command()).toMatchObject(refusal('does not exist'));
      editConfig(cluster, 'n1', /^keyFile.*/m, '');
      expect(await up()).toMatchObject(refusal('is encrypted, but this node has no key'));
      expect(changeTimes(cluster)).toEqual(before);

      writeKey(cluster, 'store.key', key);
      expect(await restore()).toMatchObject({ status: 0 });
      await node.start();
      await qemuIo(node.uri('first'), 'read -P 5 0 1M');
    },
  );

  longOnly(it)('are checked before a node joins, and a running node can replace a lost one', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file', isEncrypted: true });
    const { token } = await cluster.json<{ token: string }>('cluster', 'invite');
    const joinWith = (file: string) => cluster.cli(['cluster', 'join', token, '--name', 'n2', '--key-file', file]);
    const file = writeKey(cluster, 'other.key');
    expect(await joinWith(file)).toMatchObject(refusal('is wrong'));
    expect(await joinWith(join(cluster.directory, 'store/key'))).toMatchObject(refusal('inside the store'));
    expect((await cluster.status()).nodes).toHaveLength(1);

    rmSync(cluster.keyFile);
    expect(await cluster.cli(['volume', 'du'])).toMatchObject(refusal('does not exist'));
    await startReader(cluster).type(`archipelago store-key add --key-file - < ${file}`);
    writeKey(cluster, 'store.key', readFileSync(file, 'utf8'));
    expect(await joinWith(file)).toMatchObject({ status: 0 });
    await cluster.up();
    const { slots } = await cluster.json<StoreKeysView>('store-key', 'ls');
    expect(slots.map(({ nodes }) => nodes).sort()).toEqual([[], ['n1', 'n2']]);
  });

  longOnly(it)('come with warnings of their loss, of exposed keys, and of plain backup targets', async () => {
    const cluster = await newCluster();
    const reader = startReader(cluster);
    const printed = await reader.type(
      'openssl rand -base64 32 > store.key; archipelago up --nodes 1 --key-file store.key --detach',
    );
    for (const text of ['all data is lost', 'Backup targets are not encrypted']) expect(printed).toContain(text);
    expect(await reader.type('archipelago backup init plain')).toContain('the store is encrypted, but the target');
    expect(await reader.type('archipelago backup init safe --key-file store.key')).not.toContain('store is encrypted');
    const plain = join(dirname(cluster.directory), 'plain');
    const schedule = ['schedule', 'create', 'nightly', '--cron', '@yearly', '--all', '--to', plain, '--keep', '1'];
    for (const command of [schedule, ['backup', 'create', 'first', '--to', plain]])
      expect(await cluster.cli(command)).toMatchObject(refusal('the store is encrypted, but the target'));
    await cluster.json(...schedule, '--allow-plain');
    await cluster.json('schedule', 'update', 'nightly', '--to', plain);
    chmodSync(cluster.keyFile, 0o644);
    rmSync(globSync(`${cluster.directory}/store/spare-keys/*`)[0]!);
    expect(await doctor(cluster)).toEqual(
      expect.arrayContaining([
        finding('warning', 'store-key', 'open it to every user'),
        finding('warning', 'store-key', '1 of 2 intact copies'),
        finding('note', 'schedules', 'plain target'),
      ]),
    );
  });

  longOnly(it)('create no cluster if they are unusable, and do not encrypt an existing one', async () => {
    const cluster = await newCluster();
    cluster.isEncrypted = false;
    const up = (...args: string[]) => cluster.cli(['up', '--nodes', '1', '--detach', '--key-file', ...args]);
    const file = writeKey(cluster, 'store.key');
    const store = join(dirname(file), 'store');
    mkdirSync(store);
    const cases: [string[], string][] = [
      [[''], '--key-file is empty'],
      [['missing.key'], 'does not exist'],
      [[writeKey(cluster, 'empty.key', '\n')], 'is empty'],
      [[writeKey(cluster, 'weak.key', 'null\n')], 'short or repetitive'],
      [['/dev/null'], 'more than once'],
      [['/dev/stdin'], 'more than once'],
      [[file, '--store', 'memory'], 'has no --key-file'],
      [[writeKey(cluster, 'store/key'), '--store-directory', store], 'inside the store'],
    ];
    for (const [args, text] of cases) expect(await up(...args)).toMatchObject(refusal(text));
    expect(existsSync(configOf(cluster, 'n1'))).toBe(false);

    await cluster.up('--nodes', '1');
    expect(await up(file)).toMatchObject(refusal('has no key'));
    expect(await cluster.cli(['store-key', 'ls'])).toMatchObject(refusal('not encrypted'));
  });
});
