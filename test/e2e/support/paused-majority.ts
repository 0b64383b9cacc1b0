/** Pauses two of three nodes under guest I/O at the third, and measures how long its guests stall. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { startCluster, type VolumeInfo } from './cluster.ts';
import { eventually } from './wait.ts';
import { Writer } from './writer.ts';

const SAMPLE_MS = 20;

interface Guest {
  readonly volume: string;
  readonly writer: Writer;
  readonly owner: VolumeInfo['owner'];
  /** The writer's count at the last sample, and the time of its last increase. */
  acknowledged: number;
  sinceMs: number;
}

/**
 * Keeps the majority paused for `outageMs` after the owner's lease has expired, and returns the longest time without an
 * acknowledgement. One guest is attached at the owner. The other one's node has only its control process paused.
 */
export async function pauseMajority(outageMs: number): Promise<number> {
  const cluster = await startCluster();
  const guests: Guest[] = [];
  for (const [seed, node] of ['n1', 'n2'].entries()) {
    const volume = `at-${node}`;
    await cluster.createVolume(volume, '16M');
    const writer = await Writer.start({ uri: cluster.uri(volume, node), seed: seed + 1, zeroes: true });
    await writer.progress(20);
    await cluster.migrate(volume, 'n1');
    await writer.progress(20);
    const { owner } = await cluster.info(volume);
    guests.push({ volume, writer, owner, acknowledged: 0, sinceMs: 0 });
  }

  let longestMs = 0;
  for (const guest of guests) guest.sinceMs = performance.now();
  const sampler = setInterval(() => {
    for (const guest of guests) {
      longestMs = Math.max(longestMs, performance.now() - guest.sinceMs);
      if (guest.writer.acknowledged !== guest.acknowledged) guest.sinceMs = performance.now();
      guest.acknowledged = guest.writer.acknowledged;
    }
  }, SAMPLE_MS);
  cluster.signalControl('n2', 'SIGSTOP');
  cluster.signal('n3', 'SIGSTOP');
  try {
    await eventually('n1 has no lease', async () =>
      (await cluster.status('n1')).nodes.some(({ name, up, lease }) => name === 'n1' && up && !lease),
    );
    await sleep(outageMs);
    for (const { writer } of guests) {
      await writer.progress(200);
      await writer.flush();
    }
  } finally {
    cluster.signalControl('n2', 'SIGCONT');
    cluster.signal('n3', 'SIGCONT');
    await cluster.ready().finally(() => clearInterval(sampler));
  }

  for (const { volume, writer, owner } of guests) {
    await writer.progress(50);
    await writer.pause();
    expect(writer.errors).toEqual([]);
    expect(writer.disconnects).toBe(0);
    expect((await cluster.info(volume)).owner, 'there was no failover').toEqual(owner);
    await writer.verify(cluster.uri(volume, 'n3'));
    await writer.stop();
  }
  return longestMs;
}
