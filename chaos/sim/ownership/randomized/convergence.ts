/**
 * The liveness check after the faults end: all I/O completes, and every node can write the volume. Also reads the
 * volume back after a power failure.
 */
import { type Device, IO_FLUSH, IO_READ, IO_WRITE, type IoKind } from '../../../../src/volume/device.ts';
import { SECTOR_BYTES, sectorId } from '../../../checkers/never-torn-nor-foreign.ts';
import { Stuck } from '../../scenario.ts';
import { BLOCK_BYTES } from '../cluster.ts';
import { submit } from '../io.ts';
import { sectorOf } from '../ledger.ts';
import type { OwnershipSimulation } from './simulation.ts';

const CONVERGENCE_MS = 30_000;
export const RETRY_MS = 100;
const BLOCK_SECTORS = BLOCK_BYTES / SECTOR_BYTES;

/** Throws `Stuck`, or any violation found in the meantime. */
export async function converge(sim: OwnershipSimulation): Promise<void> {
  sim.guestsStopped = true;
  const done = finish(sim).then(
    () => null,
    (error: unknown) => ({ error }),
  );
  let outcome = undefined as { readonly error: unknown } | null | undefined;
  void done.then((ended) => {
    outcome = ended;
  });
  const endMs = sim.scheduler.nowMs + CONVERGENCE_MS;
  while (outcome === undefined) {
    if (sim.scheduler.nowMs >= endMs)
      throw new Stuck(`I/O is still stalled ${CONVERGENCE_MS} ms after the last fault: ${describe(sim)}`);
    await sim.pass(50);
  }
  if (outcome !== null) throw outcome.error;
}

async function finish(sim: OwnershipSimulation): Promise<void> {
  // Only the lock holder can take over a locked volume, so other nodes would wait until it is unlocked.
  await openAgain(sim);
  while (sim.isSettling || sim.guests.some(({ inFlight }) => inFlight > 0)) await after(sim, RETRY_MS);
  const { account } = sim;
  for (const { name } of sim.nodes) {
    const sector = 0;
    const write = account.nextWrite();
    const change = account.beginChange(sector, 1, write);
    await atNode(sim, name, IO_WRITE, sector, sectorOf(write, sector));
    account.endChange(change, false);
    await atNode(sim, name, IO_FLUSH, 0, new Uint8Array(0));
    for (const each of usedSectors(sim)) {
      const guestRead = account.beginRead(each, 1);
      const bytes = await atNode(sim, name, IO_READ, each, new Uint8Array(SECTOR_BYTES));
      sim.judge(() => account.endRead(guestRead, bytes));
    }
  }
  await sim.snapshots.readAll();
}

/** Releases all locks and exclusive opens, and reopens the volume on every node. */
async function openAgain(sim: OwnershipSimulation): Promise<void> {
  if (!sim.holdsUsed) return;
  for (const { name } of sim.nodes) {
    for (;;) {
      const control = sim.node(name).control;
      const opened = await control
        ?.find()
        .then(async ({ hold }) => {
          if (hold?.mode === 'locked') await control.unlock(hold.holders[0]?.node !== name);
          else if (hold?.mode === 'exclusive' && hold.holders[0]?.node !== name) await control.unlock(true);
          else await control.open(true);
          return hold?.mode !== 'locked' && hold?.mode !== 'exclusive';
        })
        .catch(() => false);
      if (opened === true) break;
      await after(sim, RETRY_MS);
    }
  }
  // A late lock request can follow the open of its node. Breaking that lock fences the node until it opens again.
  const fenced = sim.nodes.at(-1)?.control?.registry.byName('v')?.fenced ?? [];
  if (sim.nodes.some(({ name }) => fenced.includes(name))) await openAgain(sim);
}

/** Reads each sector before the guests return. Stops early if the power fails again. */
export async function settle(sim: OwnershipSimulation, powerFailed: boolean): Promise<void> {
  const { account, disk } = sim;
  const { powerFailures } = disk;
  const found = new Map<number, Uint32Array>();
  for (const sector of usedSectors(sim)) {
    const node = sim.pickNode();
    const bytes = await atNode(
      sim,
      node.name,
      IO_READ,
      sector,
      new Uint8Array(SECTOR_BYTES),
      () => disk.powerFailures === powerFailures,
    );
    if (disk.powerFailures !== powerFailures) return;
    found.set(sector, new Uint32Array(bytes.buffer));
  }
  const writes = new Map(Array.from(found, ([sector, words]) => [sector, sectorId(words, 0, sector)]));
  // The reads went through the current owner, so no earlier request can change these sectors any more.
  if (!sim.reverts.noticed(writes) && powerFailed) {
    for (const [sector, words] of found) account.settle(sector, words, writes.get(sector) as number);
  }
  sim.isSettling = false;
}

export function usedSectors({ setting }: OwnershipSimulation): number[] {
  const { blocks, sectors } = setting.guests;
  return Array.from({ length: blocks * sectors }, (_, at) => Math.floor(at / sectors) * BLOCK_SECTORS + (at % sectors));
}

/** Retries an I/O on a node until it completes, across process restarts. */
async function atNode(
  sim: OwnershipSimulation,
  name: string,
  kind: IoKind,
  sector: number,
  data: Uint8Array,
  wanted = () => true,
): Promise<Uint8Array> {
  while (wanted()) {
    const process = sim.node(name).data;
    if (process?.serving) {
      const asked = process.volumes.attach('v').then(async (device: Device) => {
        await submit(device, kind, sector * SECTOR_BYTES, data);
        await device.close();
        return true;
      });
      // A dead process never responds.
      const died = (async () => {
        while (sim.node(name).data === process) await after(sim, RETRY_MS);
        return false;
      })();
      if (await Promise.race([asked.catch(() => false), died])) return data;
    }
    await after(sim, RETRY_MS);
  }
  return data;
}

export function after({ scheduler }: OwnershipSimulation, ms: number): Promise<void> {
  return new Promise((resolve) => scheduler.in(ms, resolve));
}

function describe(sim: OwnershipSimulation): string {
  const nodes = sim.nodes.map(({ name, control, data }) => {
    if (control?.raft === undefined) return `${name} down`;
    const { role, term, leader, appliedIndex } = control.raft.status();
    const record = control.registry.node(name);
    return (
      `${name} ${role} t${term} →${leader} a${appliedIndex} liveness ` +
      `${record?.livenessEpoch}${record?.alive ? '' : ' expired'}${data?.serving ? '' : ' not serving'}`
    );
  });
  const record = sim.nodes.find(({ control }) => control !== null)?.control?.registry.byName('v');
  const guests = sim.guests.map(
    ({ name, inFlight, isAttached }) => `${name} ${isAttached ? '' : 'not attached '}${inFlight}`,
  );
  return (
    `${nodes.join('; ')}; volume ${JSON.stringify(record)}; ` +
    `${guests.join(', ')}${sim.isSettling ? '; settling' : ''}`
  );
}
