/** Whatever can be proposed can be applied, and the resulting state can be loaded. */

import fc from 'fast-check';
import { expect, it } from 'vitest';
import { ArchipelagoError, Prng } from '../../src/base/index.ts';
import { decodeResult, encodeCommand } from '../../src/registry/codec.ts';
import type { Command } from '../../src/registry/commands.ts';
import type { IdLookup, Registry } from '../../src/registry/index.ts';
import { LATEST_LEVEL } from '../../src/registry/levels.ts';
import { runsInTier } from '../support/long-only.ts';
import { commandFor, intents } from './arbitrary.ts';
import { entriesOf, NOON, ownedDisk } from './harness.ts';

const MAX = Number.MAX_SAFE_INTEGER;
const NUMBERS = [0, 1, 2 ** 32, 2 ** 52, MAX - 1, MAX, MAX + 1, -1, 0.5];
const TEXTS = ['', '\ud800', '__proto__', '/files', '/trash/', 'x'.repeat(5000)];
/** An epoch of 0, and that of a reservation, must keep their meaning. */
const COUNTERS =
  /(?!"epoch":0)(?<!"generation":\d+,)"(next\w+|cycles?|freed\w+|clockMs|run|livenessEpoch|epoch|count|openings|resumptions)":\d+/g;

/** Moves some fields to a limit, and repeats the items of some lists. */
function distort(value: unknown, random: Prng): unknown {
  if (Array.isArray(value))
    return (random.chance(0.3) ? [...value, ...value] : value).map((item) => distort(item, random));
  if (typeof value === 'object' && value !== null)
    return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, distort(inner, random)]));
  if (typeof value === 'number' && random.chance(0.1)) return NUMBERS[random.below(NUMBERS.length)];
  return typeof value === 'string' && random.chance(0.03) ? TEXTS[random.below(TEXTS.length)] : value;
}

/** Moves some kinds of stored counters close to their limit. */
function age(stored: Map<string, Uint8Array>, random: Prng): void {
  for (const [key, bytes] of stored) {
    const near = MAX - random.below(3);
    if (random.chance(0.5)) stored.set(key, Buffer.from(String(Buffer.from(bytes)).replace(COUNTERS, `"$1":${near}`)));
  }
}

/** Includes the indexes, which a load builds afresh. */
function viewOf(registry: Registry) {
  const { indexes, trashed } = registry;
  const lookups: IdLookup<unknown>[] = [indexes.byNode, indexes.byOrigin, indexes.byTrait];
  const ids = lookups.map((lookup) => new Map(Array.from(lookup.keys(), (key) => [key, lookup.ids(key)])));
  const names = [...registry.records(), ...trashed.records()].map(({ name }) => name);
  return [entriesOf(registry), ids, names, indexes.totals()];
}

/** Returns null unless the proposer and the leader accept the command. */
function encoded(command: unknown, leader: Registry): Uint8Array | null {
  try {
    const bytes = encodeCommand(command as Command);
    leader.check(bytes);
    return bytes;
  } catch (error) {
    if (error instanceof ArchipelagoError) return null;
    throw error;
  }
}

it('each command that can be encoded is applied or refused as a whole, also with counters at their limit', () => {
  const rolledBack = new Set<string>();
  const property = fc.property(intents, fc.nat(), (sequence, seed) => {
    const random = new Prng(seed);
    const harness = ownedDisk();
    const { registry, stored } = harness;
    registry.onRollback(({ command }) => rolledBack.add(command));
    harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
    harness.acquire(harness.do({ type: 'createTable', createdAt: NOON }).id, 'a');
    const agedAt = random.below(2 * sequence.length);
    for (const [place, intent] of sequence.entries()) {
      if (place === agedAt) {
        age(stored, random);
        registry.load(Array.from(stored, ([key, value]) => ({ key, value })));
      }
      const command = commandFor(intent, registry);
      const bytes = encoded(distort(command, random), registry);
      if (bytes === null) continue;
      const events = harness.events.length;
      const { result, changes } = harness.applyEncoded(bytes);
      const outcome = decodeResult(command.type, result);
      if ('ok' in outcome) continue;
      expect([changes, harness.events.length]).toEqual([[], events]);
      if (outcome.error.code === 'internal') expect(viewOf(registry)).toEqual(viewOf(harness.reload()));
    }
    expect(viewOf(registry)).toEqual(viewOf(harness.reload()));
  });
  fc.assert(property, { endOnFailure: true, numRuns: runsInTier(1500) });
  expect(rolledBack.size).toBeGreaterThanOrEqual(10);
});
