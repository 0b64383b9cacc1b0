/** Encrypted targets: what they reveal, what their host can do to them, and their keys. */
import { hash, randomBytes } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import { MemoryFiles, SteppedProcess } from '../../chaos/fixtures/memory-target.ts';
import { listBackups } from '../../src/backup/history/list.ts';
import { initTarget } from '../../src/backup/init.ts';
import { removeBackups } from '../../src/backup/prune/remove.ts';
import { openTarget } from '../../src/backup/target/target.ts';
import { TARGET_FILE } from '../../src/backup/target/target-file.ts';
import type { Transport } from '../../src/backup/target/transport.ts';
import { verifyBackups } from '../../src/backup/verify/verify.ts';
import { EMPTY } from '../../src/base/index.ts';
import { strongKey } from '../support/strong-key.ts';
import { backUp, contextOf, imageOf, restoresAs } from './support.ts';

// These tests derive thousands of keys. `encrypted-sample.test.ts` uses the real cost.
vi.mock('node:crypto', async (original) => {
  const crypto = await original<typeof import('node:crypto')>();
  const scrypt = (key: Buffer, salt: Buffer, _: number, __: object, done: (error: null, key: Buffer) => void) =>
    done(null, crypto.createHmac('sha256', key).update(salt).digest());
  return { ...crypto, scrypt };
});

const IMAGE = Buffer.concat([imageOf(1), randomBytes(64 << 10)]);

/** An exported master key stands for itself. */
const keyOf = (name: string) => Buffer.from(name.startsWith('archipelago-') ? name : strongKey(name));
const unlock = (transport: Transport, key?: string) => openTarget(transport, { key: key ? keyOf(key) : undefined });
const open = (memory: MemoryFiles, key?: string) => unlock(memory.connect(), key);
const init = async (memory: MemoryFiles, key?: string) => initTarget(contextOf(await open(memory, key)));
const keysOf = ({ files }: MemoryFiles, pattern: RegExp) => [...files.keys()].filter((key) => pattern.test(key));
const flipped = (file: Buffer) => Buffer.from(file.with(20, file[20]! ^ 1));

async function start() {
  const memory = new MemoryFiles();
  const target = await open(memory, 'old');
  return { memory, files: memory.files, target, id: await backUp(target, IMAGE) };
}

async function workingKeys(memory: MemoryFiles, keys: string[]): Promise<string[]> {
  const results = await Promise.allSettled(keys.map((key) => open(memory, key)));
  return keys.filter((_, place) => results[place]!.status === 'fulfilled');
}

it('stores no name, data or plain hash, and still deduplicates and prunes', async () => {
  const { memory, files, target, id } = await start();
  const stored = Buffer.concat([...files].flatMap(([key, content]) => [Buffer.from(key), content]));
  for (const secret of ['"disk"', 'volume', hash('sha256', imageOf(1)), IMAGE.subarray(-16)])
    expect(stored.includes(secret)).toBe(false);
  expect(await (await start()).target.hash(IMAGE)).not.toBe(await target.hash(IMAGE));
  const second = await backUp(await open(memory, 'old'), imageOf(1));
  expect(keysOf(memory, /^chunks/)).toHaveLength(2);
  expect(await removeBackups([id], contextOf(target))).toMatchObject({ removedChunks: 1 });
  expect(await restoresAs(await open(memory, 'old'), second, imageOf(1))).toBe(true);
});

it('detects each altered, truncated, emptied or swapped file', async () => {
  const { files, target } = await start();
  await backUp(target, imageOf(2));
  const foreign = [...(await start()).files.values()];
  expect(await verifyBackups([], contextOf(target))).toMatchObject({ ok: true, warnings: [] });
  for (const [key, file] of files) {
    const others = [...files.values(), ...foreign].filter((other) => !other.equals(file));
    for (const content of [flipped(file), file.subarray(0, -2), Buffer.alloc(0), ...others]) {
      const damaged = await open(new MemoryFiles([...files, [key, content]]), 'old');
      expect(await verifyBackups([], contextOf(damaged)), key).toMatchObject({ ok: false });
    }
  }
});

