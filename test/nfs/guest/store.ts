/** The `file` store on the mounts of the hosts of `../store.long.test.ts`. */
import { execSync } from 'node:child_process';
import { closeSync, globSync, openSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { EXPORT, MOUNT, UID } from '../../../chaos/process/uml/nfs.ts';
import { hex16 } from '../../../src/base/index.ts';
import { fenceCopyPath, objectPath, volumePath } from '../../../src/blocker/file/layout.ts';
import { changeProbeFiles, type NodeStore, startCoherenceProbe } from '../../../src/blocker/index.ts';
import { openFiles } from '../../blocker/support.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import {
  done,
  expectBytes,
  expectCode,
  generationOf,
  owner,
  pattern,
  readOf,
  volumeId,
} from '../../contract/store-support.ts';

const GENERATION = generationOf(1);
const PAGE = pattern(1, 4096);
const shell = (script: string) => execSync(script, { encoding: 'utf8' });
const mountOf = (host: number) => `/proc/${Number(readFileSync(`/run/host${host}`))}/root${MOUNT}`;
const rpcCount = () => Number(/^rpc (\d+)/m.exec(readFileSync('/proc/net/rpc/nfsd', 'utf8'))![1]);
let stores = 0;

/** Opens a new store on a host and on the next one. */
async function open(host = 1) {
  const name = `store-${process.pid}-${++stores}`;
  const options = { sharedDirectory: true };
  const at = (each: number) => openFiles(`${mountOf(each)}/${name}`, { ...options, bootId: `host${each}` });
  const [first, second] = await Promise.all([at(host), at(host + 1)]);
  return { name, first, second, end: async () => void (await Promise.all([first.close(), second.close()])) };
}

async function openForTest(host = 1) {
  const opened = await open(host);
  onTestFinished(opened.end);
  return opened;
}

/** Returns an owner of epoch 2 with an open journal, which has opened the first of two existing objects. */
async function busyOwner(store: NodeStore) {
  const earlier = await owner(store);
  for (const index of [0, 1]) await done((waiter) => earlier.object(GENERATION, index).create(0, PAGE, waiter));
  await earlier.writeHeader(PAGE);
  await earlier.close();
  const volume = await owner(store, 1, 2);
  volume.adoptUnsynced([{ generation: GENERATION, index: 1 }]);
  const object = volume.object(GENERATION, 0);
  await done((waiter) => volume.appendJournal(0, 0, PAGE, waiter));
  await done((waiter) => object.write(0, PAGE, waiter));
  await volume.sync();
  return { volume, object };
}

blockStoreContract('contract', open, { guardsObjects: false, randomRuns: 2 });

it('finds each property that a mount caches', async () => {
  const staleAt = async (host: number) => {
    const probe = await startCoherenceProbe(mountOf(host), `${process.pid}-${host}`);
    for (const id of probe.ids) await changeProbeFiles(mountOf(2), id);
    return probe.verify();
  };
  expect([await staleAt(1), await staleAt(3)]).toEqual([[], []]);
  expect(await staleAt(5)).toEqual(expect.arrayContaining(['data', 'sizes', 'names']));
  expect(await staleAt(6)).toContain('names');
});

it('needs few RPCs for the first read of a block', async () => {
  const { volume } = await busyOwner((await openForTest()).first);
  const before = rpcCount();
  expectBytes(await readOf(volume.object(GENERATION, 1), 0, 4096), PAGE);
  const count = rpcCount() - before;
  console.log(`first read: ${count} RPCs`);
  expect(count).toBeLessThan(30);
});

