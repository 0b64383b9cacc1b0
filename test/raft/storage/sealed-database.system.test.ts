/** The change from a plain Raft log to a sealed one: beside writes and readers, and with a crash at each step. */
import { hash } from 'node:crypto';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import { cipherOf } from '../../../src/crypto/sealed-file.ts';
import { configurationOf, LevelStorage, type LogIndex, type Term } from '../../../src/raft/index.ts';
import { openLevelFiles } from '../../../src/raft/storage/level-files.ts';

const CIPHER = cipherOf(new MasterKey());
const MEMBERS = configurationOf(['a']);
/** Their state needs several batches of the conversion. */
const WRITES = 40;
const VALUE_BYTES = 10_000;

let root: string;
let directory: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'sealed-log-'));
  directory = join(root, 'a');
});

afterEach(() => rmSync(root, { recursive: true }));

/** LevelDB compresses its files, but these bytes have no repetition. */
const secretOf = (index: number) => hash('sha256', `secret ${index}`, 'buffer');
const fillerOf = (index: number) =>
  hash('shake256', `${index}`, { outputEncoding: 'buffer', outputLength: VALUE_BYTES });
const placeOf = (index: number) => ({ index: index as LogIndex, term: 1 as Term, configuration: MEMBERS });

/** `onStep` runs after each write and each compaction. */
function open(path = directory, onStep: () => void = () => {}, unlock = async () => CIPHER): Promise<LevelStorage> {
  const openFiles = async () => {
    const files = await openLevelFiles(path);
    const { database, compact } = files;
    const createBatch = database.batch.bind(database);
    database.batch = () => {
      const batch = createBatch();
      const write = batch.write.bind(batch);
      return Object.assign(batch, { write: (options: { sync: true }) => write(options).then(onStep) });
    };
    return { ...files, compact: () => compact!().then(onStep) };
  };
  return LevelStorage.open({ id: 'a', directory: path, bootstrap: ['a'], log: silentLog, openFiles, unlock });
}

/** Each write also replaces one value, deletes another, and compacts the log, so that the files get dead values. */
function write(storage: LevelStorage, index: number): Promise<void> {
  const data = Buffer.concat([secretOf(index), fillerOf(index)]);
  const session = { clientId: 'a', session: 1, sequence: index, acknowledged: 0 };
  const changes = { [`key ${index}`]: data, newest: data, [`short ${index}`]: data, [`short ${index - 1}`]: null };
  return storage.write({
    hardState: { term: 1 as Term, votedFor: 'a' },
    entries: [{ index: index as LogIndex, term: 1 as Term, kind: 'command', data, ...session }],
    applied: { at: placeOf(index), changes: new Map(Object.entries(changes)) },
    compactTo: index > 5 ? placeOf(index - 5) : null,
  });
}

async function fill(path = directory, count = WRITES, onStep?: () => void): Promise<LevelStorage> {
  const storage = await open(path, onStep);
  await storage.readState();
  for (let index = 1; index <= count; index++) await write(storage, index);
  return storage;
}

async function contentOf(path: string) {
  const storage = await open(path);
  const state = await storage.readState().finally(() => storage.close());
  const { entries, ...initial } = storage.initial;
  const digest = (bytes: Uint8Array) => hash('sha256', bytes);
  return {
    initial,
    entries: entries.map(({ data, ...entry }) => ({ ...entry, data: digest(data) })),
    state: state.map(({ key, value }) => [key, digest(value)]),
  };
}

function countSecrets(path: string, writes = WRITES): number {
  const files = Buffer.concat(readdirSync(join(path, 'log')).map((name) => readFileSync(join(path, 'log', name))));
  return Array.from({ length: writes }, (_, before) => secretOf(before + 1)).filter((each) => files.includes(each))
    .length;
}

it('stays plain until it is sealed, so that the previous version can read it', async () => {
  await (await fill()).close();
  const unlock = vi.fn(async () => CIPHER);
  await (await open(directory, undefined, unlock)).close();
  expect(unlock).not.toHaveBeenCalled();
  await (await LevelStorage.open({ id: 'a', directory, bootstrap: [], log: silentLog })).close();
  expect(countSecrets(directory)).toBe(WRITES);
});