it('accepts no plain manifest, and loses no data to forged markers', async () => {
  const { memory, files, target, id } = await start();
  for (const name of keysOf(memory, /^chunks/).map((key) => key.split('/')[2]))
    for (const key of [`damaged/${name}`, `deleting/${name}-${id}`]) await memory.connect().write(key, EMPTY);
  await removeBackups([], contextOf(target));
  expect(await restoresAs(target, id, IMAGE)).toBe(true);
  files.set(`manifests/${id}`, (await target.read(`manifests/${id}`, 1 << 20))!);
  expect(await listBackups(contextOf(await open(memory, 'old')))).toMatchObject({ backups: [], unreadable: [{ id }] });
});

it('tells a wrong key, a missing key and a plain target apart', async () => {
  const { memory, files, target, id } = await start();
  await expect(open(memory, 'other')).rejects.toThrow('wrong key');
  await expect(open(memory)).rejects.toThrow('its key is missing');
  files.set(TARGET_FILE, Buffer.from(JSON.stringify({ version: 1, id: target.identity.id })));
  await expect(open(memory, 'old')).rejects.toThrow('is not encrypted');
  await expect(openTarget(memory.connect(), { mustBeEncrypted: true })).rejects.toThrow('is not encrypted');
  await expect(backUp(target, IMAGE)).rejects.toThrow('is not encrypted');
  await expect(removeBackups([id], contextOf(await open(memory)))).rejects.toThrow('is encrypted, but its target');
  files.clear();
  await expect(backUp(target, IMAGE)).rejects.toThrow('removed or replaced');
  expect(files.size).toBe(0);
});

describe('initialization', () => {
  it.each([/json$/, /^keys/, /^spare|json$/])('repairs the loss of %s, with the same id and key', async (pattern) => {
    for (const isDeleted of [true, false]) {
      const { memory, files, target, id } = await start();
      const [before, lost] = [new Map(files), keysOf(memory, pattern)];
      for (const key of lost)
        if (isDeleted) files.delete(key);
        else files.set(key, Buffer.from('{'));
      expect(await restoresAs(await open(memory, 'old'), id, IMAGE)).toBe(true);
      for (const key of [undefined, 'other'])
        await expect(init(memory, key)).rejects.toMatchObject({ code: 'forbidden' });
      expect(await init(memory, 'old')).toMatchObject({
        id: target.identity.id,
        encrypted: true,
        created: false,
        repaired: lost.sort(),
      });
      expect([...before].every(([key, content]) => files.get(key)?.equals(content))).toBe(true);
    }
  });

  it('starts no new target over data without key slots, which the key of a node recovers', async () => {
    const { memory, files, target, id } = await start();
    for (const key of keysOf(memory, /keys|json$/)) files.delete(key);
    const ofNode = target.identity.master!.export().toString();
    for (const key of [undefined, 'old', ofNode]) await expect(init(memory, key)).rejects.toThrow('key slots');
    await (await open(memory, ofNode)).identity.changeKey(keyOf('new'));
    expect(await restoresAs(await open(memory, 'new'), id, IMAGE)).toBe(true);
  });

  it('does not encrypt a plain target that has lost its target file', async () => {
    const memory = new MemoryFiles();
    await backUp(memory.connect(), IMAGE);
    memory.files.delete(TARGET_FILE);
    await expect(init(memory, 'old')).rejects.toThrow('is not encrypted');
  });

  it.each([
    ['a', 'a', 'a'],
    ['a', 'b', ''],
    ['', '', ''],
  ])('agrees on one id and key, with the keys "%s", "%s" and "%s"', async (...keys) => {
    for (let seed = 0; seed < 40; seed++) {
      const memory = new MemoryFiles();
      const results: [key: string, id: string][] = [];
      const initWith = (key: string) => (transport: Transport) =>
        unlock(transport, key)
          .then(async ({ identity }) => results.push([key, await identity.initialize()]))
          .catch((error: Error) => expect(error.message).toMatch(/wrong key|key is missing|not encrypted/));
      const processes = keys.map((key) => new SteppedProcess(memory, initWith(key)));
      for (const byte of hash('sha512', String(seed), 'buffer'))
        await processes[byte % 3]!.advance(1 + (byte >> (4 + (seed % 4))));
      for (const process of processes) await process.advance();
      expect(results.length, `seed ${seed}`).toBe(new Set(keys).size === 1 ? 3 : 1);
      for (const [key, id] of results) expect((await open(memory, key)).identity).toMatchObject({ id, defects: [] });
    }
  });

  it('finishes for fifty processes in lockstep', async () => {
    const memory = new MemoryFiles();
    const results = await Promise.all(Array.from({ length: 50 }, () => init(memory, 'a')));
    expect(new Set(results.map(({ id }) => id)).size).toBe(1);
    expect(memory.files.size).toBe(4);
  });

  it('can be repeated after a crash at any point', async () => {
    const memory = new MemoryFiles();
    const first = new SteppedProcess(memory, async (transport) => (await unlock(transport, 'a')).identity.initialize());
    while (!first.isDone) {
      await first.advance(1);
      for (const after of [new MemoryFiles(memory.files), memory.afterPowerFailure('')]) {
        const { id } = await init(after, 'a');
        expect((await open(after, 'a')).identity).toMatchObject({ id, defects: [] });
      }
    }
  });
});

