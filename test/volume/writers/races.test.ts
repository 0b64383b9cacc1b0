/** Scripted races of the one-writer rule. The `writers` scenario of the simulator searches for others. */
import { beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { wrap } from '../../../chaos/sim/ownership/bugs/bug.ts';
import { BLOCK_BYTES } from '../../../chaos/sim/ownership/cluster.ts';
import { flush, read, write } from '../../../chaos/sim/ownership/io.ts';
import { pause } from '../../../src/base/index.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import type { StoredClient } from '../../../src/services/nbd-clients/client-file.ts';
import { ClientTable } from '../../../src/services/nbd-clients/client-table.ts';
import { attach, cluster, startCluster, volumeAt, volumeId } from '../ownership-support.ts';

const tables = new Map<string, ClientTable>();
const stored = new Map<string, readonly StoredClient[]>();
const clock = new ManualClock();
let lastId = 0;
let saveMs = 0;

function startTable(node: string): ClientTable {
  const table: ClientTable = new ClientTable({
    storage: {
      read: () => structuredClone(stored.get(node) ?? []),
      write: async (clients) => {
        const copy = structuredClone(clients);
        if (saveMs > 0) await pause(cluster.host.clock, saveMs);
        if (tables.get(node) === table) stored.set(node, copy);
      },
    },
    processes: { exists: () => false, startOf: () => null, reconnectsByItself: () => false },
    recordOf: (id) => cluster.registry.byId(id),
    newId: () => ++lastId,
    onRefused: () => undefined,
    clock,
  });
  table.begin();
  tables.set(node, table);
  return table;
}

/** Connects a guest over TCP. */
async function connect(node: string, host: number) {
  const device = await attach(node);
  const connection = tables.get(node)!.connect(volumeId(), {
    peer: { address: `10.0.0.${host}:${1024 + ++lastId}`, isLocal: false, pid: null },
    certificate: null,
    exportName: 'v',
    isReadOnly: false,
    isResumed: false,
  });
  await cluster.until(device.identify!(connection));
  let hasEnded = false;
  wrap(device, 'submit', (submit) => (io) => submit(Object.assign(io, { isAbandoned: () => hasEnded })));
  const end = (isVoluntary: boolean) => {
    hasEnded = true;
    connection.depart({ isVoluntary, hasWritten: false });
  };
  return {
    start: () => read(device, 0),
    read: () => read(device, BLOCK_BYTES),
    write: (value: number, block = 1) => write(device, block * BLOCK_BYTES, value),
    flush: () => flush(device),
    crash: () => end(true),
    loseConnection: () => end(false),
  };
}

const setManyWriters = (manyWriters: boolean) => cluster.apply({ type: 'setWriters', id: volumeId(), manyWriters });
const REFUSED = { code: 'read-only' };

beforeEach(async () => {
  stored.clear();
  saveMs = 0;
  const contextOf = (node: string) => ({ level: () => LATEST_LEVEL, clients: startTable(node) });
  startCluster(['a', 'b', 'c'], { fence: 'guard', isExact: true, contextOf });
  // Large enough for reads to count.
  const { id } = cluster.create('v', 2048);
  await cluster.until(cluster.node('a').volumes.own(id));
});

describe('the successor of a crashed guest', () => {
  it('is not displaced by a claim that was waiting for the owner', async () => {
    const crashed = await connect('b', 1);
    wrap(volumeAt('b'), 'askGate', (askGate) => (request, ...rest) => {
      if (request.action === 'claim') cluster.cut('a', 'b');
      return askGate(request, ...rest);
    });
    const abandoned = Promise.allSettled([crashed.write(1)]);
    await cluster.turns(50, 50);
    crashed.crash();
    const successor = await connect('c', 2);
    await cluster.until(successor.read());
    cluster.restore('a', 'b');
    await cluster.until(abandoned);
    await cluster.until(successor.write(2));
  });

  it("does not inherit that guest's ticket if the node restarts after its first read", async () => {
    const crashed = await connect('b', 1);
    await cluster.until(crashed.read());
    crashed.loseConnection();
    const other = await connect('a', 2);
    await cluster.until(other.write(2));
    other.crash();
    clock.advance(100);
    saveMs = 200;
    await cluster.until((await connect('b', 1)).start());
    cluster.kill('b');
    cluster.startNode('b');
    await cluster.until((await connect('b', 1)).write(3));
  });

  it('gets a valid ticket while a forwarded write of that guest waits for free space', async () => {
    const crashed = await connect('b', 1);
    wrap(volumeAt('a'), 'handOver', () => () => Promise.reject(new Error('stays')));
    await cluster.until(crashed.write(1));
    cluster.disk.isFull = true;
    void Promise.allSettled([crashed.write(1, 2)]);
    await cluster.turns(50, 50);
    crashed.crash();
    const successor = await connect('a', 2);
    const reading = successor.read();
    await cluster.turns(200, 11_000);
    expect(await cluster.until(reading)).toBe(1);
    cluster.disk.isFull = false;
    await cluster.until(successor.write(2));
  });
});

describe('an outdated guest', () => {
  it.each(['a broken connection', 'a restart of its node'])(
    'stays outdated if it has only flushed before %s',
    async (cause) => {
      const first = await connect('b', 1);
      await cluster.until(first.read());
      first.loseConnection();
      const other = await connect('a', 2);
      await cluster.until(other.write(2));
      other.crash();
      const second = await connect('b', 1);
      await cluster.until(second.flush());
      clock.advance(100);
      await cluster.turns();
      if (cause === 'a broken connection') second.loseConnection();
      else {
        cluster.kill('b');
        cluster.startNode('b');
      }
      const third = await connect('b', 1);
      await expect(cluster.until(third.write(1))).rejects.toMatchObject(REFUSED);
    },
  );

  it('gets no new ticket at a node that has missed the end of sharing', async () => {
    const outdated = await connect('b', 1);
    await cluster.until(outdated.read());
    setManyWriters(true);
    cluster.node('b').behind = [];
    setManyWriters(false);
    const writer = await connect('a', 2);
    await cluster.until(writer.write(2));
    await expect(cluster.until(outdated.write(1))).rejects.toMatchObject(REFUSED);
    await cluster.until(writer.write(3));
  });
});

it('a tool that a busy guest has marked by chance does not displace it', async () => {
  const guest = await connect('a', 1);
  await cluster.until(guest.write(1));
  const tool = await connect('b', 2);
  await cluster.until(guest.flush());
  await cluster.turns(10, 5000);
  const outcome = Promise.allSettled([tool.write(2)]);
  await cluster.turns(100, 200);
  await cluster.until(guest.write(3));
  expect(await cluster.until(outcome)).toMatchObject([{ reason: REFUSED }]);
});
