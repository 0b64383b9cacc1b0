/**
 * Sequence numbers of forwarded changes: how the sender assigns them, how the owner tracks them, and how both handle
 * lost responses.
 */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { BLOCK_BYTES, Cluster } from '../../../chaos/sim/ownership/cluster.ts';
import { read, write } from '../../../chaos/sim/ownership/io.ts';
import { assert, Prng } from '../../../src/base/index.ts';
import { IO_WRITE, type IoKind, VolumeIo } from '../../../src/volume/device.ts';
import { DedupWindow, DedupWindows, SEQUENCE_WINDOW, SentSequences } from '../../../src/volume/forwarding/sequences.ts';
import { decodeCompleted, encodeCompleted, IO } from '../../../src/volume/forwarding/wire.ts';

class Change extends VolumeIo {
  override kind: IoKind = IO_WRITE;
  override done(): void {}
}

describe('windows', () => {
  test('sender and owner match a reference model under any message loss', () => {
    const prng = new Prng(7);
    const sent = new SentSequences(1);
    const window = new DedupWindow(1);
    const open: Change[] = [];
    const done = new Set<number>();
    let newest = 0;
    for (let step = 0; step < 20_000; step++) {
      // Bursts, so that the window fills and empties.
      const grows = Math.floor(step / 4000) % 2 === 0;
      if (sent.hasCapacity && prng.below(10) < (grows ? 8 : 3)) {
        const change = new Change();
        sent.number(change);
        assert(change.sequence === ++newest, 'numbers are given in order');
        open.push(change);
      }
      const place = prng.below(Math.max(1, open.length));
      const change = open[place];
      if (change === undefined) continue;
      const { sequence } = change;
      // An attempt arrives.
      window.confirm(sent.oldest);
      assert(
        window.covers(sequence) && window.isDone(sequence) === done.has(sequence),
        `number ${sequence} at step ${step}`,
      );
      if (!window.isDone(sequence)) {
        window.begin(sequence);
        assert(window.isInFlight(sequence), 'an attempt is under way');
        if (prng.below(4) === 0) window.forget(sequence);
        else {
          window.done(sequence);
          done.add(sequence);
        }
      }
      // Its response arrives or is lost.
      if (done.has(sequence) && prng.below(3) > 0) {
        sent.retire(change);
        assert(change.sequence === 0, 'what is answered has no number');
        open.splice(place, 1);
      }
      if (step % 10 > 0) continue;
      const oldest = open.length === 0 ? newest + 1 : Math.min(...open.map((each) => each.sequence));
      assert(
        sent.oldest === oldest && sent.hasCapacity === newest + 1 - oldest < SEQUENCE_WINDOW,
        `the window at step ${step}`,
      );
    }
    expect(newest).toBeGreaterThan(3 * SEQUENCE_WINDOW);
  });

  test('a change keeps its sequence number, and starting it twice fails an assertion', () => {
    const sent = new SentSequences(1);
    const change = new Change();
    sent.number(change);
    sent.number(change);
    expect(change.sequence).toBe(1);
    const window = new DedupWindow(1);
    window.begin(1);
    expect(() => window.begin(1)).toThrow();
    sent.retire(change);
    sent.retire(change);
    expect(sent.oldest).toBe(2);
  });

  test('a handover transfers the completed numbers of the whole window, for the same process only', () => {
    const windows = new DedupWindows();
    const far = windows.of('far', 77);
    far.confirm(1_000_000);
    for (const sequence of [1_000_000, 1_000_003, 1_000_000 + SEQUENCE_WINDOW - 1]) {
      far.begin(sequence);
      far.done(sequence);
    }
    far.begin(1_000_001);
    windows.of('näh', 5);
    const told = decodeCompleted(encodeCompleted(windows.toHandOver()));
    const done = [1_000_000, 1_000_003, 1_000_000 + SEQUENCE_WINDOW - 1];
    expect(told).toEqual([{ node: 'far', origin: 77, oldest: 1_000_000, sequences: done }]);
    const next = new DedupWindows(told);
    expect(done.every((sequence) => next.isDone('far', 77, sequence))).toBe(true);
    expect(next.isDone('far', 77, 1_000_001)).toBe(false);
    expect(next.isDone('far', 78, 1_000_000)).toBe(false);
    expect(next.of('far', 78).isDone(1_000_000)).toBe(false);
    expect(decodeCompleted(encodeCompleted([]))).toEqual([]);
  });
});