describe('a key change', () => {
  const change = (from: string, to: string) => async (transport: Transport) =>
    (await unlock(transport, from)).identity.changeKey(keyOf(to));

  it('rewrites no data, keeps the key of the nodes, and survives a power failure at any point', async () => {
    const { memory, files, target, id } = await start();
    const before = new Map(files);
    const process = new SteppedProcess(memory, change('old', 'new'));
    while (!process.isDone) {
      await process.advance(1);
      for (const directory of ['', 'keys', 'spare-keys', 'nothing']) {
        const after = memory.afterPowerFailure(directory);
        if ((await workingKeys(after, ['old'])).length > 0) expect(await change('old', 'new')(after.connect())).toBe(0);
        expect(await workingKeys(after, ['old', 'new'])).toEqual(['new']);
        expect(keysOf(after, /keys/)).toHaveLength(2);
      }
    }
    expect(await workingKeys(memory.afterPowerFailure(''), ['old', 'new'])).toEqual(['new']);
    expect([...files.keys()].filter((key) => files.get(key) !== before.get(key))).toEqual(keysOf(memory, /keys|macs/));
    const keyring = async () => [Buffer.from('unrelated'), target.identity.master!.export()];
    expect(await restoresAs(await openTarget(memory.connect(), { keyring }), id, IMAGE)).toBe(true);
  });

  it('keeps the new keys of two concurrent changes', async () => {
    const { files } = await start();
    for (let requests = 1; requests < 16; requests++) {
      const memory = new MemoryFiles(files);
      const { identity } = await open(memory, 'old');
      const first = new SteppedProcess(memory, change('old', 'a'));
      await first.advance(5 + requests);
      await identity.changeKey(keyOf('b'));
      await first.advance();
      expect(await workingKeys(memory, ['old', 'a', 'b'])).toEqual(['a', 'b']);
    }
  });
});

