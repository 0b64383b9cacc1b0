/** Only a client's first write moves a volume automatically. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { BLOCK_BYTES, Cluster } from '../../../chaos/sim/ownership/cluster.ts';
import { flush, read, write } from '../../../chaos/sim/ownership/io.ts';
import { nextTurn } from '../../../chaos/sim/turns.ts';
import type { Epoch } from '../../../src/base/index.ts';
import type { Device } from '../../../src/volume/device.ts';
import { MIN_STAY_MS, WritingClients } from '../../../src/volume/ownership/first-writes.ts';

let cluster: Cluster;

beforeEach(async () => {
  cluster = new Cluster(['a', 'b', 'c']);
  const { id } = cluster.create('v', 8);
  await cluster.until(cluster.node('a').volumes.own(id));
});

afterEach(() => {
  expect(cluster.internalErrors).toEqual([]);
});

const volumeId = () => cluster.record('v').id;
const owner = () => cluster.record('v').owner?.node;
const attach = (node: string) => cluster.until(cluster.node(node).volumes.attach('v'));
/** Allows time for any pending move. */
const pass = (ms = 3 * MIN_STAY_MS) => cluster.turns(200, ms);
const migrate = (from: string, to: string) =>
  cluster.until(cluster.node(from).volumes.handOver(volumeId(), cluster.node(to)));
const hold = (type: 'open' | 'lock', node: string) => {
  const { livenessEpoch } = cluster.node(node);
  if (type === 'lock') cluster.apply({ type, id: volumeId(), node, livenessEpoch });
  else cluster.apply({ type, id: volumeId(), node, livenessEpoch, shared: false });
};
const store = (device: Device, value: number) => cluster.until(write(device, 0, value));

test("a client's first write moves the volume to its node once the owner has had it for a second", async () => {
  const b = await attach('b');
  await store(b, 1);
  expect(owner()).toBe('a');
  await pass(MIN_STAY_MS / 2);
  expect(owner()).toBe('a');
  await pass(MIN_STAY_MS);
  expect(owner()).toBe('b');
  expect(await cluster.until(read(b, 0))).toBe(1);
  // The move is immediate if the owner has had the volume long enough.
  await pass();
  await b.close();
  const c = await attach('c');
  await store(c, 2);
  await pass(MIN_STAY_MS / 10);
  expect(owner()).toBe('c');
});

test('reads and flushes do not move the volume', async () => {
  const b = await attach('b');
  await pass();
  await cluster.until(read(b, 0));
  await cluster.until(flush(b));
  await pass();
  expect(owner()).toBe('a');
});

test('a writer on the owner keeps the volume there, and later writes of others never move it', async () => {
  const [a, b] = [await attach('a'), await attach('b')];
  await pass();
  await store(a, 1);
  await store(b, 2);
  await pass();
  expect(owner()).toBe('a');
  await a.close();
  await store(b, 3);
  await pass();
  expect(owner()).toBe('a');
  // A client that only reads does not keep it.
  const reader = await attach('a');
  await cluster.until(read(reader, 0));
  await b.close();
  await store(await attach('b'), 4);
  await pass();
  expect(owner()).toBe('b');
});

test('a migrated volume stays until a client attaches again', async () => {
  const [early, late] = [await attach('b'), await attach('b')];
  await store(early, 1);
  await pass();
  expect(owner()).toBe('b');
  await migrate('b', 'a');
  await pass();
  await store(early, 2);
  await store(late, 3);
  await pass();
  expect(owner()).toBe('a');
  await store(await attach('b'), 4);
  await pass();
  expect(owner()).toBe('b');
});

test('a migration to the current owner cancels the pending move of a first write', async () => {
  const b = await attach('b');
  await store(b, 1);
  expect(await migrate('a', 'a')).toMatchObject({ pauseMs: 0 });
  await pass();
  expect(owner()).toBe('a');
});

test('an earlier migration wins over a first write', async () => {
  const b = await attach('b');
  await pass();
  const held: (() => void)[] = [];
  cluster.node('a').heldProposals = held;
  const moved = cluster.node('a').volumes.handOver(volumeId(), cluster.node('c'));
  const written = write(b, 0, 1);
  await cluster.turns(50);
  cluster.node('a').heldProposals = null;
  for (const commit of held) commit();
  await cluster.until(moved);
  await cluster.until(written);
  await pass();
  expect(owner()).toBe('c');
});

test('a queued handover does not reacquire a volume that was released meanwhile', async () => {
  const b = await attach('b');
  await store(b, 1);
  const { volumes } = cluster.node('a');
  const held: (() => void)[] = [];
  cluster.node('a').heldProposals = held;
  const snapshot = volumes.snapshot(volumeId(), 's', 'v');
  await cluster.turns(50);
  const released = volumes.release(volumeId());
  await pass(2 * MIN_STAY_MS);
  cluster.node('b').behind = [];
  cluster.node('a').heldProposals = null;
  for (const commit of held) commit();
  await cluster.until(Promise.all([snapshot, released]));
  await pass();
  expect(cluster.record('v').owner).toBe(null);
  for (const see of cluster.node('b').behind?.splice(0) ?? []) see();
  cluster.node('b').behind = null;
  await store(b, 2);
  expect(owner()).toBe('b');
});

