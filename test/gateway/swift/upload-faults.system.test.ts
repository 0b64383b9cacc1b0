/**
 * Fails each store call of an upload or a copy in turn, through the real Swift handler. A run without a fault records
 * the calls, so a call that the handler gains later is covered too.
 */
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { SortedTable } from '../../../chaos/fixtures/sorted-table.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, type ErrorCode, type Generation } from '../../../src/base/index.ts';
import { type NodeStore, openMemoryStore, storeCall } from '../../../src/blocker/index.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { type Request, send } from './client.ts';
import { Users } from './users.ts';
import { newWorld } from './world.ts';

const TARGET = 'demo/box/target';
const SOURCE = 'demo/box/source';
const BUDGET_BLOCKS = 2;
/** Small uploads share a generation, which is released after this time. */
const SHARED_GENERATION_MS = 60_000;

interface Fault {
  /** The index of the call that fails, or the name of all calls that fail. */
  readonly call: number | string;
  readonly code: ErrorCode;
  /** The call takes effect, and only its response is lost. */
  readonly isApplied: boolean;
}

/**
 * Records calls and fails one. Each call completes in a later turn, so a handler that does not wait for one is
 * detected.
 */
class FaultInjector {
  calls: string[] = [];
  fault: Fault | null = null;
  inFlight = 0;
  /** The calls that began while a block write was in flight, other than block reads and writes. */
  readonly overtaking: string[] = [];
  private writes = 0;

  async run<Result>(name: string, operation: () => Promise<Result>): Promise<Result> {
    const fault = this.fault?.call === this.calls.length || this.fault?.call === name ? this.fault : null;
    this.calls.push(name);
    if (this.writes > 0 && !name.startsWith('blocks.')) this.overtaking.push(name);
    const writes = Number(name === 'blocks.writeBlock');
    this.writes += writes;
    this.inFlight++;
    try {
      await nextTurn();
      if (fault === null) return await operation();
      if (fault.isApplied) await operation();
      throw new ArchipelagoError(fault.code, `injected into ${name}`);
    } finally {
      this.writes -= writes;
      this.inFlight--;
    }
  }

  /** Intercepts every method of `target` but those that `overrides` has. The intercepted ones must be asynchronous. */
  wrap<Target extends object>(label: string, target: Target, overrides: Partial<Target> = {}): Target {
    return new Proxy(target, {
      get: (_, name) => {
        const member = Reflect.get(name in overrides ? overrides : target, name);
        if (name in overrides || typeof member !== 'function') return member;
        return (...args: unknown[]) => this.run(`${label}.${String(name)}`, () => member.apply(target, args));
      },
    });
  }

  wrapStore(store: NodeStore): NodeStore {
    const immutableObject: NodeStore['immutableObject'] = (generation, index) => {
      const object = store.immutableObject(generation, index);
      const read: typeof object.read = (offset, into, waiter) => {
        this.run('blocks.read', () => storeCall((inner) => object.read(offset, into, inner))).then(
          () => waiter.storeDone(null),
          (error) => waiter.storeDone(error),
        );
        return false;
      };
      return { generation, index, read, readRanges: object.readRanges.bind(object), release: () => object.release() };
    };
    return this.wrap('blocks', store, { immutableObject });
  }
}

