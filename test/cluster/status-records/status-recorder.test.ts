/**
 * Nodes that start from an older copy of their directory, or from two copies, with real directories and logs and a
 * shared store.
 */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, Prng, silentLog } from '../../../src/base/index.ts';
import { type NodeStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { startFile } from '../../../src/cluster/status-records/start-file.ts';
import {
  decodeStatusRecord,
  encodeStatusRecord,
  type StatusRecord,
  statusRecordStore,
} from '../../../src/cluster/status-records/status-record.ts';
import { StatusRecorder } from '../../../src/cluster/status-records/status-recorder.ts';
import { RaftNode } from '../../../src/raft/index.ts';
import { Registers } from '../../raft/support/register.ts';

interface Running {
  readonly raft: RaftNode;
  readonly notes: StatusRecorder;
  readonly replaced: ArchipelagoError[];
  /** Simulates a crash: the status record is not updated. */
  kill(): Promise<void>;
}

let root: string;
let store: NodeStore;
let clock: ManualClock;
let lastRun = 0;
const ended: (() => Promise<void>)[] = [];

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'notes-'));
  store = openMemoryStore();
  clock = new ManualClock();
});

afterEach(async () => {
  for (const end of ended.splice(0)) await end();
  rmSync(root, { recursive: true });
});

/** Advances simulated time, and runs the work that it triggers, until the promise settles. */
async function pass<Value>(promise: Promise<Value>): Promise<Value> {
  let settled = false;
  const noted = promise.finally(() => {
    settled = true;
  });
  noted.catch(() => undefined); // The caller handles the rejection.
  while (!settled) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(10);
  }
  return noted;
}

const note = async () => decodeStatusRecord((await store.readStatusRecord('n1')) as Uint8Array, 'n1');

async function start(directory: string): Promise<Running> {
  const admission = Promise.withResolvers<void>();
  const path = join(root, directory);
  const raft = await RaftNode.open({
    id: 'n1',
    directory: path,
    bootstrap: ['n1'],
    stateMachine: new Registers(),
    transport: { send: () => undefined },
    clock,
    log: silentLog,
    random: new Prng(1),
    admission: admission.promise,
    fatal: (error) => {
      throw error;
    },
  });
  const replaced: ArchipelagoError[] = [];
  const notes = new StatusRecorder({
    node: 'n1',
    record: startFile(path),
    raft: () => raft,
    clock,
    log: silentLog,
    drawRun: () => (++lastRun).toString(16).padStart(16, '0'),
    onReplaced: (error) => replaced.push(error),
  });
  let reachable = true;
  const through = <Value>(value: Promise<Value>) => (reachable ? value : new Promise<Value>(() => undefined));
  const kill = () => {
    reachable = false;
    return raft.stop();
  };
  ended.push(kill);
  const own = statusRecordStore(store, 'n1');
  await pass(
    notes.use({
      read: () => through(own.read()),
      write: (each) => through(own.write(each)),
      incarnation: () => through(own.incarnation()),
    }),
  ).catch(async (error: unknown) => {
    await kill();
    throw error;
  });
  admission.resolve();
  return { raft, notes, replaced, kill };
}

/** Simulated time does not wait for the disk, so the proposal must not time out. */
const append = ({ raft }: Running, text: string) =>
  pass(raft.propose(Registers.command({ key: 'k', append: text }), { timeoutMs: 1e9 }));
const copy = (from: string, to: string) => cpSync(join(root, from), join(root, to), { recursive: true });
const putBack = (from: string, to: string) => {
  rmSync(join(root, to), { recursive: true });
  renameSync(join(root, from), join(root, to));
};
/** Wait until the node has updated its status record. */
const noted = async ({ raft }: Running) => {
  const { commitIndex } = raft.status();
  while ((await note()).index < commitIndex) await pass(new Promise<void>((resolve) => clock.setTimer(100, resolve)));
};

