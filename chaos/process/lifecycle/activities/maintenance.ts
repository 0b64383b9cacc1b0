/** Commands that must not change any content: migration, drain, GC, checks and views. */
import { checkView, expectEqual } from '../checks.ts';
import { command, send } from '../commands.ts';
import { Guest } from '../guest.ts';
import { type Volume, VolumeViolation } from '../model.ts';
import type { Operator } from '../operator.ts';
import { anySnapshot, migrate, snapshot } from '../steps.ts';
import type { Activities } from './activity.ts';
import { underIo } from './under-io.ts';

const CONCURRENT_VIEWS = 8;

export const maintenanceActivities: Activities = {
  migrate: {
    weight: 4,
    run: (operator, volume) => underIo(operator, volume, () => migrate(operator, volume)),
  },
  concurrentCommands: {
    weight: 3,
    run: (operator, volume) =>
      underIo(operator, volume, () =>
        Promise.all([migrate, snapshot, check, migrate, snapshot, check].map((step) => step(operator, volume))),
      ),
  },
  drain: {
    weight: 1,
    async run(operator, volume) {
      const body = { node: operator.exposedNode() };
      // Another operator may have locked a volume there, or resume the node.
      const refusals = ['in-use', 'conflict'] as const;
      await underIo(operator, volume, () => send(operator, volume, 'drainNode', { body }, { refusals }));
      await command(operator, volume, 'resumeNode', { body });
    },
  },
  collectGarbage: {
    weight: 2,
    run(operator, volume) {
      const query = { now: operator.prng.chance(0.5) };
      return underIo(operator, volume, () => command(operator, volume, 'collect', { query }));
    },
  },
  inspect: {
    weight: 1,
    async run(operator, volume) {
      const { name, id } = volume;
      const frozen = await anySnapshot(operator, volume);
      const hash = async () => (await command(operator, frozen, 'hashSnapshot', { name: frozen.name })).hash;
      await operator.awaitFault();
      await check(operator, frozen);
      expectEqual(frozen, 'the second hash', await hash(), await hash());
      const usage = await command(operator, volume, 'volumeUsage', { query: { name } });
      expectEqual(
        volume,
        'the ids in the usage',
        usage.map((row) => row.id),
        [id],
      );
      expectEqual(
        volume,
        'the id of the URI',
        (await command(operator, volume, 'volumeUri', { name, query: {} })).id,
        id,
      );
      checkView(volume, await command(operator, volume, 'acceptVolume', { name, body: {} }));
    },
  },
  viewUnderGuest: {
    weight: 3,
    async run(operator, volume) {
      const guest = await Guest.attach(operator, volume, operator.exposedNode());
      await guest.write();
      await operator.awaitFault();
      await Promise.all(Array.from({ length: CONCURRENT_VIEWS }, () => expectGuestInView(operator, volume, guest)));
      await guest.detach();
    },
  },
};

async function check(operator: Operator, volume: Volume): Promise<void> {
  const { problems } = await command(operator, volume, 'checkVolume', { name: volume.name });
  expectEqual(volume, 'the problems', problems, []);
}

/** A view must show the guest, or name its node as unresponsive. */
async function expectGuestInView(operator: Operator, volume: Volume, guest: Guest): Promise<void> {
  const view = await command(operator, volume, 'volumeInfo', { name: volume.name });
  const { unresponsiveNodes = [] } = view;
  const isShown = view.clients > 0 && view.attached.some(({ node }) => node === guest.node);
  if (isShown || unresponsiveNodes.includes(guest.node) || (await guest.wasEvicted())) return;
  operator.site.report(new VolumeViolation('view', volume, `no guest at ${guest.node} in ${JSON.stringify(view)}`));
}