async function newGateway() {
  const [clock, injector] = [new ManualClock(), new FaultInjector()];
  const users = new Users(clock);
  const token = await users.add('demo:anna', 'owner');
  /**
   * The generations that the gateway has received and not released, and those that the index owner has closed all the
   * same.
   */
  const [held, closed] = [new Set<Generation>(), new Set<Generation>()];
  let last = 0;
  const names = {
    take: async () => {
      const generation = await injector.run('generations.take', async () => ++last as Generation);
      held.add(generation);
      return generation;
    },
    release: (generation: Generation) => expect(held.delete(generation), 'a generation is released once').toBe(true),
  };
  const { swift } = newWorld(clock, {
    authentication: users.authentication,
    table: injector.wrap('index', new SortedTable()),
    blockStore: injector.wrapStore(openMemoryStore()),
    names,
    isOpen: (generation) => held.has(generation) && !closed.has(generation),
    uploadBytes: BUDGET_BLOCKS * BLOCK_BYTES,
  });
  const request = (each: Request) => send(swift, each, token);

  /**
   * Counts the blocks of the memory budget that are free: each stalled chunked upload takes one before it reads a
   * second piece.
   */
  async function freeBlocks(): Promise<number> {
    const disconnect = Promise.withResolvers<void>();
    let admitted = 0;
    async function* stalled() {
      yield Buffer.from('x');
      admitted++;
      await disconnect.promise;
      throw new Error('the client has disconnected');
    }
    const headers = { ...token, 'transfer-encoding': 'chunked' };
    const probes = Array.from({ length: BUDGET_BLOCKS + 1 }, () =>
      swift.handle({ method: 'PUT', url: '/v1/AUTH_demo/box/probe', origin: '', headers, body: stalled() }),
    );
    do await nextTurn();
    while (injector.inFlight > 0);
    const count = admitted;
    disconnect.resolve();
    if (count > 0) await Promise.all(probes);
    return count;
  }

  /** The target as a client sees it: its content, its entry in the listing and the container's counters. */
  async function visibleState(): Promise<object> {
    const object = await request({ method: 'GET', path: TARGET });
    const listing = await request({ method: 'GET', path: 'demo/box?prefix=target&format=json' });
    const rows = JSON.parse(String(listing.body)) as { hash: string; bytes: number }[];
    const [count, used] = [listing.headers['x-container-object-count'], listing.headers['x-container-bytes-used']];
    return {
      md5: object.status === 404 ? null : md5(object.body),
      listed: rows.map(({ hash, bytes }) => ({ hash, bytes })),
      count,
      used,
    };
  }

  await request({ method: 'PUT', path: 'demo/box' });
  return { clock, injector, held, closed, request, freeBlocks, visibleState };
}

const md5 = (bytes: Uint8Array) => createHash('md5').update(bytes).digest('hex');
/** The length of the pattern does not divide the block size, so the blocks differ. */
const dataOf = (bytes: number) => Buffer.alloc(bytes, '0123456789abc');

interface Scenario {
  readonly request: Request;
  /** The content of the target after the request. */
  readonly content: Uint8Array;
  readonly source?: Uint8Array;
  readonly previous?: Uint8Array;
  /** The number of block writes that the content needs. */
  readonly writes: number;
}

function upload(bytes: number, headers: Request['headers'] = {}): Scenario {
  const content = dataOf(bytes);
  return {
    request: { method: 'PUT', path: TARGET, headers, body: content },
    content,
    writes: Math.ceil(bytes / BLOCK_BYTES),
  };
}

const CHUNKED = { 'transfer-encoding': 'chunked' };
const previous = Buffer.from('the previous version');
const source = dataOf(1000);
const copy = { method: 'COPY', path: SOURCE, headers: { destination: 'box/target' } };

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'an empty upload': upload(0),
  'a small upload': upload(1000),
  'a small chunked upload': upload(1000, CHUNKED),
  'a small overwrite': { ...upload(1000), previous },
  'an overwrite with an ETag': { ...upload(1000, { etag: md5(dataOf(1000)) }), previous },
  'an overwrite of three blocks': { ...upload(2 * BLOCK_BYTES + 1), previous },
  'a chunked upload of two blocks': upload(BLOCK_BYTES + 1, CHUNKED),
  'a COPY': { request: copy, source, content: source, writes: 0 },
  'an overwrite by X-Copy-From': {
    request: { method: 'PUT', path: TARGET, headers: { 'x-copy-from': 'box/source' }, body: '' },
    source,
    previous,
    content: source,
    writes: 0,
  },
  'an overwrite by a COPY of a range': {
    request: { ...copy, headers: { ...copy.headers, range: 'bytes=1-' } },
    source,
    previous,
    content: source.subarray(1),
    writes: 1,
  },
  'a COPY of a snapshot by its bytes': {
    request: { ...copy, path: 'demo/snapshots/monday' },
    content: Buffer.from('of monday'),
    writes: 1,
  },
};

