/** Reverting a volume, with lost responses and attached clients. */
import { expect, it } from 'vitest';
import { fakeClusterAccess } from '../../../chaos/sim/local-admin.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { revertVolume } from '../../../src/services/volumes/reverting.ts';
import { epoch, id, ownedDisk } from '../../registry/harness.ts';

/** Node a owns volume 1, and 2 is a snapshot of it. */
function cluster() {
  const story = ownedDisk();
  story.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const clients = new Map([['a', 0]]);
  const { registry } = story;
  let index = 1_000;
  let responsesLost = 0;
  const access = fakeClusterAccess({
    clock: systemClock,
    registry,
    async propose(command) {
      const { result } = registry.apply(command, ++index, 1);
      if (responsesLost-- > 0) throw new ArchipelagoError('timeout', 'no response');
      return result;
    },
    members: () => ['a', 'b'],
    methods: (node) => ({
      stats: () => [{ id: id(1), clients: clients.get(node) ?? 0, blocks: null }],
      release: () => void story.release(id(1)),
      settle: () => undefined,
    }),
  });
  return {
    story,
    clients,
    revert: () => revertVolume(access, 'disk', 'base'),
    loseResponses: (count: number) => (responsesLost = count),
  };
}

it('makes the owner release the volume, and reverts only once if the response is lost', async () => {
  const { story, revert, loseResponses } = cluster();
  loseResponses(1);
  const reverted = await revert();
  expect(reverted).toMatchObject({ owner: null, epoch: 2, reverted: { snapshotId: 2, epoch: 2 } });
  expect(story.volume(id(1)), 'it was not done again').toBe(reverted);
  expect((await revert()).epoch, 'a new request reverts again').toBe(epoch(3));
});

it('waits briefly for clients to disconnect, and refuses if they stay attached', async () => {
  const { story, clients, revert } = cluster();
  clients.set('b', 1);
  await expect(revert()).rejects.toMatchObject({ code: 'in-use', message: "volume 'disk' has 1 attached client" });
  expect(story.volume(id(1)).owner).not.toBeNull();
  const reverted = revert();
  clients.set('b', 0);
  expect(await reverted).toMatchObject({ epoch: 2 });
});
