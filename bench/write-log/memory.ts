/** The memory of a data process with many writing volumes, with and without the write log. */
import { setTimeout as sleep } from 'node:timers/promises';
import { NbdClient } from '../../src/nbd/client.ts';
import type { Archipelago } from '../disks/archipelago.ts';
import type { Disk } from '../disks/backend.ts';
import { MIB } from '../disks/loads.ts';
import type { BenchResult } from '../main.ts';
import { figure, note } from '../support/figures.ts';
import { withScope } from '../support/interruptible.ts';
import { peakRssMib, resetPeakRss } from '../support/memory.ts';
import { RandomWriter, WRITE_BYTES } from './guest.ts';
import { compareCosts, type Sides } from './sides.ts';

const SIZE_BYTES = 64 * MIB;
const DEPTH = 4;
const CREATIONS_AT_ONCE = 8;
const LIMIT_MIB = 256;

interface Run {
  readonly peakMib: number;
  readonly writtenMib: number;
  readonly latencyMs: number;
  readonly drainMs: number;
  readonly operationsPerWrite: number;
}

export async function measureMemory(sides: Sides, volumes: number, seconds: number): Promise<BenchResult[]> {
  const unlogged = await runWriters(sides, sides.unlogged, volumes, seconds);
  const logged = await runWriters(sides, sides.logged, volumes, seconds);
  const both = (key: keyof Run) => [logged[key], unlogged[key]] as const;
  note(`\nmemory: ${volumes} volumes of one node write for ${seconds} s`);
  return [
    ...compareCosts('memory: peak of the data process', ...both('peakMib'), 'MiB', LIMIT_MIB),
    figure('memory: written data', ...both('writtenMib'), 'MiB', null),
    figure('memory: longest write latency', ...both('latencyMs'), 'ms', null),
    figure('memory: drain of all volumes', ...both('drainMs'), 'ms', null),
    figure('memory: OSD operations per write, with the drain', ...both('operationsPerWrite'), 'operations', null),
  ];
}

function runWriters(sides: Sides, { cluster, owner }: Archipelago, volumes: number, seconds: number): Promise<Run> {
  return withScope(sides.signal, async ({ atEnd, signal }) => {
    // A process keeps the memory of earlier cases.
    await cluster.down();
    await cluster.up();
    const connect = async () => {
      const disk = await owner.backend.create(SIZE_BYTES);
      const client = await NbdClient.connect(owner.uri?.(disk) as string);
      atEnd(() => client.close());
      return { disk, client };
    };
    const attached: { readonly disk: Disk; readonly client: NbdClient }[] = [];
    while (attached.length < volumes) {
      signal.throwIfAborted();
      const length = Math.min(CREATIONS_AT_ONCE, volumes - attached.length);
      attached.push(...(await Promise.all(Array.from({ length }, connect))));
    }
    const [pid] = owner.pids(attached[0]?.disk as Disk) as [number];
    resetPeakRss(pid);
    const operationsBefore = await sides.countOsdOperations();
    const guests = attached.map(({ client }) => new RandomWriter(client, SIZE_BYTES, DEPTH));
    await sleep(seconds * 1000, undefined, { signal });
    await Promise.all(guests.map((guest) => guest.stop()));
    const stoppedMs = performance.now();
    await Promise.all(attached.map(({ disk }) => owner.backend.drain?.(disk)));
    const drainMs = performance.now() - stoppedMs;
    const writes = guests.reduce((sum, guest) => sum + guest.writes, 0);
    return {
      peakMib: peakRssMib(pid),
      writtenMib: (writes * WRITE_BYTES) / MIB,
      latencyMs: Math.max(...guests.map((guest) => guest.takeWaits().latencyMs)),
      drainMs,
      operationsPerWrite: ((await sides.countOsdOperations()) - operationsBefore) / writes,
    };
  });
}