it('keeps its content after a crash at each step, and the next attempt leaves no plaintext', async () => {
  const copies: string[] = [];
  let isSealing = false;
  const storage = await fill(directory, WRITES, () => {
    if (!isSealing) return;
    copies.push(join(root, `crash ${copies.length}`));
    cpSync(directory, copies.at(-1)!, { recursive: true });
  });
  cpSync(directory, join(root, 'plain'), { recursive: true });
  const expected = await contentOf(join(root, 'plain'));
  isSealing = true;
  await storage.seal(CIPHER);
  expect(countSecrets(directory)).toBe(0);
  await storage.close();
  expect(copies.length).toBeGreaterThanOrEqual(10);
  for (const copy of copies) {
    expect(await contentOf(copy), copy).toEqual(expected);
    const restarted = await open(copy);
    await restarted.seal(CIPHER);
    await restarted.close();
    expect([await contentOf(copy), countSecrets(copy)], copy).toEqual([expected, 0]);
  }
});

it('loses no write that is concurrent with the conversion', async () => {
  const total = WRITES + 20;
  await (await fill(join(root, 'plain'), total)).close();
  const storage = await fill();
  const first = write(storage, WRITES + 1);
  const sealing = storage.seal(CIPHER);
  await first;
  for (let index = WRITES + 2; index <= total; index++) await write(storage, index);
  await sealing;
  await storage.close();
  expect(countSecrets(directory, total)).toBe(0);
  expect(await contentOf(directory)).toEqual(await contentOf(join(root, 'plain')));
});

it('serves a snapshot that began before the conversion, and erases its plaintext afterwards', async () => {
  const storage = await fill();
  const [state, view] = [await storage.readState(), await storage.view()];
  const sealing = storage.seal(CIPHER);
  for (let index = WRITES + 1; index <= WRITES + 20; index++) await write(storage, index);
  expect(
    Buffer.concat((await view.read(null, Infinity)).entries.map(({ value }) => value)).equals(
      Buffer.concat(state.map(({ value }) => value)),
    ),
  ).toBe(true);
  await view.close();
  await sealing;
  expect(countSecrets(directory)).toBe(0);
  await storage.close();
});

it('can be closed while the conversion waits for a reader', async () => {
  const storage = await fill(directory, 2);
  await storage.view();
  const sealing = storage.seal(CIPHER);
  await write(storage, 3);
  await Promise.all([storage.close(), sealing]);
  expect((await contentOf(directory)).entries).toHaveLength(3);
});

it('seals a received snapshot', async () => {
  const storage = await fill(directory, 0);
  await storage.seal(CIPHER);
  const staging = await storage.stage();
  await staging.add([{ key: 'key', value: secretOf(1) }]);
  await storage.install(staging, placeOf(9), { term: 1 as Term, votedFor: null });
  await storage.close();
  expect([countSecrets(directory), (await contentOf(directory)).state]).toEqual([
    0,
    [['key', hash('sha256', secretOf(1))]],
  ]);
});

it('takes neither another key nor an older program for damage, but detects damage', async () => {
  const storage = await fill(directory, 2);
  await storage.seal(CIPHER);
  await storage.close();
  const withOtherKey = open(directory, undefined, async () => cipherOf(new MasterKey()));
  await expect(withOtherKey).rejects.toMatchObject({
    code: 'conflict',
    message: expect.stringContaining('another store'),
  });
  const withoutKey = LevelStorage.open({ id: 'a', directory, bootstrap: [], log: silentLog });
  await expect(withoutKey).rejects.toMatchObject({ code: 'unsupported-version' });
  expect((await contentOf(directory)).entries).toHaveLength(2);

  const database = new Level<string, Uint8Array>(join(directory, 'log'), { valueEncoding: 'view' });
  const [[key, record]] = (await database.iterator({ gt: 'e/', limit: 1 }).all()) as [[string, Uint8Array]];
  await database.put(key, record.with(100, record[100]! ^ 1));
  await database.close();
  await expect(open()).rejects.toMatchObject({ code: 'corrupt' });
});
