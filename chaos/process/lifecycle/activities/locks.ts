/** Open modes and locks. */
import { ArchipelagoError } from '../../../../src/base/index.ts';
import { expectEqual } from '../checks.ts';
import { backOff, command, sendOnce } from '../commands.ts';
import { Guest } from '../guest.ts';
import type { Volume } from '../model.ts';
import type { Operator } from '../operator.ts';
import { pick } from '../random.ts';
import { write } from '../steps.ts';
import type { Activities } from './activity.ts';

export const lockActivities: Activities = {
  openExclusively: {
    weight: 3,
    async run(operator, volume) {
      const node = operator.exposedNode();
      await operator.awaitFault();
      await command(operator, volume, 'openVolume', { name: volume.name, body: { node, sticky: true } });
      await write(operator, volume, node);
      const outsider = await Guest.attach(operator, volume, otherNode(operator, node));
      await outsider.expectReadOnly();
      await outsider.detach();
      await release(operator, volume, node);
    },
  },
  lock: {
    weight: 2,
    async run(operator, volume) {
      const node = operator.exposedNode();
      await operator.awaitFault();
      await insist(() => sendOnce(operator, volume, 'lockVolume', { name: volume.name }, node));
      await write(operator, volume, node);
      await insist(() =>
        sendOnce(operator, volume, 'unlockVolume', { name: volume.name, body: {} }, node, ifUnlocked(operator)),
      );
      await release(operator, volume, node);
    },
  },
  breakLock: {
    weight: 3,
    async run(operator, volume) {
      const [{ name }, holder] = [volume, operator.exposedNode()];
      await insist(() => sendOnce(operator, volume, 'lockVolume', { name }, holder));
      const guest = await Guest.attach(operator, volume, holder);
      await guest.write();
      await operator.awaitFault();
      const node = otherNode(operator, holder);
      if (operator.prng.chance(0.5))
        await insist(() =>
          sendOnce(operator, volume, 'unlockVolume', { name, body: { force: true } }, node, ifUnlocked(operator)),
        );
      else await command(operator, volume, 'openVolume', { name, body: { node, force: true } });
      await guest.expectReadOnly();
      await guest.detach();
      await write(operator, volume, node);
      await release(operator, volume, node);
      await release(operator, volume, holder);
    },
  },
};

function otherNode(operator: Operator, node: string): string {
  return pick(
    operator.prng,
    operator.healthyNodes().filter((other) => other !== node),
  );
}

/** Only an earlier attempt with an unknown outcome may have ended the lock. */
function ifUnlocked({ hasRacingAttempts }: Operator) {
  return hasRacingAttempts ? (['conflict'] as const) : [];
}

/** Repeats a command that acts for the node that receives it. */
async function insist(request: () => Promise<unknown>): Promise<void> {
  for (let failures = 0; ; await backOff(++failures)) {
    const result = await request();
    if (!(result instanceof ArchipelagoError) || result.code === 'conflict') return;
  }
}

/** Closes the volume at a node, and lifts that node's fence. */
async function release(operator: Operator, volume: Volume, node: string): Promise<void> {
  const { name } = volume;
  const close = () => command(operator, volume, 'closeVolume', { name, query: { node, ifOpen: true } });
  let hold = await close();
  if (hold.fenced.includes(node)) {
    await command(operator, volume, 'openVolume', { name, body: { node, shared: true } });
    hold = await close();
  }
  expectEqual(volume, `the open mode and the fence of ${node}`, [hold.mode, hold.fenced.includes(node)], [null, false]);
}