describe('a node', () => {
  it('counts its starts and records its Raft position', async () => {
    for (let starts = 1; starts <= 3; starts++) {
      const node = await start('n1');
      await append(node, 'x');
      await noted(node);
      expect(await note()).toMatchObject({
        starts,
        term: node.raft.status().term,
        index: node.raft.status().commitIndex,
        stopped: false,
      });
      await node.kill();
    }
  });

  it('is refused on every attempt from a copy that predates its last start', async () => {
    await (await start('n1')).kill();
    copy('n1', 'backup');
    await (await start('n1')).kill();
    putBack('backup', 'n1');
    for (let attempt = 0; attempt < 5; attempt++)
      await expect(start('n1')).rejects.toMatchObject({
        code: 'corrupt',
        message: expect.stringMatching(/start count is 1.*recorded 2/),
      });
  });

  it('is refused from a copy of the same start that lacks acknowledged entries', async () => {
    const node = await start('n1');
    await append(node, 'x');
    copy('n1', 'backup');
    await append(node, 'y');
    await noted(node);
    await node.kill();
    putBack('backup', 'n1');
    await expect(start('n1')).rejects.toMatchObject({
      code: 'corrupt',
      message: expect.stringMatching(/it lacks entry/),
    });
  });

  it('starts from a copy that lacks nothing', async () => {
    const node = await start('n1');
    await append(node, 'x');
    await node.kill();
    copy('n1', 'backup');
    putBack('backup', 'n1');
    expect((await (await start('n1')).raft.durablePlace())?.index).toBeGreaterThan(0);
  });

  it('is refused from a copy while it runs elsewhere, and the original keeps running', async () => {
    const node = await start('n1');
    copy('n1', 'copy');
    await expect(start('copy')).rejects.toMatchObject({ code: 'in-use' });
    await append(node, 'x');
    await noted(node);
    expect(node.replaced).toEqual([]);
  });

  it('exits if a later start from a copy has replaced it', async () => {
    const node = await start('n1');
    const { starts, ...rest } = await note();
    await store.writeStatusRecord('n1', encodeStatusRecord({ ...rest, starts: starts + 1, run: 'f'.repeat(16) }));
    await pass(new Promise<void>((resolve) => clock.setTimer(5_000, resolve)));
    expect(node.replaced[0]).toMatchObject({ code: 'in-use' });
  });

  it('overwrites a delayed write from an earlier start', async () => {
    const first = await start('n1');
    const late = await note();
    await first.kill();
    const node = await start('n1');
    await store.writeStatusRecord('n1', encodeStatusRecord(late));
    await pass(new Promise<void>((resolve) => clock.setTimer(5_000, resolve)));
    expect(await note()).toMatchObject({ starts: 2 });
    expect(node.replaced).toEqual([]);
  });

  it('skips the check for another running copy after a clean stop', async () => {
    const node = await start('n1');
    await node.raft.stop();
    await pass(node.notes.end());
    copy('n1', 'moved');
    const beforeMs = clock.nowMs();
    await start('moved');
    expect(clock.nowMs() - beforeMs).toBeLessThan(1_000);
  });

  it('refuses to start, or exits, once the cluster was recovered without it', async () => {
    const node = await start('n1');
    await store.beginIncarnation(1);
    await pass(new Promise<void>((resolve) => clock.setTimer(5_000, resolve)));
    expect(node.replaced[0]).toMatchObject({ code: 'removed' });
    await node.kill();
    await expect(start('n1')).rejects.toMatchObject({
      code: 'removed',
      message: expect.stringMatching(/recovered without node n1/),
    });
    await store.beginIncarnation(0);
    await start('n1');
  });

  it('joins the incarnation that the store has at its first start', async () => {
    await store.beginIncarnation(2);
    await (await start('n1')).kill();
    await (await start('n1')).kill();
    await store.beginIncarnation(1);
    await expect(start('n1')).rejects.toMatchObject({
      code: 'corrupt',
      message: expect.stringMatching(/the store is an earlier copy/),
    });
  });
});