describe('a node, which has only the master key', () => {
  async function startWithNode() {
    const { memory, files, target } = await start();
    const key = target.identity.master!.export();
    const openAtNode = (known: readonly string[] = []) =>
      openTarget(memory.connect(), { key, knownSlots: async () => [...known] });
    const remove = (pattern: RegExp) => keysOf(memory, pattern).map((each) => files.delete(each));
    const replaceSlot = (slot: Buffer) => {
      remove(/keys/);
      for (const directory of ['keys', 'spare-keys'])
        files.set(`${directory}/${target.identity.id}.${hash('sha256', slot).slice(0, 16)}`, slot);
    };
    return { memory, master: target.identity.master!, openAtNode, remove, replaceSlot };
  }
  const replaced = [expect.stringContaining('was replaced')];

  it('reports a replaced slot, never authenticates it, and can write a new one', async () => {
    const { memory, openAtNode, replaceSlot } = await startWithNode();
    replaceSlot(Buffer.alloc(112));
    expect(await initTarget(contextOf(await openAtNode()))).toMatchObject({ repaired: [], warnings: replaced });
    expect(await verifyBackups([], contextOf(await openAtNode()))).toMatchObject({ ok: false, warnings: replaced });
    await (await openAtNode()).identity.changeKey(keyOf('new'));
    expect([(await openAtNode()).identity.defects, await workingKeys(memory, ['new'])]).toEqual([[], ['new']]);
  });

  it('accepts a target without MACs only with the slot that it has found first', async () => {
    const { openAtNode, remove, replaceSlot } = await startWithNode();
    remove(/macs/);
    const { acceptedSlots, defects } = (await openAtNode()).identity;
    expect([defects, (await openAtNode(acceptedSlots)).identity.defects]).toEqual([[], []]);
    replaceSlot(Buffer.alloc(112));
    expect((await openAtNode(acceptedSlots)).identity.defects).toEqual(replaced);
  });

  it('accepts the slot of a key change by 0.5.0 once the key has opened it', async () => {
    const { memory, master, openAtNode, replaceSlot } = await startWithNode();
    const { acceptedSlots } = (await openAtNode()).identity;
    replaceSlot(await master.wrap(keyOf('new')));
    expect((await open(memory, 'new')).identity.defects).toEqual([]);
    await backUp(await open(memory, 'new'), IMAGE);
    expect((await openAtNode(acceptedSlots)).identity.defects).toEqual([]);
  });

  it('takes no step of a key change for a replacement', async () => {
    const { memory, openAtNode } = await startWithNode();
    const process = new SteppedProcess(memory, async (each) =>
      (await unlock(each, 'old')).identity.changeKey(keyOf('new')),
    );
    while (!process.isDone) {
      await process.advance(1);
      expect((await openAtNode()).identity.acceptedSlots).not.toEqual([]);
    }
  });
});

describe('a new key', () => {
  const openWith = (memory: MemoryFiles, key: string) => openTarget(memory.connect(), { key: Buffer.from(key) });

  it.each(['a', 'null', '[object Object]', 'Password123!', 'ab'.repeat(40), 'abcdefghijklmnopqrstuvwxyz'])(
    'is refused without a change if it is "%s"',
    async (key) => {
      const empty = new MemoryFiles();
      await expect(initTarget(contextOf(await openWith(empty, key)))).rejects.toThrow('short or repetitive');
      expect(empty.files.size).toBe(0);
      const { files, target } = await start();
      const before = new Map(files);
      await expect(target.identity.changeKey(Buffer.from(key))).rejects.toThrow('short or repetitive');
      expect(files).toEqual(before);
    },
  );

  it.each([hash('md5', ''), hash('sha256', '', 'base64'), 'plum vivid anchor torch mango'])(
    'may be "%s"',
    async (key) => {
      expect((await initTarget(contextOf(await openWith(new MemoryFiles(), key)))).warnings).toEqual([]);
    },
  );

  it('can replace the weak one of an older target, which still opens with a warning', async () => {
    const { memory, files, target, id } = await start();
    const slot = await target.identity.master!.wrap(Buffer.from('weak'));
    for (const directory of ['keys', 'spare-keys'])
      files.set(`${directory}/${target.identity.id}.${hash('sha256', slot).slice(0, 16)}`, slot);
    const older = await openWith(memory, 'weak');
    expect((await initTarget(contextOf(older))).warnings).toEqual([expect.stringContaining('short or repetitive')]);
    await older.identity.changeKey(keyOf('new'));
    expect(await restoresAs(await open(memory, 'new'), id, IMAGE)).toBe(true);
  });
});