test('new writers on two alternating nodes move the volume at most once per second', async () => {
  const { epoch } = cluster.record('v');
  const startedMs = cluster.host.clock.nowMs();
  for (let round = 0; round < 60; round++) {
    const device = await attach(round % 2 === 0 ? 'b' : 'c');
    await store(device, 1 + round);
    await pass(100);
    await device.close();
  }
  const seconds = (cluster.host.clock.nowMs() - startedMs) / 1000;
  const moves = cluster.record('v').epoch - epoch;
  expect(moves).toBeGreaterThan(2);
  expect(moves).toBeLessThanOrEqual(seconds * (1000 / MIN_STAY_MS));
});

test('two clients that write alternately move the volume once', async () => {
  const { epoch } = cluster.record('v');
  const devices = [await attach('b'), await attach('c')];
  for (let round = 0; round < 40; round++) {
    await store(devices[round % 2] as Device, 1 + round);
    await pass(200);
  }
  expect(cluster.record('v').epoch).toBe(epoch + 1);
  expect(owner()).toBe('b');
});

test('a writer that detaches within the second, or may not write, does not get the volume', async () => {
  const gone = await attach('b');
  await store(gone, 1);
  await gone.close();
  await pass();
  expect(owner()).toBe('a');
  // A rejected write does not count as a first write.
  const b = await attach('b');
  hold('open', 'a');
  await expect(store(b, 2)).rejects.toMatchObject({ code: 'read-only' });
  await pass();
  cluster.apply({ type: 'close', id: volumeId(), node: 'a' });
  await pass();
  expect(owner()).toBe('a');
  await store(b, 3);
  await pass(MIN_STAY_MS / 10);
  expect(owner()).toBe('b');
  await b.close();
  // Opened on another node while the move waits for the minimum stay.
  const c = await attach('c');
  await store(c, 4);
  hold('open', 'b');
  await pass();
  expect(owner()).toBe('b');
  // The holder of a lock gets the volume like any other writer.
  cluster.apply({ type: 'close', id: volumeId(), node: 'b' });
  const again = await attach('c');
  hold('lock', 'c');
  await store(again, 5);
  await pass();
  expect(owner()).toBe('c');
});

test('a first write is reported to the next owner if the owner dies before receiving it', async () => {
  await pass();
  const b = await attach('b');
  cluster.link('b', 'a').slow = [];
  const written = write(b, BLOCK_BYTES, 1);
  await cluster.turns(10);
  // Node c takes the volume over, because it is faster.
  cluster.node('b').behind = [];
  cluster.kill('a');
  cluster.voidOwnerships('a');
  await cluster.until(cluster.node('c').volumes.own(volumeId()));
  for (const see of cluster.node('b').behind ?? []) see();
  cluster.node('b').behind = null;
  await cluster.until(written);
  expect(owner()).toBe('c');
  await pass();
  expect(owner()).toBe('b');
});

test('a rejected handover leaves the volume in place, and I/O continues', async () => {
  await pass();
  const b = await attach('b');
  const { owner: before } = cluster.record('v');
  const { livenessEpoch } = cluster.node('b');
  // Node b is alive and has not yet seen that it was declared dead, so it cannot receive the volume.
  cluster.apply({ type: 'expireNode', node: 'b', livenessEpoch, term: 1 });
  await store(b, 1);
  await pass();
  await store(b, 2);
  expect(cluster.record('v').owner).toEqual(before);
  expect(await cluster.until(read(b, 0))).toBe(2);
});

test('the node that has a volume open switches to shared mode and back without a pause', async () => {
  const a = await attach('a');
  hold('open', 'a');
  await store(a, 1);
  let stop = false;
  let writes = 0;
  const writing = (async () => {
    for (; !stop; writes++) await write(a, 4096, 1 + (writes % 250));
  })();
  const { livenessEpoch } = cluster.node('a');
  const { epoch } = cluster.record('v');
  for (let round = 0; round < 10; round++) {
    const before = writes;
    // One event loop iteration, in which nothing else happens.
    cluster.apply({ type: 'open', id: volumeId(), node: 'a', livenessEpoch, shared: round % 2 === 0 });
    await cluster.turns(4);
    expect(writes).toBeGreaterThan(before);
  }
  stop = true;
  await cluster.until(writing);
  expect(cluster.record('v')).toMatchObject({ epoch, hold: { mode: 'exclusive' } });
});

test('a failed ownership request is retried until the writing clients have detached', async () => {
  const asked: number[] = [];
  const deaf = {
    requestOwnership(attachedEpoch: Epoch): Promise<boolean> {
      asked.push(attachedEpoch);
      return Promise.resolve(asked.length === 3);
    },
  };
  const clients = new WritingClients();
  const tell = async () => {
    clients.notify(deaf);
    await nextTurn();
  };
  clients.began(7 as Epoch, true);
  await tell();
  clients.ended();
  await tell();
  expect(asked).toEqual([7]);
  clients.began(8 as Epoch, true);
  for (let time = 0; time < 3; time++) await tell();
  expect(asked).toEqual([7, 8, 8]);
});