/** Returns a gateway that holds no generation and has recorded no call. */
async function prepared({ source, previous }: Scenario) {
  const gateway = await newGateway();
  if (source !== undefined) await gateway.request({ method: 'PUT', path: SOURCE, body: source });
  if (previous !== undefined) await gateway.request({ method: 'PUT', path: TARGET, body: previous });
  gateway.clock.advance(SHARED_GENERATION_MS);
  gateway.injector.calls = [];
  return gateway;
}

function stateWith({ source }: Scenario, content: Uint8Array | undefined): object {
  const stored = [source, content].filter((each) => each !== undefined);
  const hash = content === undefined ? null : md5(content);
  const listed = content === undefined ? [] : [{ hash, bytes: content.byteLength }];
  return { md5: hash, listed, count: stored.length, used: stored.reduce((sum, each) => sum + each.byteLength, 0) };
}

describe.each(Object.entries(SCENARIOS))('%s', (_, scenario) => {
  it('fails cleanly at each store call, and succeeds when it is sent again', async () => {
    const [before, after] = [stateWith(scenario, scenario.previous), stateWith(scenario, scenario.content)];
    const clean = await prepared(scenario);
    expect((await clean.request(scenario.request)).status).toBe(201);
    const { calls } = clean.injector;
    expect(calls.filter((name) => name === 'blocks.writeBlock')).toHaveLength(scenario.writes);
    expect([calls.at(-1), clean.injector.overtaking], 'the commit follows the last block write').toEqual([
      'index.change',
      [],
    ]);

    for (const [call, name] of calls.entries()) {
      const isCommit = call === calls.length - 1;
      const faults: [Fault, number][] = [[{ call, code: 'unavailable', isApplied: false }, 503]];
      if (isCommit || name === 'blocks.writeBlock') faults.push([{ call, code: 'timeout', isApplied: true }, 503]);
      if (name === 'blocks.writeBlock' && scenario.writes === 1)
        faults.push([{ call, code: 'no-space', isApplied: false }, 507]);
      for (const [fault, status] of faults) {
        const label = `${name}: ${JSON.stringify(fault)}`;
        const { clock, injector, held, request, freeBlocks, visibleState } = await prepared(scenario);
        injector.fault = fault;
        const response = await request(scenario.request);
        expect([response.status, response.headers['etag']], label).toEqual([status, undefined]);
        // Only a commit whose response was lost may have taken effect, and then the whole object is there.
        expect(await visibleState(), label).toEqual(isCommit && fault.isApplied ? after : before);
        expect(await freeBlocks(), label).toBe(BUDGET_BLOCKS);
        expect((await request(scenario.request)).status, label).toBe(201);
        expect(await visibleState(), label).toEqual(after);
        clock.advance(SHARED_GENERATION_MS);
        expect([...held], label).toEqual([]);
      }
    }
  });

  it('is refused with 503 when its generation was closed before the commit, and succeeds with a new one', async () => {
    const { clock, injector, held, closed, request, visibleState } = await prepared(scenario);
    const response = request(scenario.request);
    while (!injector.calls.includes('index.change')) await nextTurn();
    for (const generation of held) closed.add(generation);
    expect(await response).toMatchObject({ status: 503, headers: { 'retry-after': 1 } });
    expect(await visibleState()).toEqual(stateWith(scenario, scenario.previous));
    expect((await request(scenario.request)).status).toBe(201);
    clock.advance(SHARED_GENERATION_MS);
    expect([...held]).toEqual([]);
  });
});

it('uploads that hold the whole memory budget all fail when their block writes fail', async () => {
  const { injector, request, freeBlocks } = await newGateway();
  injector.fault = { call: 'blocks.writeBlock', code: 'no-space', isApplied: false };
  const statuses: number[] = [];
  for (let count = 0; count < BUDGET_BLOCKS; count++)
    void request(upload(BLOCK_BYTES + 1).request).then(({ status }) => statuses.push(status));
  do await nextTurn();
  while (injector.inFlight > 0);
  expect(statuses).toEqual(Array(BUDGET_BLOCKS).fill(507));
  expect(await freeBlocks()).toBe(BUDGET_BLOCKS);
});
