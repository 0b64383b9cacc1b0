/** Runs one load on Archipelago and its peers in alternating turns. */
import { join } from 'node:path';
import type { Access } from './backend.ts';
import type { Fixture } from './fixture.ts';
import { type Load, PEERS } from './loads.ts';
import { profile } from './profile.ts';
import { type Figures, TurnRunner } from './turn.ts';

/** V8 optimizes the request path within some ten thousand requests. */
const WARM_UP_SECONDS = 2;
/** The acceptable loss against another checkout. */
const TOLERANCE = 0.1;

export interface Schedule {
  readonly seconds: number;
  readonly turns: number;
  readonly profileDirectory: string | null;
}

export interface SideResult {
  readonly name: string;
  /** A `reference` is shown with its own ratio, but does not compete for the fastest peer. */
  readonly role: 'ours' | 'peer' | 'reference';
  readonly target: number | null;
  readonly turns: Figures[];
}

interface Side extends SideResult {
  readonly runner: TurnRunner;
  readonly isArchipelago: boolean;
  /** Multiplies the length of a measured turn. */
  readonly turnFactor: number;
}

export interface Comparison {
  readonly load: Load;
  /** Archipelago comes first. */
  readonly sides: readonly SideResult[];
}

export async function compare(fixture: Fixture, load: Load, schedule: Schedule): Promise<Comparison> {
  const { seconds, turns, profileDirectory } = schedule;
  const sides = listSides(fixture, load);
  for (const side of sides) await warmUp(load, side, Math.min(seconds, load.warmUpSeconds ?? WARM_UP_SECONDS));
  for (let turn = 0; turn < turns; turn++) {
    // The order rotates, because the store may still be busy with one side's writes during the next side's run.
    const first = turn % sides.length;
    for (const side of [...sides.slice(first), ...sides.slice(0, first)])
      side.turns.push(await side.runner.run(seconds * side.turnFactor));
  }
  if (profileDirectory !== null) {
    const file = join(profileDirectory, `${load.name.replace('/', '-')}.perf`);
    const ours = sides[0] as Side;
    await ours.runner.run(seconds * ours.turnFactor, (pids, body) => profile(pids, file, body));
  }
  return { load, sides };
}

async function warmUp(load: Load, { runner, isArchipelago }: Side, seconds: number): Promise<void> {
  // Where a turn ages the disk or its database, all sides must run the same number of turns.
  const agesDisk = !('fio' in load) || load.takesSnapshot;
  if (!agesDisk && !isArchipelago) return;
  await runner.run(seconds);
  if (agesDisk || load.length !== 'whole') return;
  // The first turn also creates shared disks, so the clock starts after it.
  const endMs = performance.now() + seconds * 1000;
  while (performance.now() < endMs) await runner.run(seconds);
}

function listSides(fixture: Fixture, load: Load): Side[] {
  const { ours, otherCheckout, uncached, peers } = fixture;
  const place = load.isForwarded ? 'forwarded' : load.isMapped ? 'mapped' : 'owner';
  const sides: Side[] = [];
  const add = (name: string, role: Side['role'], target: number | null, access: Access | undefined, variant = load) => {
    if (access === undefined) return;
    const isArchipelago = [ours, otherCheckout, uncached].some((cluster) => cluster?.owner.backend === access.backend);
    const turnFactor = load.turnFactors?.[role] ?? 1;
    const runner = new TurnRunner(fixture, variant, access);
    sides.push({ name, role, target, isArchipelago, turnFactor, turns: [], runner });
  };
  add('Archipelago', 'ours', null, ours[place]);
  if (load.isForwarded) add('owner', 'peer', load.target, ours.owner);
  for (const name of load.peers) add(PEERS[name], 'peer', load.target, peers[name]);
  for (const name of load.references ?? []) add(PEERS[name], 'reference', null, peers[name]);
  if ('fio' in load && load.freshTarget !== undefined)
    add('fresh volume', 'reference', load.freshTarget, ours[place], { ...load, state: 'written' });
  if ('fio' in load && load.uncachedTarget !== undefined)
    add('no disk cache', 'reference', load.uncachedTarget, uncached?.owner);
  const checkoutTarget = load.checkoutTarget ?? (load.comparesLatency ? 1 + TOLERANCE : 1 - TOLERANCE);
  add('other checkout', 'reference', checkoutTarget, otherCheckout?.[place]);
  return sides;
}
