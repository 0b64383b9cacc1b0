/** No change is visible while a power failure could undo it, and no change is decided on stale state. */
import { beforeEach, expect, test, vi } from 'vitest';
import { SimDisk } from '../../../chaos/sim/volume/disk.ts';
import { SimStore } from '../../../chaos/sim/volume/store.ts';
import { type Epoch, type Generation, silentLog, type VolumeId } from '../../../src/base/index.ts';
import { PageCache } from '../../../src/mapper/page-cache.ts';
import type { Decision, TableEntry } from '../../../src/mapper/table/core/types.ts';
import { OpenTable } from '../../../src/mapper/table/open-table.ts';

/** Blocks calls until the test releases the next one. */
class Gate {
  isClosed = false;
  private readonly waiting: (() => void)[] = [];

  async pass(): Promise<void> {
    if (this.isClosed) await new Promise<void>((resolve) => this.waiting.push(resolve));
  }

  async letOneGo(): Promise<void> {
    while (this.waiting.length === 0) await turns(1);
    this.waiting.shift()?.();
    await turns(20);
  }

  async open(): Promise<void> {
    this.isClosed = false;
    await this.letOneGo();
  }
}

let disk: SimDisk;
let syncs: Gate;
let reads: Gate;
let table: OpenTable;

async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await new Promise((resolve) => setImmediate(resolve));
}

async function open(number: number): Promise<OpenTable> {
  const store = new SimStore(disk, number);
  store.atOnce = 1;
  const [id, epoch] = [1 as VolumeId, number as Epoch];
  const readPage = async (...of: Parameters<SimStore['readPage']>) => {
    await reads.pass();
    return store.readPage(...of);
  };
  const opened = await OpenTable.open({
    blockStore: { readPage },
    takeover: await store.takeOver(id, epoch, false),
    volume: id,
    epoch,
    initialRoot: null,
    naming: { generation: number as Generation },
    bootId: 'boot',
    cache: new PageCache(),
    log: silentLog,
    sizes: { checkpointAfterBytes: 1 << 20, pageBytes: 600 },
  });
  const sync = opened.store.sync.bind(opened.store);
  opened.store.sync = async () => {
    await syncs.pass();
    return sync();
  };
  return opened;
}

beforeEach(async () => {
  disk = new SimDisk();
  [syncs, reads] = [new Gate(), new Gate()];
  table = await open(1);
});

const key = (name: string) => new Uint8Array(Buffer.from(name));
const put = (name: string, value: string): Promise<void> =>
  table.change([key(name)], () => ({
    put: [{ key: key(name), value: key(value), blocks: [] }],
    remove: [],
    result: undefined,
  }));
const textOf = (entry: TableEntry | null | undefined) => entry && Buffer.from(entry.value).toString();
const look = (found: readonly (TableEntry | null)[]): Decision<TableEntry | null> => ({
  put: [],
  remove: [],
  result: found[0] ?? null,
});
const everything = { from: key('a'), to: key('z'), limit: 10 };

/** The results reported so far. */
function told<Value>(asked: Promise<Value>): { value?: Value } {
  const seen: { value?: Value } = {};
  void asked.then((value) => {
    seen.value = value;
  });
  return seen;
}

test.each([
  ['is read', () => table.get(key('b')).then(textOf)],
  ['is listed', async () => textOf((await table.scan(everything)).entries[0])],
  ['decides another', async () => textOf(await table.change([key('b')], look))],
])('a change that %s is durable', async (_, ask) => {
  syncs.isClosed = true;
  void put('b', 'new');
  await turns(20);
  const answer = told(ask());
  await turns(20);
  expect(answer).toEqual({});
  await syncs.open();
  expect(answer).toEqual({ value: 'new' });
});

test('a sync does not cover changes made after it started', async () => {
  syncs.isClosed = true;
  void put('b', 'first');
  await turns(20);
  void put('c', 'second');
  await turns(20);
  await syncs.letOneGo();
  const [first, second] = [told(table.get(key('b'))), told(table.get(key('c')))];
  await turns(20);
  expect([textOf(first.value), second]).toEqual(['first', {}]);
  await syncs.open();
  expect(textOf(second.value)).toBe('second');
});

test('a scan waits for the last change to any key in its range', async () => {
  syncs.isClosed = true;
  for (const [name, value] of [
    ['b', 'old'],
    ['c', 'one'],
  ] as const)
    void put(name, value);
  await turns(20);
  void put('b', 'new');
  await turns(20);
  await syncs.letOneGo();
  const list = told(table.scan(everything));
  await turns(20);
  expect(list).toEqual({});
  await syncs.open();
  expect(list.value?.entries.map(textOf)).toEqual(['new', 'one']);
});

// Counterexample: one of two keys is looked up at once, and the other slowly. Meanwhile the first is changed and
// checkpointed.
test('a change is decided on the current entries', async () => {
  for (let number = 0; number < 100; number++) await put(`m${String(number).padStart(3, '0')}`, 'old');
  await table.checkpoint();
  table = await open(2);
  const [near, far] = ['m000', 'm099'];
  await table.get(key(near));
  reads.isClosed = true;
  const decided = table.change([key(near), key(far)], look);
  await turns(20);
  reads.isClosed = false;
  await put(near, 'new');
  await table.checkpoint();
  await reads.letOneGo();
  expect(textOf(await decided)).toBe('new');
});

test('a checkpoint starts to write its root only when the other pages are written', async () => {
  for (let number = 0; number < 100; number++) await put(`m${number}`, 'value');
  const writePage = table.store.writePage.bind(table.store);
  const othersInFlight = new Map<number, number>();
  let inFlight = 0;
  vi.spyOn(table.store, 'writePage').mockImplementation(async (generation, sequence, bytes) => {
    othersInFlight.set(sequence, inFlight++);
    await turns(1);
    await writePage(generation, sequence, bytes).finally(() => inFlight--);
  });
  const root = await table.checkpoint();
  expect(othersInFlight.size).toBeGreaterThan(1);
  expect([...othersInFlight].at(-1)).toEqual([root?.sequence, 0]);
});