describe('nodes', () => {
  let cluster: Cluster;

  afterEach(() => {
    vi.restoreAllMocks();
    expect(cluster.internalErrors).toEqual([]);
  });

  async function start() {
    cluster = new Cluster(['a', 'b', 'c']);
    const { id } = cluster.create('v', 8);
    await cluster.until(cluster.node('a').volumes.own(id));
    const [a, b] = [
      await cluster.until(cluster.node('a').volumes.attach('v')),
      await cluster.until(cluster.node('b').volumes.attach('v')),
    ];
    // From here on the volume stays on a, which has a writing client.
    await cluster.until(write(a, 7 * BLOCK_BYTES, 1));
    return { id, a, b };
  }

  test('a change whose response was lost is not repeated, however often the link fails', async () => {
    const { a, b } = await start();
    cluster.link('a', 'b').slow = [];
    const lost = write(b, 0, 1);
    await cluster.turns(20);
    expect(await cluster.until(read(a, 0))).toBe(1);
    await cluster.until(write(a, 0, 2));
    for (let time = 0; time < 3; time++) {
      cluster.cut('a', 'b');
      cluster.restore('a', 'b');
      cluster.link('a', 'b').slow = [];
      await cluster.turns(20);
    }
    cluster.cut('a', 'b');
    cluster.link('a', 'b').slow = null;
    cluster.restore('a', 'b');
    await cluster.until(lost);
    expect(await cluster.until(read(b, 0))).toBe(2);
    // Later changes are executed.
    await cluster.until(write(b, 0, 3));
    expect(await cluster.until(read(a, 0))).toBe(3);
  });

  test('a change that never reached the owner is executed once the link is back', async () => {
    const { a, b } = await start();
    cluster.link('b', 'a').slow = [];
    const delayed = write(b, 0, 1);
    await cluster.turns(20);
    const frames = cluster.link('b', 'a').slow ?? [];
    cluster.link('b', 'a').slow = null;
    cluster.cut('a', 'b');
    cluster.restore('a', 'b');
    await cluster.until(delayed);
    await cluster.until(write(a, 0, 2));
    // The first attempt finally arrives, from a closed connection.
    for (const frame of frames) frame();
    await cluster.turns(40);
    expect(await cluster.until(read(a, 0))).toBe(2);
  });

  test('a change whose error response was lost is retried', async () => {
    const { a, b } = await start();
    const { store } = cluster.node('a');
    store.faults.noSpace = 1;
    cluster.link('a', 'b').slow = [];
    const written = write(b, BLOCK_BYTES, 1);
    await cluster.turns(20);
    store.faults.noSpace = 0;
    cluster.cut('a', 'b');
    cluster.link('a', 'b').slow = null;
    cluster.restore('a', 'b');
    await cluster.until(written);
    expect(await cluster.until(read(a, BLOCK_BYTES))).toBe(1);
  });

  test('a failed change may be retried', async () => {
    const { a, b } = await start();
    const { store } = cluster.node('a');
    store.faults.noSpace = 1;
    await expect(cluster.until(write(b, BLOCK_BYTES, 1))).rejects.toMatchObject({ code: 'no-space' });
    store.faults.noSpace = 0;
    await cluster.until(write(b, BLOCK_BYTES, 2));
    expect(await cluster.until(read(a, BLOCK_BYTES))).toBe(2);
  });

  /** Returns a write of b whose response was lost, and that waits for the check of its client after `interrupt`. */
  async function writeAwaitingCheck(interrupt: () => void) {
    const devices = await start();
    const checks = vi.spyOn(VolumeIo.prototype, 'checkClient').mockReturnValueOnce();
    cluster.link('a', 'b').slow = [];
    const held = write(devices.b, 0, 1);
    await cluster.turns(20);
    cluster.cut('a', 'b');
    cluster.link('a', 'b').slow = null;
    interrupt();
    await cluster.turns(200, 2000);
    expect(checks).toHaveBeenCalledOnce();
    return { ...devices, held, io: checks.mock.contexts[0] as VolumeIo, endCheck: checks.mock.calls[0]![0] };
  }

  test('a failover does not resend the change of a client that has died unnoticed', async () => {
    const { b, held, io, endCheck } = await writeAwaitingCheck(() => {
      cluster.kill('a');
      cluster.voidOwnerships('a');
    });
    await cluster.until(write(b, 0, 2));
    io.isAbandoned = () => true;
    endCheck();
    await expect(held).rejects.toMatchObject({ code: 'unavailable' });
    expect(await cluster.until(read(b, 0))).toBe(2);
  });

  test('a change that is resent late overtakes those that wait for the window', async () => {
    const { b, held, endCheck } = await writeAwaitingCheck(() => cluster.restore('a', 'b'));
    const others = Array.from({ length: SEQUENCE_WINDOW + 1 }, () => write(b, 0, 2));
    await cluster.until(Promise.all(others.slice(0, -2)), 120_000);
    endCheck();
    await cluster.until(Promise.all([held, ...others]));
    expect(await cluster.until(read(b, 0))).toBe(2);
  });

  test('an unacknowledged change blocks later ones only at the end of the window', async () => {
    const { b } = await start();
    const link = cluster.link('b', 'a');
    link.maxRequests = 4 * SEQUENCE_WINDOW;
    const { store } = cluster.node('a');
    store.atOnce = 0;
    store.holding = 1;
    const first = write(b, 0, 1);
    await cluster.turns(10);
    let answered = 0;
    const before = link.sent.get(IO) ?? 0;
    const others = Array.from({ length: SEQUENCE_WINDOW + 500 }, () => write(b, BLOCK_BYTES, 2).then(() => answered++));
    await cluster.turns(600);
    for (let turn = 0; turn < 200 && answered < SEQUENCE_WINDOW - 1; turn++) await cluster.turns(100);
    expect(answered).toBe(SEQUENCE_WINDOW - 1);
    expect((link.sent.get(IO) ?? 0) - before).toBe(SEQUENCE_WINDOW - 1);
    store.land();
    await cluster.until(Promise.all([first, ...others]), 120_000);
  });
});
