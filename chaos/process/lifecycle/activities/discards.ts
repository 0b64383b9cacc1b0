/** Removal, shrink and revert: with the recovery from a mistake, under a guest, and under a protection. */
import { SECTOR_BYTES } from '../../../../src/base/index.ts';
import { checkView } from '../checks.ts';
import { command } from '../commands.ts';
import { disconnect, Guest } from '../guest.ts';
import { type Volume, VolumeViolation } from '../model.ts';
import type { Operator } from '../operator.ts';
import { pick, randomBytes } from '../random.ts';
import {
  anySnapshot,
  complete,
  type Discard,
  fill,
  grow,
  migrate,
  removal,
  restore,
  reverting,
  shrinking,
  write,
} from '../steps.ts';
import type { Activities } from './activity.ts';

/** The victim of a pause has lost its lease by then. */
const EXPIRY_MS = 4000;
const BULK_REMOVALS = 12;

export const discardActivities: Activities = {
  discardAndRecover: {
    weight: 16,
    async run(operator, volume) {
      const discard = await anyDiscard(operator, volume, operator.prng.chance(0.5));
      await operator.awaitFault();
      await complete(operator, discard);
      await recover(operator, discard);
    },
  },
  discardUnderGuest: {
    weight: 14,
    async run(operator, volume) {
      const { prng } = operator;
      const discard = await anyDiscard(operator, volume);
      const guest = await Guest.attach(operator, volume, prng.chance(0.8) ? operator.exposedNode() : undefined);
      await guest.write();
      // The guest's I/O is then forwarded, and the new owner may not have seen any yet.
      if (prng.chance(0.3)) await migrate(operator, volume);
      await operator.awaitFault(pick(prng, [0, EXPIRY_MS]));
      await tryUnderGuest(operator, discard, guest, 1);
    },
  },
  removeSnapshotUnderGuest: {
    weight: 5,
    async run(operator, volume) {
      const snapshot = await anySnapshot(operator, volume);
      const guest = await Guest.attach(operator, snapshot, operator.exposedNode());
      await guest.read();
      await operator.awaitFault();
      await tryUnderGuest(operator, removal(operator, snapshot, false), guest, BULK_REMOVALS);
    },
  },
  discardUnderProtection: {
    weight: 3,
    async run(operator, volume) {
      const discard = await anyDiscard(operator, volume, true);
      await operator.awaitFault();
      await protect(operator, volume, true);
      const { refusal, isInDoubt } = await discard.send({ refusals: ['conflict'] });
      if (refusal === null) throw new VolumeViolation('protection', volume, `${discard.verb} has succeeded`);
      // This voids the attempt, which could otherwise succeed after the protection has ended.
      if (isInDoubt) await disconnect(operator, volume);
      await protect(operator, volume, false);
    },
  },
};

async function anyDiscard(operator: Operator, volume: Volume, force = false): Promise<Discard> {
  const { prng } = operator;
  const verb = pick(prng, ['rm', 'shrink', 'revert']);
  if (verb === 'rm') return removal(operator, volume, false);
  if (verb === 'revert') return reverting(operator, volume, await anySnapshot(operator, volume));
  return shrinking(operator, volume, randomBytes(prng, volume.content.sizeBytes - SECTOR_BYTES), force);
}

/** Gives the volume something to lose to a late attempt of the command. */
async function recover(operator: Operator, { verb, volume }: Discard): Promise<void> {
  const { prng } = operator;
  if (verb === 'rm') return restore(operator, volume, prng.chance(0.2) ? operator.newName('r') : volume.name);
  const end = volume.content.sizeBytes;
  if (verb === 'shrink') await grow(operator, volume);
  await (verb === 'shrink' && prng.chance(0.5) ? fill(operator, volume, end) : write(operator, volume));
  // A resumed process can acquire only a volume without an owner.
  if (prng.chance(0.6)) await disconnect(operator, volume);
}

/** Sends the command several times at once, and requires that the guest prevents it. Detaches the guest. */
async function tryUnderGuest(operator: Operator, discard: Discard, guest: Guest, times: number): Promise<void> {
  const { verb, volume } = discard;
  const startedAt = new Date().toISOString();
  const options = {
    via: operator.anyNode(),
    refusals: times > 1 ? (['in-use', 'not-found'] as const) : (['in-use'] as const),
  };
  operator.hasRacingAttempts ||= times > 1;
  const outcomes = await Promise.all(Array.from({ length: times }, () => discard.send(options)));
  const hasSucceeded = outcomes.some(({ refusal }) => refusal !== 'in-use');
  if (hasSucceeded) {
    const isAllowed =
      (verb === 'rm' && (await wasExpired(operator, guest.node, startedAt))) || (await guest.wasEvicted());
    if (!isAllowed) throw new VolumeViolation('in-use', volume, `${verb} has succeeded under a guest at ${guest.node}`);
  } else operator.site.count('refusalsUnderGuests');
  const isOpen = hasSucceeded || outcomes.some(({ isInDoubt }) => isInDoubt);
  // A refusal must not disturb the guest.
  if (!isOpen) await guest.read();
  await guest.detach();
  if (!isOpen) return;
  // Without the guest, an attempt in doubt may succeed at any time.
  if (hasSucceeded) discard.apply();
  else await complete(operator, discard);
  await recover(operator, discard);
}

/** Returns true if the cluster's events show that the node had no lease at some time since `sinceAt`. */
async function wasExpired(operator: Operator, node: string, sinceAt: string): Promise<boolean> {
  const via = pick(operator.prng, operator.healthyNodes());
  // The list of events has no read barrier of its own.
  await command(operator, operator, 'trashStatus', {}, { via });
  for (let before: string | undefined; ; ) {
    const { events, more } = await command(
      operator,
      operator,
      'listEvents',
      { query: { limit: 1000, before } },
      { via },
    );
    const last = events.find(({ type, nodes }) => /^node\.(failed|returned|started)$/.test(type) && nodes[0] === node);
    if (last !== undefined) return last.type === 'node.failed' || last.time >= sinceAt;
    if (!more) return false;
    before = events.at(-1)!.id;
  }
}

async function protect(operator: Operator, volume: Volume, isProtected: boolean): Promise<void> {
  const view = await command(operator, volume, isProtected ? 'protectVolume' : 'unprotectVolume', {
    name: volume.name,
  });
  volume.isProtected = isProtected;
  checkView(volume, view);
}