describe('the check of the store', () => {
  const EARLIER = { code: 'corrupt', message: expect.stringMatching(/^the store is an earlier copy/) };
  const markPath = () => join(root, 'n1/store-mark');
  const wait = (ms: number) => pass(new Promise<void>((resolve) => clock.setTimer(ms, resolve)));
  const putRecord = (record: StatusRecord) => store.writeStatusRecord('n1', encodeStatusRecord(record));
  /** Waits for that many updates, and until the mark of the last one is on the disk. */
  async function updates(count: number): Promise<void> {
    const wanted = (await note()).writes + count;
    const { storeMark } = startFile(join(root, 'n1'));
    while ((storeMark!.read()?.minWrites ?? 0) < wanted - 1) await wait(100);
    await new Promise((resolve) => setImmediate(resolve));
  }
  async function stop(node: Running): Promise<void> {
    await node.raft.stop();
    await pass(node.notes.end());
  }

  it('refuses an earlier copy on every attempt, until the latest store is back', async () => {
    const node = await start('n1');
    const early = await note();
    await updates(2);
    await node.kill();
    const latest = await note();
    await putRecord(early);
    for (let attempt = 0; attempt < 3; attempt++) await expect(start('n1')).rejects.toMatchObject(EARLIER);
    await putRecord(latest);
    await start('n1');
  });

  it('refuses every copy from before a clean stop, also of an earlier start', async () => {
    await stop(await start('n1'));
    const copies = [await note()];
    const node = await start('n1');
    copies.push(await note());
    await stop(node);
    for (const early of copies) {
      await putRecord(early);
      await expect(start('n1')).rejects.toMatchObject(EARLIER);
    }
  });

  it('stops a running node, which leaves the record as it is', async () => {
    const node = await start('n1');
    const early = await note();
    await updates(2);
    await putRecord(early);
    await wait(5_000);
    expect(node.replaced[0]).toMatchObject(EARLIER);
    expect(await note()).toEqual(early);
  });

  it('accepts the previous record, which replaces a damaged one', async () => {
    const write = store.writeStatusRecord.bind(store);
    const written: Uint8Array[] = [];
    store.writeStatusRecord = (name, bytes) => write(name, written[written.push(bytes) - 1]!);
    const node = await start('n1');
    await updates(3);
    await node.kill();
    await write('n1', written.at(-2)!);
    await start('n1');
  });

  it.each(['a full store', 'a write that arrives late'])('accepts %s', async (fault) => {
    const node = await start('n1');
    const write = store.writeStatusRecord.bind(store);
    const failed: Uint8Array[] = [];
    store.writeStatusRecord = async (_, bytes) => {
      failed.push(bytes);
      throw new ArchipelagoError('no-space', 'the store is full');
    };
    while (failed.length < 40) await wait(2_000);
    if (fault === 'a write that arrives late') {
      store.writeStatusRecord = write;
      await updates(45);
      await write('n1', failed.at(-1)!);
    }
    await node.kill();
    store.writeStatusRecord = write;
    await start('n1');
    expect(node.replaced).toEqual([]);
  });

  it('accepts a write of the previous start that arrives late', async () => {
    await (await start('n1')).kill();
    const last = await note();
    const node = await start('n1');
    await updates(3);
    await node.kill();
    await putRecord({ ...last, writes: last.writes + 1 });
    await start('n1');
  });

  it('ignores the mark after a recovery, or a start of a version that does not keep it', async () => {
    const node = await start('n1');
    const early = await note();
    await updates(4);
    await stop(node);
    const later = { starts: 2, run: 'e'.repeat(16) };
    await startFile(join(root, 'n1')).write({ ...later, incarnation: 0 });
    await putRecord({ ...early, ...later, writes: early.writes + 1 });
    await start('n1');
  });

  it.each<[string, () => void]>([
    ['torn', () => writeFileSync(markPath(), readFileSync(markPath(), 'utf8').replace('"minWrites":', '$&9'))],
    ['empty', () => writeFileSync(markPath(), '')],
    ['missing', () => rmSync(markPath())],
  ])('starts with a mark that is %s', async (_, damage) => {
    await stop(await start('n1'));
    damage();
    await start('n1');
  });

  it('keeps updating the record while the mark cannot be written', async () => {
    const node = await start('n1');
    await updates(2);
    rmSync(markPath());
    mkdirSync(markPath());
    const { writes } = await note();
    await wait(7_000);
    expect((await note()).writes).toBeGreaterThanOrEqual(writes + 3);
    expect(node.notes.storeError).toBeNull();
  });
});

it('records a start on its disk before the store has it, so that a crash does not look like a rollback', async () => {
  const localStarts: (number | undefined)[] = [];
  const write = store.writeStatusRecord.bind(store);
  store.writeStatusRecord = async (...parameters) => {
    localStarts.push((await startFile(join(root, 'n1')).read())?.starts);
    return write(...parameters);
  };
  await start('n1');
  expect(localStarts[0]).toBe(1);
});