it.each([1, 3])('fences an object that another program of host %i has open', async (host) => {
  const { first, second, name } = await openForTest(host);
  const { object } = await busyOwner(first);
  const fd = openSync(objectPath(`${mountOf(host)}/${name}`, GENERATION, 0), 'r');
  onTestFinished(() => closeSync(fd));
  const before = rpcCount();
  await done((waiter) => object.fence(waiter));
  console.log(`fence: ${rpcCount() - before} RPCs`);
  // A takeover can cancel the client's own rename only if that is in `claims`.
  const renamed = globSync(['blocks/*/.nfs*', 'volumes/*/*/claims/.nfs*'], { cwd: `${EXPORT}/${name}` });
  expect(renamed).toEqual([expect.stringMatching(/\/claims\//)]);
  await done((waiter) => object.write(4096, PAGE, waiter));
  expectBytes(await readOf((await owner(second, 1, 3, false)).object(GENERATION, 0), 4096, 4096), PAGE);
});

it.each([1, 3])('puts back the objects that host %i has displaced, even if a name is taken', async (host) => {
  const { first, second, name } = await openForTest(host);
  await busyOwner(first);
  const directory = `${mountOf(host)}/${name}`;
  const log = `${volumePath(directory, volumeId(1))}/${hex16(2)}`;
  for (const index of [0, 1])
    renameSync(objectPath(directory, GENERATION, index), `${fenceCopyPath(log, GENERATION, index)}.1`);
  writeFileSync(objectPath(directory, GENERATION, 1), '');
  const next = await owner(second, 1, 3, false);
  for (const index of [0, 1]) expectBytes(await readOf(next.object(GENERATION, index), 0, 4096), PAGE);
});

it('acknowledges none of the concurrent writes that exceed a quota', async () => {
  const { object } = await busyOwner((await openForTest()).first);
  shell(`setquota -u ${UID} 0 1 0 0 /srv/nfs`);
  onTestFinished(() => void shell(`setquota -u ${UID} 0 0 0 0 /srv/nfs`));
  const write = (page: number) =>
    done((waiter) => object.write(page * 4096, PAGE, waiter)).then(
      () => 'written',
      ({ code }) => code,
    );
  const results = await Promise.all(Array.from({ length: 200 }, (_, page) => write(page)));
  expect(results).toEqual(['written', ...Array(199).fill('no-space')]);
});

it('acknowledges no write beyond a quota on the caching mount of a single host', async () => {
  const store = await openFiles(`${mountOf(5)}/unshared-${process.pid}`);
  onTestFinished(() => store.close());
  const { volume, object } = await busyOwner(store);
  shell(`setquota -u ${UID} 0 1 0 0 /srv/nfs`);
  onTestFinished(() => void shell(`setquota -u ${UID} 0 0 0 0 /srv/nfs`));
  await expectCode(
    done((waiter) => object.write(4096, PAGE, waiter)),
    'no-space',
  );
  await volume.sync();
  expectBytes(await readOf(object, 0, 4096), PAGE);
});

it('leaves an owner no delegation that a takeover would wait for', async () => {
  const { first, name } = await openForTest();
  writeFileSync('/proc/sys/fs/leases-enable', '1');
  onTestFinished(() => writeFileSync('/proc/sys/fs/leases-enable', '0'));
  const delegated = () =>
    shell('cat /proc/fs/nfsd/clients/*/states').match(/(?<=type: deleg.*filename: ")[^"]*/g) ?? [];
  writeFileSync(`${EXPORT}/${name}/control`, '');
  // The server grants no delegation at first, so the owner would prove nothing.
  await vi.waitFor(
    () => {
      readFileSync(`${mountOf(1)}/${name}/control`);
      expect(delegated()).toEqual([`${name}/control`]);
    },
    { timeout: 70_000, interval: 500 },
  );
  await busyOwner(first);
  expect(delegated()).toEqual([`${name}/control`]);
});

it('removes a log whose journal the same host has open', async () => {
  const { first, second, name } = await openForTest();
  const { volume } = await busyOwner(first);
  await first.removeLog(volumeId(1));
  expect(await second.readLog(volumeId(1))).toBeNull();
  await volume.close();
  await second.removeLog(volumeId(1));
  expect(readdirSync(`${EXPORT}/${name}/volumes`)).toEqual([]);
});

describe('on NFS 3, whose server forgets an open file that another host removes', () => {
  it.each(['read', 'write', 'zero', 'append'] as const)(
    'a superseded owner fails to %s with stale-epoch',
    async (kind) => {
      const { first, second } = await openForTest(3);
      const { volume, object } = await busyOwner(first);
      const next = await owner(second, 1, 3, false);
      await done((waiter) => next.object(GENERATION, 0).fence(waiter));
      // This closes the files that the server has cached.
      shell('exportfs -f');
      const operations = {
        read: () => readOf(object, 0, 512),
        write: () => done((waiter) => object.write(0, PAGE, waiter)),
        zero: () => done((waiter) => object.zero(0, 4096, waiter)),
        append: () => done((waiter) => volume.appendJournal(0, 4096, PAGE, waiter)),
      };
      await expectCode(operations[kind](), 'stale-epoch');
    },
  );

  it('a reader of a collected object fails with not-found', async () => {
    const { first, second } = await openForTest(3);
    await second.writeBlock(GENERATION, 0, PAGE);
    const object = first.immutableObject(GENERATION, 0);
    await readOf(object, 0, 512);
    await second.remove('object', [{ generation: GENERATION, index: 0 }]);
    shell('exportfs -f');
    await expectCode(readOf(object, 0, 512), 'not-found');
  });
});
