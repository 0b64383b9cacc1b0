/** Names, labels, I/O limits and grants. */
import { expectEqual, verify } from '../checks.ts';
import { command, send } from '../commands.ts';
import { LABEL, type Volume } from '../model.ts';
import type { Operator } from '../operator.ts';
import { pick } from '../random.ts';
import type { Activities } from './activity.ts';
import { underIo } from './under-io.ts';

export const settingActivities: Activities = {
  swapNames: {
    weight: 3,
    async run(operator, volume) {
      const other = pick(
        operator.prng,
        [...operator.volumes].filter((each) => each !== volume),
      );
      const [name, otherName] = [volume.name, other.name];
      await operator.awaitFault();
      await rename(operator, volume, operator.newName('r'));
      await rename(operator, other, name);
      await rename(operator, volume, otherName);
      // The exposed node may still have the previous meaning of the name.
      await verify(operator, other, [operator.exposedNode()]);
    },
  },
  label: {
    weight: 2,
    async run(operator, volume) {
      const label = operator.prng.chance(0.8) ? String(operator.prng.next32()) : undefined;
      await operator.awaitFault();
      await command(operator, volume, 'labelVolume', { name: volume.name, body: { [LABEL]: label ?? null } });
      volume.label = label;
    },
  },
  limit: {
    weight: 2,
    async run(operator, volume) {
      const iops = pick(operator.prng, [0, 50, 1000]);
      await underIo(operator, volume, () =>
        command(operator, volume, 'limitVolume', { name: volume.name, body: { iops } }),
      );
      volume.iops = iops;
    },
  },
  grant: {
    weight: 1,
    async run(operator, volume) {
      const [{ name }, client] = [volume, operator.newName('client')];
      await operator.awaitFault();
      await command(operator, volume, 'grantAccess', { name, body: { client } });
      const grants = await command(operator, volume, 'listAccess', { name });
      expectEqual(
        volume,
        'the grants',
        grants.map((grant) => grant.client),
        [client],
      );
      await send(operator, volume, 'revokeAccess', { name, client }, { ifRepeated: 'not-found' });
    },
  },
};

async function rename(operator: Operator, volume: Volume, name: string): Promise<void> {
  await command(operator, volume, 'renameVolume', { name: `id:${volume.id}`, body: { name } });
  volume.name = name;
}
