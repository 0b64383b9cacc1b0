/** The pause of a guest at a handover, a snapshot and a failover, with a full write log and without a log. */
import { readFileSync } from 'node:fs';
import type { Cluster } from '../../chaos/process/cluster.ts';
import { eventually } from '../../chaos/process/wait.ts';
import { nodePaths } from '../../src/daemon/layout.ts';
import type { Archipelago } from '../disks/archipelago.ts';
import type { Disk } from '../disks/backend.ts';
import { MIB } from '../disks/loads.ts';
import { leading } from '../failover/owner.ts';
import type { BenchResult } from '../main.ts';
import { figure, note } from '../support/figures.ts';
import { DATA, withNbd } from '../support/nbd.ts';
import { median } from '../support/processes.ts';
import { RandomWriter, type Waits, WRITE_BYTES } from './guest.ts';
import { compareCosts, type Sides } from './sides.ts';

const [OWNER, SUCCESSOR, LEADER] = ['n1', 'n2', 'n3'];
const SIZE_BYTES = 768 * MIB;
const DEPTH = 16;
/** Without a log there is nothing to fill, but the guest must have reached its rate and most blocks. */
const UNLOGGED_FILL_BYTES = 8 * MIB;
/** A random write in place takes one OSD operation. */
const MIN_UNLOGGED_OPERATIONS = 0.9;
/** The measurement continues for this many writes after an event, which are more than can be in flight. */
const WRITES_AFTER = 32 * DEPTH;

interface PausingEvent {
  readonly name: string;
  readonly guestNode: string;
  /** The most that the log may add to the pause. */
  readonly limitMs: number;
  readonly killsOwner?: true;
  trigger(cluster: Cluster, disk: Disk): Promise<unknown>;
}

interface Run extends Waits {
  readonly eventMs: number;
  readonly operationsPerWrite: number;
}

/** Snapshots come last, because they turn the following overwrites into first writes. */
export const EVENTS: readonly PausingEvent[] = [
  {
    name: 'handover',
    guestNode: OWNER,
    limitMs: 100,
    trigger: (cluster, { name }) => cluster.migrate(name, SUCCESSOR),
  },
  {
    name: 'failover',
    guestNode: SUCCESSOR,
    limitMs: 1000,
    killsOwner: true,
    trigger: (cluster) => cluster.kill(OWNER),
  },
  { name: 'snapshot', guestNode: OWNER, limitMs: 100, trigger: (_, disk) => disk.snapshot() },
];

export async function measurePauses(
  sides: Sides,
  event: PausingEvent,
  count: number,
  fillBytes: number,
): Promise<BenchResult[]> {
  const [logged, unlogged]: [Run[], Run[]] = [[], []];
  for (let run = 0; run < count; run++) {
    logged.push(await runEvent(sides, sides.logged, event, fillBytes));
    unlogged.push(await runEvent(sides, sides.unlogged, event, Math.min(fillBytes, UNLOGGED_FILL_BYTES)));
  }
  if (unlogged.some(({ operationsPerWrite }) => operationsPerWrite < MIN_UNLOGGED_OPERATIONS))
    throw new Error('the cluster with `volume.writeLogBytes = 0` has logged writes');
  const { name, limitMs, killsOwner } = event;
  const list = (runs: readonly Run[]) => runs.map(({ pauseMs }) => Math.round(pauseMs)).join(' ');
  const medians = (key: keyof Run) =>
    [median(logged.map((run) => run[key])), median(unlogged.map((run) => run[key]))] as const;
  note(`\n${name}: pauses of ${list(logged)} ms with the log, and of ${list(unlogged)} ms without it`);
  return [
    ...compareCosts(`${name}: pause`, ...medians('pauseMs'), 'ms', limitMs),
    figure(`${name}: longest write latency`, ...medians('latencyMs'), 'ms', null),
    ...(killsOwner
      ? reportReplays(sides.logged.cluster)
      : [figure(`${name}: time of the request`, ...medians('eventMs'), 'ms', null)]),
    figure(`${name}: OSD operations per write before it`, ...medians('operationsPerWrite'), 'operations', null),
  ];
}

async function runEvent(sides: Sides, side: Archipelago, event: PausingEvent, fillBytes: number): Promise<Run> {
  const { signal } = sides;
  const { cluster, owner } = side;
  const [disk] = (await sides.supply.provide(owner, 'written', SIZE_BYTES)).disks;
  await leading(cluster, LEADER);
  const run = await withNbd(cluster.uri(disk.name, event.guestNode), async (client) => {
    // The migration must follow the first write, which moves the volume to the guest's node.
    await client.write(0, DATA);
    await moveToOwner(cluster, disk);
    const operationsBefore = await sides.countOsdOperations();
    const guest = new RandomWriter(client, SIZE_BYTES, DEPTH);
    await guest.advance(fillBytes / WRITE_BYTES, signal);
    const operationsPerWrite = ((await sides.countOsdOperations()) - operationsBefore) / guest.writes;
    if ((await cluster.owner(disk.name)) !== OWNER) throw new Error(`${disk.name} left ${OWNER} before the event`);
    guest.takeWaits();
    const startedMs = performance.now();
    await event.trigger(cluster, disk);
    const eventMs = performance.now() - startedMs;
    await guest.advance(WRITES_AFTER, signal);
    await guest.stop();
    return { ...guest.takeWaits(), eventMs, operationsPerWrite };
  });
  if (event.killsOwner) await cluster.up();
  // No write-home may run during the other side's turn.
  await owner.backend.drain?.(disk);
  return run;
}

async function moveToOwner(cluster: Cluster, { name }: Disk): Promise<void> {
  await eventually(`${OWNER} owns ${name}`, async () => {
    if ((await cluster.owner(name)) === OWNER) return true;
    // A node that has just started may refuse a volume briefly. The loop repeats the request.
    await cluster.migrate(name, OWNER).catch(() => undefined);
    return false;
  });
}

interface Replay {
  readonly frames: number;
  readonly heldBytes: number;
  readonly replayMs: number;
}

/** Reports what the new owners have logged about their replays. */
function reportReplays(cluster: Cluster): BenchResult[] {
  const replays = cluster.names
    .flatMap((node) => readFileSync(nodePaths(cluster.directory, node).log, 'utf8').split('\n'))
    .filter((line) => line.includes('"msg":"replayed writes"'))
    .map((line) => JSON.parse(line) as Replay);
  if (replays.length === 0) throw new Error('no failover replayed a write, so the write log was not in use');
  const read = (key: keyof Replay) => median(replays.map((replay) => replay[key]));
  return [
    figure('failover: replayed frames', read('frames'), null, 'frames', null),
    figure('failover: replayed data', read('heldBytes') / MIB, null, 'MiB', null),
    figure('failover: time of the replay', read('replayMs'), null, 'ms', null),
  ];
}
